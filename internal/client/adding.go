package client

import (
	"context"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// addingTimeout is short because the request needs a controller, and topics must be listed without one.
const addingTimeout = time.Second

// WithoutAddingReplicas returns the topics without the replicas that reassignments are adding. Metadata includes those, so
// a moving partition seems to be under-replicated and to have a higher replication factor. It returns the topics unchanged
// with an error, and if the user lacks DESCRIBE on the cluster.
func WithoutAddingReplicas(ctx context.Context, broker kmsg.Requestor, topics kadm.TopicDetails) (kadm.TopicDetails, error) {
	inSync := true
	topics.EachPartition(func(p kadm.PartitionDetail) { inSync = inSync && len(p.ISR) == len(p.Replicas) })
	if inSync {
		return topics, nil
	}
	ctx, cancel := context.WithTimeout(ctx, addingTimeout)
	defer cancel()
	if allowed, err := MayDescribeCluster(ctx, broker); !allowed {
		return topics, err
	}
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, broker)
	if err == nil {
		err = KafkaError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return topics, err
	}
	topics = maps.Clone(topics)
	for _, moving := range resp.Topics {
		t, found := topics[moving.Topic]
		if !found {
			continue
		}
		t.Partitions = maps.Clone(t.Partitions)
		for _, move := range moving.Partitions {
			if p, found := t.Partitions[move.Partition]; found {
				p.Replicas = Without(p.Replicas, move.AddingReplicas)
				t.Partitions[move.Partition] = p
			}
		}
		topics[moving.Topic] = t
	}
	return topics, nil
}
