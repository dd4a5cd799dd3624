package binding

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
)

// rewindShareGroups removes the state that the share groups of a shard have for the records which a mirror is
// discarding. The source's records can reuse their offsets in earlier leader epochs, so a leader could not detect that.
func (g *Groups) rewindShareGroups(ctx context.Context, shard int32) error {
	groups, err := g.listShard(ctx, shard, nil)
	if err != nil {
		return err
	}
	img := g.Image()
	var cuts errgroup.Group
	cuts.SetLimit(maxCopies)
	for _, listed := range groups {
		for topic, indexes := range listed.Shared {
			for _, index := range indexes {
				p := img.Partition(topic, index)
				if p == nil || !p.Truncating() {
					continue
				}
				key := sharestate.Key{Group: listed.ID, Topic: topic, Partition: index}
				cuts.Go(func() error {
					return g.settings.ShareState.truncate(ctx, key, p.Mirror().GetTruncatedEpoch(), p.Mirror().GetPoint().GetOffset())
				})
			}
		}
	}
	if err := cuts.Wait(); err != nil {
		return fmt.Errorf("cannot rewind a share group: %w", err)
	}
	return nil
}

// truncate removes the state from an offset on. It acts as the leader of the epoch in which the log is truncated. That
// fences the writes of earlier leaders, and the first leader after the truncation fences a call that comes too late.
func (s *ShareState) truncate(ctx context.Context, key sharestate.Key, leaderEpoch int32, end int64) error {
	snapshot, stateEpoch, err := s.Read(ctx, key, leaderEpoch)
	if err == nil && max(snapshot.End(), snapshot.DueBelow) > end {
		err = s.Write(ctx, key, leaderEpoch, stateEpoch, delivery.Write{Snapshot: snapshot.Truncate(end)})
	}
	if errors.Is(err, sharestate.ErrFencedLeaderEpoch) || errors.Is(err, sharestate.ErrNotInitialized) {
		return nil
	}
	return err
}
