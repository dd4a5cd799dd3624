package binding

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
)

// restoredEpoch is the state epoch of restored state. All epochs of a group's ledger are higher, so a late or
// repeated restore replaces nothing.
const restoredEpoch = 0

// restoreShareState initializes a share partition whose state was lost with its partition of __share_group_state.
// Only the group knows whether the state should exist. If it should not, the error is sharestate.ErrNotInitialized.
func (g *Groups) restoreShareState(ctx context.Context, key sharestate.Key) error {
	if err := g.checkInitialized(ctx, key); err != nil {
		return err
	}
	state := g.settings.ShareState
	err := state.Initialize(ctx, key, restoredEpoch, delivery.NoOffset, 0)
	if errors.Is(err, sharestate.ErrFencedStateEpoch) { // the state exists
		return nil
	}
	if err := g.checkInitialized(ctx, key); errors.Is(err, sharestate.ErrNotInitialized) { // deleted meanwhile
		return cmp.Or(state.Delete(ctx, key, restoredEpoch), err)
	}
	// This follows a failed write too, because that may still take effect, and then no later call reports the loss.
	if t := g.Image().TopicByID(key.Topic); t != nil {
		g.o.Logger.Warn("share partition has lost its state; restarting at share.auto.offset.reset",
			"group", key.Group, "topic", t.Name, "partition", key.Partition,
			"advice", "run 'chronik-server group reset' to choose another position")
	}
	return err
}

// checkInitialized returns sharestate.ErrNotInitialized unless the group has recorded that the key has state.
func (g *Groups) checkInitialized(ctx context.Context, key sharestate.Key) error {
	list := func(m *group.Machine, _ coordinator.Now, done func(consumer.Set, error)) coordinator.Result {
		return m.SharePartitions(key.Group, done)
	}
	initialized, err := Await(ctx, g.Submit, key.Group, list)
	if errors.Is(err, group.ErrGroupNotFound) || err == nil && !slices.Contains(initialized[key.Topic], key.Partition) {
		return sharestate.ErrNotInitialized
	}
	return err
}
