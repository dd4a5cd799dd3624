package service

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const (
	// gatherTimeout is below the time that "cluster status" waits for a response.
	gatherTimeout = 1500 * time.Millisecond
	// openingWait is how long a description waits for leaders that open their logs, after an election or a move between disks.
	openingWait  = 500 * time.Millisecond
	openingPause = 100 * time.Millisecond
	unknown      = -1
)

// Describe returns one mirror, or all for "".
func (s *Service) Describe(ctx context.Context, name string) ([]*adminv1.MirrorDescription, error) {
	_ = s.o.Cluster.Sync(ctx) // without a quorum, the last known state is still useful
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	for began := time.Now(); ; {
		list, err := s.describeOnce(ctx, name)
		if !slices.ContainsFunc(list, lacksStatus) || time.Since(began) >= openingWait || clock.Sleep(ctx, openingPause) != nil {
			return list, err
		}
	}
}

// lacksStatus reports whether a leader has responded without the status of a running copy.
func lacksStatus(d *adminv1.MirrorDescription) bool {
	for _, t := range d.GetTopics() {
		for _, p := range t.GetPartitions() {
			running := p.GetState().GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_COPYING && p.GetState().GetProgress() != nil
			if running && p.GetStatus() == nil && p.GetLeader() != metadata.NoLeader && !slices.Contains(d.GetUnreachableNodes(), p.GetLeader()) {
				return true
			}
		}
	}
	return false
}

func (s *Service) describeOnce(ctx context.Context, name string) ([]*adminv1.MirrorDescription, error) {
	img := s.o.Cluster.Image()
	mirrors, err := selectMirrors(img, name)
	if err != nil {
		return nil, err
	}
	list := make([]*adminv1.MirrorDescription, len(mirrors))
	var all sync.WaitGroup
	for i, m := range mirrors {
		all.Go(func() {
			status, unreachable := s.o.Gather(ctx, img, m.GetName())
			list[i] = describe(img, m, status, s.o.Clock.NowMillis())
			list[i].UnreachableNodes = unreachable
			if status.GetSync() == nil { // a failover also needs the notes while the controller changes
				list[i].Sync = withoutUndoneWrites(img, m.GetName(), s.o.StoredStatus(m))
			}
		})
	}
	all.Wait()
	return list, nil
}

// withoutUndoneWrites omits the notes about writes to a former source for the topics that have become copies since the last
// pass. status may be nil.
func withoutUndoneWrites(img *metadata.Image, name string, status *mirrorv1.SyncStatus) *mirrorv1.SyncStatus {
	isUndone := func(n *mirrorv1.SyncStatus_Note) bool {
		t := img.TopicByName(n.GetTopic())
		isAboutWrites := n.GetKind() == mirrorv1.SyncStatus_Note_KIND_LATE_WRITES || n.GetKind() == mirrorv1.SyncStatus_Note_KIND_UNWATCHED
		return isAboutWrites && t != nil && t.Mirroring() && t.Mirror.GetMirror() == name
	}
	if !slices.ContainsFunc(status.GetNotes(), isUndone) {
		return status
	}
	status = proto.CloneOf(status)
	status.Notes = slices.DeleteFunc(status.Notes, isUndone)
	return status
}

// Origins is Describe without the status. It waits for no other node.
func (s *Service) Origins(name string) (list []*adminv1.MirrorDescription, _ error) {
	img := s.o.Cluster.Image()
	mirrors, err := selectMirrors(img, name)
	for _, m := range mirrors {
		list = append(list, describe(img, m, nil, s.o.Clock.NowMillis()))
	}
	return list, err
}

func selectMirrors(img *metadata.Image, name string) ([]*clusterv1.Mirror, error) {
	if name == "" {
		return img.Mirrors(), nil
	}
	m, err := findMirror(img, name)
	if err != nil {
		return nil, err
	}
	return []*clusterv1.Mirror{m}, nil
}

type partitionKey struct {
	topic string // the ID
	index int32
}

func describe(img *metadata.Image, m *clusterv1.Mirror, status *mirrorv1.StatusResponse, now int64) *adminv1.MirrorDescription {
	reported := make(map[partitionKey]*mirrorv1.PartitionStatus, len(status.GetPartitions()))
	for _, p := range status.GetPartitions() {
		reported[partitionKey{string(p.GetTopicId()), p.GetIndex()}] = p
	}
	d := &adminv1.MirrorDescription{Mirror: m, Sync: withoutUndoneWrites(img, m.GetName(), status.GetSync()), Schemas: status.GetSchemas()}
	withLags := func(t *metadata.Topic) *adminv1.MirroredTopic {
		topic := mirroredTopic(t)
		for i, p := range topic.Partitions {
			if p.GetState().GetPhase() != clusterv1.MirrorPhase_MIRROR_PHASE_OPEN {
				p.Status = reported[partitionKey{string(t.ID[:]), int32(i)}]
			}
			p.LagRecords, p.LagMs = lag(t, p, now)
		}
		return topic
	}
	for t := range img.MirrorTopics(m.GetName()) {
		d.Topics = append(d.Topics, withLags(t))
	}
	sortTopics(d.Topics)
	for t := range img.CutOverTopics(m.GetName()) {
		if seen := t.SeenFrom(m.GetSourceClusterId()); seen != t {
			d.FormerTopics = append(d.FormerTopics, withLags(seen))
		}
	}
	return d
}

func sortTopics(topics []*adminv1.MirroredTopic) {
	slices.SortFunc(topics, func(a, b *adminv1.MirroredTopic) int { return strings.Compare(a.GetName(), b.GetName()) })
}

func mirroredTopic(t *metadata.Topic) *adminv1.MirroredTopic {
	topic := &adminv1.MirroredTopic{Name: t.Name, TopicId: t.ID[:], Origin: t.Mirror}
	for _, p := range t.Partitions {
		topic.Partitions = append(topic.Partitions, &adminv1.MirroredPartition{Leader: p.Leader, State: p.Mirror(), LagRecords: unknown, LagMs: unknown})
	}
	return topic
}

// lag returns the current lag of a partition or, after the cutover, the last known one.
func lag(t *metadata.Topic, p *adminv1.MirroredPartition, now int64) (records, millis int64) {
	state := p.GetState()
	switch {
	case t.Mirroring() && p.GetStatus() != nil:
		return mirror.Lag(p.GetStatus(), now)
	case t.Mirroring():
		return unknown, age(state.GetProgress(), now)
	case state.GetPhase() != clusterv1.MirrorPhase_MIRROR_PHASE_OPEN:
		return unknown, unknown
	case state.GetPoint() == nil || t.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_PROMOTED:
		return 0, 0
	case state.GetProgress() == nil || state.GetProgress().GetSourceEnd() < 0:
		return unknown, unknown
	}
	return max(0, state.GetProgress().GetSourceEnd()-state.GetPoint().GetOffset()), age(state.GetProgress(), t.Mirror.GetSinceMs())
}

func age(p *clusterv1.MirrorProgress, now int64) int64 {
	if p.GetSyncedMs() == 0 {
		return unknown
	}
	return max(0, now-p.GetSyncedMs())
}

// Cutovers returns the topics that were mirrored from a cluster.
func (s *Service) Cutovers(ctx context.Context, req *adminv1.DescribeCutoversRequest) (*adminv1.DescribeCutoversResponse, error) {
	img, err := s.image(ctx)
	if err != nil {
		return nil, err
	}
	sourceID := req.GetSourceClusterId()
	if req.GetOnlyCopies() {
		return describeCopies(img, sourceID), nil
	}
	result := &adminv1.DescribeCutoversResponse{ClusterId: img.ClusterID()}
	for t := range img.Topics() {
		if seen := t.SeenFrom(sourceID); seen != nil {
			topic := mirroredTopic(seen)
			topic.Former = seen != t
			result.Topics = append(result.Topics, topic)
		}
	}
	sortTopics(result.Topics)
	for _, m := range img.Mirrors() {
		if m.GetSourceClusterId() == sourceID {
			result.Mirrors = append(result.Mirrors, m)
			addReleasedEntries(img, m, result)
		}
	}
	return result, nil
}

// describeCopies returns what still follows a cluster.
func describeCopies(img *metadata.Image, sourceID string) *adminv1.DescribeCutoversResponse {
	result := &adminv1.DescribeCutoversResponse{ClusterId: img.ClusterID()}
	running := slices.DeleteFunc(slices.Clone(img.Mirrors()), func(m *clusterv1.Mirror) bool {
		return m.GetSourceClusterId() != sourceID || img.MirrorIsComplete(m)
	})
	if len(running) == 0 {
		return result
	}
	for t := range img.Topics() {
		if t.Mirroring() && t.Mirror.GetSourceClusterId() == sourceID {
			result.Topics = append(result.Topics, &adminv1.MirroredTopic{Name: t.Name, Origin: t.Mirror})
		}
	}
	result.Originals = &adminv1.DescribeCutoversResponse_Originals{}
	for _, e := range mirror.OriginalEntries(img, running) {
		result.Originals.Entries = append(result.Originals.Entries, e.Message())
	}
	return result
}
