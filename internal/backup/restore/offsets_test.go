package restore

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAnOffsetBeyondAFailoverPointKeepsAnEarlierEpoch(t *testing.T) {
	id := metadata.ID{1}
	image, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.TopicRecord(id, "t"),
		metadata.PartitionRecord(id, &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1}, ISR: []int32{1}, Directories: []metadata.ID{{1}}}),
		metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{Mirror: "m", State: clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER, SinceMs: 1}),
		metadata.MirrorPartitionRecord(id, 0, &clusterv1.MirrorPartition{Point: &clusterv1.MirrorPoint{Offset: 3, LeaderEpoch: 2}}),
	})
	c := &contents{&point.Index{Logs: []*point.Log{{Topic: id, End: 10}}}, image}
	for epoch, want := range map[int32]int32{-1: 2, 1: 1, 4: 2} {
		o := group.Committed{TopicPartition: group.TopicPartition{Topic: "t"}, Offset: 5, LeaderEpoch: epoch}
		c.limitToCopy(&o)
		if o.Offset != 3 || o.LeaderEpoch != want {
			t.Errorf("epoch %d gives offset %d and epoch %d, want 3 and %d", epoch, o.Offset, o.LeaderEpoch, want)
		}
	}
}

func TestKafkasOffsetsAreRestoredOnlyForTheImportedTopic(t *testing.T) {
	id := metadata.ID{1}
	for want, importEpochs := range [][]int32{nil, {1}} {
		image, _ := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.TopicRecord(metadata.ID{2}, group.Topic, 1), metadata.TopicRecord(id, "t", importEpochs...),
		})
		s := newOffsets(nil)
		s.committed[offsetKey{"g", group.TopicPartition{Topic: "t"}}] = offset{Committed: group.Committed{Offset: 5, ExpireMillis: -1}}
		if got := s.list(&contents{&point.Index{Logs: []*point.Log{{Topic: id, End: 10}}}, image}); len(got) != want {
			t.Errorf("with the import epochs %v, the offsets are %v", importEpochs, got)
		}
	}
}
