package restores

import (
	"context"
	"fmt"
	"maps"
	"slices"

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

// SkipLost lets partitions continue without the lost ranges that they have reported, and no others.
func SkipLost(ctx context.Context, cl *kgo.Client, stalled []Stalled) error {
	requests := map[int32]*adminv1.SkipLostRequest{}
	for _, s := range stalled {
		if requests[s.GetLeader()] == nil {
			requests[s.GetLeader()] = &adminv1.SkipLostRequest{}
		}
		req := requests[s.GetLeader()]
		req.Partitions = append(req.Partitions, &adminv1.SkipLostRequest_Partition{
			TopicId: s.Topic.GetTopicId(), Partition: s.GetPartition(), Ranges: s.GetLost(),
		})
	}
	for _, leader := range slices.Sorted(maps.Keys(requests)) {
		req := &adminv1.Request{Operation: &adminv1.Request_SkipLost{SkipLost: requests[leader]}}
		if _, err := client.Call(ctx, cl.Broker(int(leader)), req); err != nil {
			return fmt.Errorf("cannot skip the lost records on broker %d: %w", leader, err)
		}
	}
	return nil
}
