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

// Reassignments are the reassignments in progress, by topic and partition.
type Reassignments map[string]map[int32]kmsg.ListPartitionReassignmentsResponseTopicPartition

// ReassignmentsOf returns at least the reassignments of some topics. It returns none if all of their replicas are in sync, or
// if the user lacks DESCRIBE on the cluster.
func ReassignmentsOf(ctx context.Context, broker kmsg.Requestor, topics kadm.TopicDetails) (Reassignments, error) {
	all, inSync := Reassignments{}, true
	topics.EachPartition(func(p kadm.PartitionDetail) { inSync = inSync && len(p.ISR) == len(p.Replicas) })
	if inSync {
		return all, nil
	}
	ctx, cancel := context.WithTimeout(ctx, addingTimeout)
	defer cancel()
	if allowed, err := MayDescribeCluster(ctx, broker); !allowed {
		return all, err
	}
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		all[t.Topic] = map[int32]kmsg.ListPartitionReassignmentsResponseTopicPartition{}
		for _, p := range t.Partitions {
			all[t.Topic][p.Partition] = p
		}
	}
	return all, KafkaError(resp.ErrorCode, resp.ErrorMessage)
}

// WithoutAdding returns the topics without the replicas that are being added. Metadata includes those, so a moving
// partition seems to be under-replicated and to have a higher replication factor.
func (r Reassignments) WithoutAdding(topics kadm.TopicDetails) kadm.TopicDetails {
	topics = maps.Clone(topics)
	for name, moves := range r {
		t, found := topics[name]
		if !found {
			continue
		}
		t.Partitions = maps.Clone(t.Partitions)
		for index, move := range moves {
			if p, found := t.Partitions[index]; found {
				p.Replicas = Without(p.Replicas, move.AddingReplicas)
				t.Partitions[index] = p
			}
		}
		topics[name] = t
	}
	return topics
}

// WithoutAddingReplicas combines ReassignmentsOf and WithoutAdding. It returns the topics unchanged with an error.
func WithoutAddingReplicas(ctx context.Context, broker kmsg.Requestor, topics kadm.TopicDetails) (kadm.TopicDetails, error) {
	moves, err := ReassignmentsOf(ctx, broker, topics)
	return moves.WithoutAdding(topics), err
}
