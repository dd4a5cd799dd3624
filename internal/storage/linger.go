package storage

import (
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const (
	// Each scattered batch adds lingerCredit to a credit that drains with time, so the credit grows only above 500
	// batches per second. Rounds linger while it exceeds lingerThreshold.
	lingerCredit    = 2 * time.Millisecond
	lingerThreshold = 100 * time.Millisecond
	maxLingerCredit = 2 * lingerThreshold

	// largeRound is the size of a round that cancels the credit: lingering would limit the throughput.
	largeRound = 256 << 10
)

// linger spaces the committer's rounds while producers scatter small batches over many logs. Every round costs a
// sync, replication messages and responses, so without it a faster disk would only make the rounds smaller.
type linger struct {
	interval time.Duration // 0 disables lingering

	mu      sync.Mutex
	drained time.Time // when the credit reaches zero
}

// NoteScattered records that a producer has appended batches to several logs, and will send more without waiting for
// their flush. Such a producer loses no throughput when flushes linger.
func (d *Directory) NoteScattered(batches int) {
	if !d.committer.walEnabled.Load() {
		return
	}
	g, now := &d.committer.linger, time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	credit := max(g.drained.Sub(now), 0) + time.Duration(batches)*lingerCredit
	g.drained = now.Add(min(credit, maxLingerCredit))
}

// Linger returns the longest time for which a flush that is requested now will wait for further appends.
func (d *Directory) Linger() time.Duration { return d.committer.linger.current() }

func (g *linger) current() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Until(g.drained) <= lingerThreshold {
		return 0
	}
	return g.interval
}

// observe takes the size of a round into account.
func (g *linger) observe(jobs []*flushJob) {
	var bytes int64
	for _, job := range jobs {
		bytes += job.bytes
	}
	if bytes >= largeRound {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.drained = time.Time{}
	}
}

// wait sleeps after a round that took the given time. Rounds start at ticks of the wall clock, so that a leader
// receives the acknowledgments of its followers together.
func (g *linger) wait(took time.Duration) {
	if interval := g.current(); took < interval {
		time.Sleep(clock.UntilTick(interval))
	}
}
