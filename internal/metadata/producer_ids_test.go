package metadata_test

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func TestALossOfTransactionStateRetiresTheProducerIDs(t *testing.T) {
	for _, c := range []struct {
		topic string
		level int32
		want  int64
	}{
		{metadata.TransactionStateTopic, metadata.LevelStandby, 3000},
		{metadata.TransactionStateTopic, 1, 1000}, // release 0.4.0 must compute the same image
		{"orders", metadata.LevelStandby, 1000},
	} {
		id := metadata.ID{1}
		img, _ := metadata.Empty().ApplyEntry(1, &metadatav1.Envelope{Records: []*metadatav1.Record{
			metadata.FeatureRecord(metadata.MirrorVersion, c.level),
			{Kind: &metadatav1.Record_ProducerIds{ProducerIds: &metadatav1.ProducerIds{Next: 3000, Floor: 1000}}},
			metadata.TopicRecord(id, c.topic),
			metadata.PartitionRecord(id, &metadata.Partition{
				Leader: metadata.NoLeader, Replicas: []int32{1}, Directories: make([]metadata.ID, 1), ISR: []int32{1},
			}),
			{Kind: &metadatav1.Record_PartitionChange{PartitionChange: &metadatav1.PartitionChange{
				TopicId: id[:], PartitionEpoch: new(int32(1)), Recovery: metadatav1.Recovery_RECOVERY_RECOVERING.Enum(),
			}}},
		}})
		if got := img.ProducerIDFloor(); got != c.want {
			t.Errorf("%+v: the floor is %d", c, got)
		}
	}
}
