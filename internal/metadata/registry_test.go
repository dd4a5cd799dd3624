package metadata

import (
	"testing"

	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func TestARegistryThatMayHaveExistedBeforeSkipsItsIDs(t *testing.T) {
	formed := func(generation uint64) *Record {
		return &Record{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: &metadatav1.ClusterFormed{ClusterId: "c", Generation: generation}}}
	}
	for name, c := range map[string]struct {
		records []*Record
		floor   int32
	}{
		"new":       {[]*Record{formed(1)}, 0},
		"recovered": {[]*Record{formed(1), formed(2)}, SchemaIDRange},
		"restored":  {[]*Record{formed(1), RestoreOriginRecord(&metadatav1.RestoreOrigin{ClusterId: "source"})}, SchemaIDRange},
	} {
		img, _ := Empty().Apply(1, c.records)
		if got := SchemaIDFloor(img.FirstRegistryEpoch()); got != c.floor {
			t.Errorf("a %s cluster assigns IDs above %d, want %d", name, got, c.floor)
		}
	}
}

func TestTheRegistrysDeletedTopicOutlastsOtherDeletedTopics(t *testing.T) {
	other := (&RetiredTopic{ID: ID{2}, Name: "t"}).Record()
	records := []*Record{other, (&RetiredTopic{ID: ID{1}, Name: SchemaRegistryTopic}).Record()}
	for range MaxRetired + 1 {
		records = append(records, other)
	}
	img, _ := Empty().Apply(1, records)
	if got := SchemaIDFloor(img.FirstRegistryEpoch()); got != SchemaIDRange || len(img.retired) != MaxRetired {
		t.Errorf("with %d deleted topics, IDs start above %d, want %d", len(img.retired), got, SchemaIDRange)
	}
	if direct, _ := Empty().Apply(1, records[1:MaxRetired+1]); img.Digest() != direct.Digest() {
		t.Error("a forgotten topic remains in the digest")
	}
}

func TestALossSkipsTheReservedSchemaIDs(t *testing.T) {
	id := ID{1}
	img, _ := Empty().Apply(1, []*Record{TopicRecord(id, SchemaRegistryTopic), PartitionRecord(id, &Partition{
		Leader: NoLeader, LeaderEpoch: 3, Replicas: []int32{1}, ISR: []int32{1}, Directories: make([]ID, 1),
	})})
	if mixed, _ := img.Apply(2, []*Record{BrokerRecord(&Broker{ID: 1})}); mixed.ReserveSchemaIDs(5_000_001) != nil {
		t.Error("a controller of release 0.4.0 does not know the command")
	}
	if got := img.ReserveSchemaIDs(5_000_001).GetPartitionChange().GetLeaderEpoch(); got != 5*RegistryEpochRange {
		t.Errorf("before the cluster upgrade, the reservation sets the leader epoch %d, want 500000", got)
	}
	img, _ = img.Apply(2, []*Record{FeatureRecord(MirrorVersion, LevelStandby)})
	img, _ = img.Apply(3, []*Record{img.ReserveSchemaIDs(5_000_001)})
	if got := SchemaIDFloor(img.RegistryEpochAfterLoss(3)); got != 6_000_000 {
		t.Errorf("after a loss, IDs start above %d, want 6000000", got)
	}
	for id, needed := range map[int32]bool{1: false, 5_999_999: false, 6_000_001: true, MaxSchemaIDFloor + 1: false} {
		if (img.ReserveSchemaIDs(id) != nil) != needed {
			t.Errorf("ID %d needs a reservation: want %t", id, needed)
		}
	}
}
