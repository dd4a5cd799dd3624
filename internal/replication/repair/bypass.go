package repair

import (
	"context"
	"math"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

// ReadCommitted returns committed batches from an in-sync follower, for a replica whose leader cannot send them.
// It returns none if no follower has every record, because only the leader can vouch for offset gaps.
func (r *Repairer) ReadCommitted(ctx context.Context, p *replica.Partition, leaderEpoch int32, from int64) []record.Batch {
	state := r.opts.Image().Partition(p.TopicID, p.Index)
	if state == nil || state.LeaderEpoch != leaderEpoch {
		return nil
	}
	id := storage.LogID{Topic: p.Topic, Partition: p.Index, TopicID: p.TopicID}
	for _, node := range state.ISR {
		if node == r.opts.NodeID || node == state.Leader {
			continue
		}
		c, err := r.source(node, id)(ctx, from, math.MaxInt64)
		if err != nil || c.Missing {
			continue
		}
		batches, complete, _ := c.Split(from)
		for len(batches) > 0 && batches[len(batches)-1].LastOffset() >= c.HighWatermark {
			batches = batches[:len(batches)-1]
		}
		if complete && len(batches) > 0 {
			return batches
		}
	}
	return nil
}
