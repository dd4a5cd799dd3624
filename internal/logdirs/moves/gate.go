package moves

import (
	"context"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const (
	// maxPostponement ends a postponement whose caller is slow or has died.
	maxPostponement = 15 * time.Second
	gatePoll        = 20 * time.Millisecond
)

// gate keeps moves from finishing for a while. A complete restore point needs a period in which every partition serves in one
// leader epoch, and a series of short moves leaves none.
type gate struct {
	mu           sync.Mutex
	since, until time.Time // of the last postponement
	finishing    bool
}

// Postpone keeps moves from finishing until Proceed, except those that relieve a disk. It returns when no replica is paused.
// Moves are postponed for half of the time at most, so a call soon after the previous one has no effect.
func (m *Mover) Postpone(ctx context.Context) error {
	g := &m.gate
	if !g.close() {
		return nil
	}
	return g.await(ctx, func() bool { return !g.finishing })
}

// Proceed ends a postponement.
func (m *Mover) Proceed() {
	g := &m.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.openLocked() {
		g.until = time.Now()
	}
}

func (g *gate) openLocked() bool { return !time.Now().Before(g.until) }

// close starts a postponement if the last one is long enough ago, and reports whether it did.
func (g *gate) close() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if now.Sub(g.until) < g.until.Sub(g.since) {
		return false
	}
	g.since, g.until = now, now.Add(maxPostponement)
	return true
}

// enter reports whether a move may finish now. If so, the caller calls leave afterward.
func (g *gate) enter(urgent bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.finishing = urgent || g.openLocked()
	return g.finishing
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.finishing = false
}

// awaitOpen waits until the postponement ends, but for one interval at most, because a disk may need relief meanwhile.
func (g *gate) awaitOpen(ctx context.Context) error {
	began := time.Now()
	return g.await(ctx, func() bool { return g.openLocked() || time.Since(began) >= interval })
}

// await waits for a condition, which it checks under the lock.
func (g *gate) await(ctx context.Context, condition func() bool) error {
	for {
		g.mu.Lock()
		met := condition()
		g.mu.Unlock()
		if met {
			return nil
		}
		if err := clock.Sleep(ctx, gatePoll); err != nil {
			return err
		}
	}
}
