package restores

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// Stalled is a partition whose restore has stopped at lost records.
type Stalled struct {
	Topic *adminv1.TopicRestore
	*adminv1.PartitionRestore
}

// StalledIn returns the stalled partitions of some topics.
func StalledIn(topics ...*adminv1.TopicRestore) (stalled []Stalled) {
	for _, t := range topics {
		for _, p := range slices.Concat(t.GetPending(), t.GetCopying()) {
			if len(p.GetLost()) > 0 {
				stalled = append(stalled, Stalled{t, p})
			}
		}
	}
	return stalled
}

// Unreported returns an error if the leader of a partition has not responded to Describe. The partition may be stalled.
func Unreported(topics ...*adminv1.TopicRestore) error {
	for _, t := range topics {
		for _, p := range slices.Concat(t.GetPending(), t.GetCopying()) {
			if p.GetLeader() < 0 || p.GetError() == noResponse {
				return fmt.Errorf("no leader has reported the state of %s-%d; check 'chronik-server cluster status'", t.GetTopic(), p.GetPartition())
			}
		}
	}
	return nil
}

// SkipLost lets partitions continue without the lost ranges that they have reported, and no others. It notifies all
// brokers, so that a later leader continues too, but only the current leaders must respond.
func SkipLost(ctx context.Context, cl *kgo.Client, stalled []Stalled) error {
	skip, leaders := &adminv1.SkipLostRequest{}, map[int32]bool{}
	for _, s := range stalled {
		leaders[s.GetLeader()] = true
		skip.Partitions = append(skip.Partitions, &adminv1.SkipLostRequest_Partition{
			TopicId: s.Topic.GetTopicId(), Partition: s.GetPartition(), Ranges: s.GetLost(),
		})
	}
	req := &adminv1.Request{Operation: &adminv1.Request_SkipLost{SkipLost: skip}}
	for _, leader := range slices.Sorted(maps.Keys(leaders)) {
		if _, err := client.Call(ctx, cl.Broker(int(leader)), req); err != nil {
			return fmt.Errorf("cannot skip the lost records on broker %d: %w", leader, err)
		}
	}
	// A broker that misses the request reports the ranges again if it becomes the leader.
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	cluster, _ := kadm.NewClient(cl).BrokerMetadata(ctx)
	var requests sync.WaitGroup
	for _, id := range cluster.Brokers.NodeIDs() {
		if !leaders[id] {
			requests.Go(func() { _, _ = client.Call(ctx, cl.Broker(int(id)), req) })
		}
	}
	requests.Wait()
	return nil
}
