package health

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// settledBroker has the given partitions of the topic orders, and no reassignments.
type settledBroker []kmsg.MetadataResponseTopicPartition

func (b settledBroker) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp := req.ResponseKind()
	if metadata, ok := resp.(*kmsg.MetadataResponse); ok {
		metadata.Topics = []kmsg.MetadataResponseTopic{{Topic: new("orders"), Partitions: b}}
	}
	return resp, nil
}

func TestAReassignmentThatHasJustFinishedIsHealthy(t *testing.T) {
	s := &Status{lagging: []lagging{{"orders", 0, []int32{1, 2, 3}, 2}, {"orders", 1, []int32{1, 2}, 1}, {"orders", 2, []int32{1, 2}, 1}}}
	s.replicas(t.Context(), settledBroker{
		{Partition: 0, Leader: 1, Replicas: []int32{1, 3}, ISR: []int32{1, 3}},
		{Partition: 1, Leader: 1, Replicas: []int32{1, 2}, ISR: []int32{1}},
		{Partition: 2, Leader: -1, Replicas: []int32{1}, ISR: []int32{1}},
	})
	if want := []string{"orders-1", "orders-2"}; !slices.Equal(s.UnderReplicated, want) {
		t.Errorf("under-replicated: %q, want %q", s.UnderReplicated, want)
	}
}
