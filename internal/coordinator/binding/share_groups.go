package binding

import (
	"context"
	"errors"
	"math/rand/v2"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// maxStateChanges bounds the concurrent operations of one share group.
const maxStateChanges = 256

// changeShareState is a group.ChangeShareState.
func (g *Groups) changeShareState(ctx context.Context, groupID string, epoch int32, ops []ledger.Op) []error {
	ctx, cancel := context.WithTimeout(ctx, 2*g.o.Topic.WriteTimeout)
	defer cancel()
	errs := make([]error, len(ops))
	var calls errgroup.Group
	calls.SetLimit(maxStateChanges)
	for _, i := range rand.Perm(len(ops)) { // in a fixed order, operations that always time out could starve the rest
		calls.Go(func() error {
			errs[i] = g.runShareOp(ctx, groupID, epoch, ops[i])
			return nil
		})
	}
	_ = calls.Wait() // each error is in errs
	return errs
}

// epochBound is group.Options.EpochBound.
func (g *Groups) epochBound(topic [16]byte, partition int32) int32 {
	state := g.settings.ShareState
	if state.ctl.Image().FeatureLevel(metadata.QueueVersion) == 0 {
		return 0
	}
	_, epoch := state.leadership(sharestate.Key{Topic: topic, Partition: partition})
	return epoch + 1
}

func (g *Groups) runShareOp(ctx context.Context, groupID string, epoch int32, op ledger.Op) (err error) {
	state, key := g.settings.ShareState, sharestate.Key{Group: groupID, Topic: op.Topic, Partition: op.Partition}
	if op.Delete {
		err = state.Delete(ctx, key, epoch)
	} else {
		err = state.Initialize(ctx, key, epoch, op.StartOffset, op.EpochBound)
	}
	if !errors.Is(err, sharestate.ErrFencedStateEpoch) {
		return err
	}
	stored, err := state.Summary(ctx, key)
	if err != nil {
		return err
	}
	return &ledger.FencedError{Epoch: stored.StateEpoch}
}
