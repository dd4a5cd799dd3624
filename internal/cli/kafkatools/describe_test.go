package kafkatools

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
)

func TestOnlyAMovingPartitionShowsItsReassignment(t *testing.T) {
	moves := client.Reassignments{"t": {1: {AddingReplicas: []int32{2, 3}, RemovingReplicas: []int32{1}}}}
	for index, want := range []string{
		"\tTopic: t\tPartition: 0\tLeader: 1\tReplicas: 2,3,1\tIsr: 1\tElr: \tLastKnownElr: ",
		"\tTopic: t\tPartition: 1\tLeader: 1\tReplicas: 2,3,1\tIsr: 1\tAdding Replicas: 2,3\tRemoving Replicas: 1\tElr: \tLastKnownElr: ",
	} {
		p := kmsg.DescribeTopicPartitionsResponseTopicPartition{Partition: int32(index), LeaderID: 1, Replicas: []int32{2, 3, 1}, ISR: []int32{1}}
		if got := partitionLine("t", p, moves); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
