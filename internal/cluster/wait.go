package cluster

import (
	"context"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// longestRetry bounds the pause between attempts of a call that keeps failing.
const longestRetry = 250 * time.Millisecond

// leaderRetries paces the retries of a call to the Raft leader.
type leaderRetries struct {
	view      *leaderView
	leaderCtx context.Context // identifies the leader that the failed calls went to
	since     time.Time       // time of the first failure
}

func (c *Cluster) leaderRetries() *leaderRetries { return &leaderRetries{view: c.leader} }

// pause waits before the next attempt. The wait starts at shortest, and grows while calls to the same leader
// keep failing. It returns early when the leader changes, and with an error when ctx is done.
func (r *leaderRetries) pause(ctx context.Context, shortest time.Duration) error {
	if _, _, leaderCtx := r.view.get(); leaderCtx != r.leaderCtx {
		r.leaderCtx, r.since = leaderCtx, time.Now()
	}
	t := time.NewTimer(clock.Backoff(time.Since(r.since), shortest, longestRetry))
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-r.leaderCtx.Done():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// reset makes the next pause the shortest one.
func (r *leaderRetries) reset() { r.leaderCtx = nil }

// untilEither returns a context that is canceled when either of two contexts is done.
func untilEither(ctx, other context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	unhook := context.AfterFunc(other, cancel)
	return ctx, func() {
		unhook()
		cancel()
	}
}

// whileRunning returns a context that is also canceled when Run stops.
func (c *Cluster) whileRunning(ctx context.Context) (context.Context, context.CancelFunc) {
	return untilEither(ctx, c.runCtx)
}

// stoppedOr replaces a non-nil err with ErrStopped if Run has stopped.
func (c *Cluster) stoppedOr(err error) error {
	if err != nil && c.runCtx.Err() != nil {
		return ErrStopped
	}
	return err
}

// awaitFormed waits until this node belongs to a cluster.
func (c *Cluster) awaitFormed(ctx context.Context) error {
	select {
	case <-c.formed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
