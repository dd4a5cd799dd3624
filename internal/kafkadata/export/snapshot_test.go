package export_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func threeBrokers() *metadata.Image {
	records := []*metadata.Record{metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelUsers)}
	for id := range int32(3) {
		records = append(records, metadata.BrokerRecord(&metadata.Broker{
			ID: id + 1, Incarnation: metadata.ID{1}, Directories: []metadata.ID{{1, byte(id)}}, Listeners: []metadata.Listener{{Host: "h", Port: 1 + id}},
		}))
	}
	image, _ := metadata.Empty().Apply(1, records)
	return image
}

func TestOnlyCompleteReplicasAreInTheISR(t *testing.T) {
	const none = metadata.NoLeader
	for _, c := range []struct {
		partition metadata.Partition
		want      []int32
	}{
		{metadata.Partition{Leader: 2, ISR: []int32{1, 2}}, []int32{2}},
		{metadata.Partition{Leader: none, ISR: []int32{3}, ELR: []int32{1}}, []int32{3}},
		{metadata.Partition{Leader: none, ELR: []int32{1}}, []int32{1}},
		{metadata.Partition{Leader: none, ISR: []int32{1, 2}}, nil},
		{metadata.Partition{Leader: none, LastKnownELR: []int32{2}}, nil},
	} {
		id, p := metadata.ID{1}, c.partition
		p.Replicas, p.Directories, p.LeaderEpoch = []int32{1, 2, 3}, make([]metadata.ID, 3), 7
		image, _ := threeBrokers().Apply(2, []*metadata.Record{metadata.TopicRecord(id, "t"), metadata.PartitionRecord(id, &p)})
		s, err := export.Translate(&export.Metadata{Image: image}, "")
		check(t, err)
		got, blocked := s.Image.Topics[id].Partitions[0], export.Blocked(s.Findings)
		if !slices.Equal(got.ISR, c.want) || got.Leader != none || got.LeaderEpoch <= 7 || (blocked != nil) != (c.want == nil) {
			t.Errorf("%+v became %+v, error %v", p, got, blocked)
		}
	}
}

func TestTheProducersOfRestoredRecordsMustRestart(t *testing.T) {
	for _, barrier := range []metadata.ProducerBarrier{{}, {Offset: 5, LeaderEpoch: 1}} {
		id := metadata.ID{1}
		p := metadata.Partition{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]metadata.ID, 1), Barrier: barrier}
		image, _ := threeBrokers().Apply(2, []*metadata.Record{metadata.TopicRecord(id, "t"), metadata.PartitionRecord(id, &p)})
		s, err := export.Translate(&export.Metadata{Image: image}, "")
		check(t, err)
		if reported := strings.Contains(fmt.Sprint(s.Findings), "restart the producers"); reported != (barrier.Offset > 0) {
			t.Errorf("with the barrier %+v, the findings are %v", barrier, s.Findings)
		}
	}
}

func TestALostRegistryKeepsItsRangeOfSchemaIDs(t *testing.T) {
	image, _ := threeBrokers().Apply(2, []*metadata.Record{
		metadata.FeatureRecord(metadata.RegistryVersion, 1), metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby),
	})
	for losses := range int32(3) {
		s, err := export.Translate(&export.Metadata{Image: image}, "")
		check(t, err)
		id, exists := s.Image.TopicIDs[metadata.SchemaRegistryTopic]
		floor := metadata.SchemaIDFloor(s.Image.Topics[id].Partitions[0].LeaderEpoch)
		if exists != (losses > 0) || floor != losses*metadata.SchemaIDRange {
			t.Errorf("after %d losses, the topic exists: %v, and new IDs start above %d", losses, exists, floor)
		}
		image, _ = image.Apply(3, []*metadata.Record{image.RetireRegistry()})
	}
}

func TestTheRegistryKeepsItsReservedSchemaIDs(t *testing.T) {
	id, p := metadata.ID{1}, &metadata.Partition{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]metadata.ID, 1)}
	image, _ := threeBrokers().Apply(2, []*metadata.Record{
		metadata.FeatureRecord(metadata.RegistryVersion, 1), metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby),
		metadata.TopicRecord(id, metadata.SchemaRegistryTopic), metadata.PartitionRecord(id, p),
	})
	reserved, _ := image.Apply(3, []*metadata.Record{image.ReserveSchemaIDs(5_000_001)})
	for image, want := range map[*metadata.Image]int32{image: 1_000_000, reserved: 6_000_000} {
		s, err := export.Translate(&export.Metadata{Image: image}, "")
		check(t, err)
		imported := metadata.NextRegistryEpoch(s.Image.Topics[id].Partitions[0].LeaderEpoch)
		if got := metadata.SchemaIDFloor(imported); got != want {
			t.Errorf("after a later import, IDs start above %d, want %d", got, want)
		}
	}
}

func TestALargeSnapshotSurvivesItsFile(t *testing.T) {
	records := []*metadata.Record{metadata.TopicRecord(metadata.ID{1}, "t")}
	for i := range int32(20_000) { // more than one batch
		p := &metadata.Partition{Index: i, Leader: 1, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]metadata.ID, 1)}
		records = append(records, metadata.PartitionRecord(metadata.ID{1}, p))
	}
	image, _ := threeBrokers().Apply(2, records)
	s, err := export.Translate(&export.Metadata{Image: image}, "")
	check(t, err)
	s.Findings[0].Detail = strings.Repeat("€", 20_000)
	disk := vfstest.NewMem()
	check(t, s.Save(disk, "/snapshot"))
	got, err := export.LoadSnapshot(disk, "/snapshot")
	check(t, err)
	if len(got.Image.Topics[metadata.ID{1}].Partitions) != image.PartitionCount() || !slices.Equal(got.Findings, s.Findings) {
		t.Error("the snapshot has changed")
	}

	content, err := vfs.ReadFile(disk, "/snapshot")
	check(t, errors.Join(err, vfs.ReplaceFile(disk, "/snapshot", content[:len(content)/2])))
	if _, err := export.LoadSnapshot(disk, "/snapshot"); err == nil {
		t.Error("a truncated snapshot was accepted")
	}
}
