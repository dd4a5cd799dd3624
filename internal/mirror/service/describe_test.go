package service

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func TestUnknownLagIsNotZero(t *testing.T) {
	const (
		cutover, now = 5000, 9000

		mirroring  = clusterv1.MirrorState_MIRROR_STATE_MIRRORING
		failedOver = clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER
	)
	point, behind := &clusterv1.MirrorPoint{Offset: 7}, &clusterv1.MirrorProgress{SourceEnd: 10, SyncedMs: 1000}
	for name, tt := range map[string]struct {
		topic           clusterv1.MirrorState
		partition       *clusterv1.MirrorPartition
		records, millis int64
	}{
		"the leader is silent":     {mirroring, &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_COPYING, Progress: behind}, unknown, 8000},
		"the partition is sealing": {failedOver, &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_SEALING, Progress: behind}, unknown, unknown},
		"the source never replied": {failedOver, &clusterv1.MirrorPartition{Point: point}, unknown, unknown},
		"the copy never caught up": {failedOver, &clusterv1.MirrorPartition{Point: point, Progress: &clusterv1.MirrorProgress{SourceEnd: 10}}, 3, unknown},
		"the copy was behind":      {failedOver, &clusterv1.MirrorPartition{Point: point, Progress: behind}, 3, 4000},
		"added after the cutover":  {failedOver, nil, 0, 0},
	} {
		topic := &metadata.Topic{Mirror: &clusterv1.MirrorTopic{State: tt.topic, SinceMs: cutover}}
		if records, millis := lag(topic, &adminv1.MirroredPartition{State: tt.partition}, now); records != tt.records || millis != tt.millis {
			t.Errorf("%s: %d records and %d ms, want %d and %d", name, records, millis, tt.records, tt.millis)
		}
	}
}

func TestAnUndoEndsTheNoteOfLateWritesAtOnce(t *testing.T) {
	late := &mirrorv1.SyncStatus{Notes: []*mirrorv1.SyncStatus_Note{
		{Kind: mirrorv1.SyncStatus_Note_KIND_LATE_WRITES, Topic: "a"}, {Kind: mirrorv1.SyncStatus_Note_KIND_UNWATCHED, Topic: "a"},
	}}
	for state, want := range map[clusterv1.MirrorState]int{
		clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER: 2,
		clusterv1.MirrorState_MIRROR_STATE_MIRRORING:   0,
	} {
		id := metadata.ID{1}
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.TopicRecord(id, "a"),
			metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{Mirror: "m", State: state}),
		})
		if got := withoutUndoneWrites(img, "m", late); len(got.GetNotes()) != want || len(late.GetNotes()) != 2 {
			t.Errorf("%v: got %v of %v, want %d notes", state, got, late, want)
		}
	}
}

type fixedCluster struct {
	Cluster
	img *metadata.Image
}

func (c fixedCluster) Image() *metadata.Image { return c.img }

func (fixedCluster) Sync(context.Context) error { return nil }

func TestTheStoredNotesAreShownWithoutAController(t *testing.T) {
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.MirrorRecord(&clusterv1.Mirror{Name: "m"})})
	stored := &mirrorv1.SyncStatus{Notes: []*mirrorv1.SyncStatus_Note{{Topic: "orders"}}}
	s := &Service{o: Options{
		Cluster: fixedCluster{img: img}, Clock: clock.Wall{},
		Gather: func(context.Context, *metadata.Image, string) (*mirrorv1.StatusResponse, []int32) {
			return nil, []int32{1}
		},
		StoredStatus: func(*clusterv1.Mirror) *mirrorv1.SyncStatus { return stored },
	}}
	list, err := s.Describe(t.Context(), "m")
	if err != nil || list[0].GetSync() != stored {
		t.Errorf("the description is %v, with the error %v", list, err)
	}
}

func TestAnUnwatchedSourceIsAWarning(t *testing.T) {
	for kind, want := range map[mirrorv1.SyncStatus_Note_Kind]bool{mirrorv1.SyncStatus_Note_KIND_UNWATCHED: true, mirrorv1.SyncStatus_Note_KIND_NOT_COPIED: false} {
		p, found := noteProblem(nil, &mirrorv1.SyncStatus_Note{Kind: kind}, 0)
		if found != want || found && !p.Warning {
			t.Errorf("%v: got %+v, %t", kind, p, found)
		}
	}
}

func TestADescriptionWaitsBrieflyForALogThatIsBeingOpened(t *testing.T) {
	id := metadata.ID{1}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "m"}),
		metadata.BrokerRecord(&metadata.Broker{ID: 1}),
		metadata.TopicRecord(id, "t"),
		metadata.PartitionRecord(id, &metadata.Partition{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1}),
		metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{Mirror: "m", State: clusterv1.MirrorState_MIRROR_STATE_MIRRORING}),
		metadata.MirrorPartitionRecord(id, 0, &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_COPYING, Progress: &clusterv1.MirrorProgress{}}),
	})
	for omissions, found := range map[int]bool{2: true, 1000: false} {
		synctest.Test(t, func(t *testing.T) {
			s := &Service{o: Options{
				Cluster: fixedCluster{img: img}, Clock: clock.Wall{},
				Gather: func(context.Context, *metadata.Image, string) (*mirrorv1.StatusResponse, []int32) {
					status := &mirrorv1.StatusResponse{Sync: &mirrorv1.SyncStatus{}}
					if omissions--; omissions < 0 {
						status.Partitions = []*mirrorv1.PartitionStatus{{TopicId: id[:]}}
					}
					return status, nil
				},
			}}
			list, err := s.Describe(t.Context(), "m")
			if err != nil || (list[0].GetTopics()[0].GetPartitions()[0].GetStatus() != nil) != found {
				t.Errorf("got %v, %v; want a status: %t", list, err, found)
			}
		})
	}
}
