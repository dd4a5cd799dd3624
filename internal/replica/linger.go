package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// largeRound is the number of waiting bytes at which a round starts without further delay. At that size, the
	// fixed cost of a flush and a fetch response no longer matters.
	largeRound = 256 << 10
	// inlineRound is the size up to which one goroutine may run a whole round. A larger round gains more from sending
	// and flushing in parallel than it loses by waking other goroutines.
	inlineRound = 64 << 10
	// chanceWeight is the number of appends over which linger.chance averages.
	chanceWeight = 16
	// minWait is the shortest sleep of an idle Go process. A shorter wait would be overshot, so it is skipped.
	minWait = time.Millisecond
)

// linger decides when a leader starts a round, which flushes its new records and sends them to the followers.
//
// Each append has a maximum delay, called its patience, which is zero if a client is waiting for the append. The
// actual delay is the patience multiplied by the probability that another append arrives within that time. The
// round starts for all waiting appends as soon as the first of their delays expires. Followers never linger, so
// the nodes need no common clock.
type linger struct {
	flush    func()       // starts the local flush
	runFlush func()       // is like flush, but may run it on the calling goroutine
	limit    atomic.Int64 // upper bound of any append's patience

	mu        sync.Mutex
	arrived   time.Time // arrival time of the last append that could be delayed
	chance    float64   // moving average of how often an append arrives within its patience after the previous append
	due       time.Time // start of the next round; zero if no append is waiting
	bytes     int64     // size of the waiting appends
	followers []Reader  // the follower streams that the next round wakes
	timer     *time.Timer
}

// SetLinger sets the longest time for which an append may wait for its round.
func (m *Manager) SetLinger(limit time.Duration) { m.linger.limit.Store(int64(limit)) }

// WakeWithRound reports whether appends are waiting for their round. If so, that round wakes the follower.
func (m *Manager) WakeWithRound(follower Reader) bool {
	g := &m.linger
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.due.IsZero() {
		g.followers = union(g.followers, follower)
	}
	return !g.due.IsZero()
}

// appends collects the appends that one goroutine adds to a round.
type appends struct {
	linger    *linger // nil if nothing was appended
	patience  time.Duration
	bytes     int64
	followers []Reader
}

// submit starts the round, or leaves the appends waiting for it. With inline, the caller may wait for the disk, so a
// small round runs on its goroutine. submit resets a for reuse.
func (a *appends) submit(inline bool) {
	switch g := a.linger; {
	case g == nil || !g.add(a):
	case inline && a.bytes <= inlineRound:
		for _, f := range a.followers {
			if s, ok := f.(Sender); ok {
				s.Send()
			} else {
				f.Wake()
			}
		}
		g.runFlush()
	default:
		g.flush() // wake the followers last: Go runs the last woken goroutine first, and replication takes longer
		for _, f := range a.followers {
			f.Wake()
		}
	}
	clear(a.followers)
	*a = appends{followers: a.followers[:0]}
}

// add adds the appends in a to the next round, and reports whether that round must start now. If so, it moves
// the bytes and the followers of the whole round to a, for the caller to wake them.
func (g *linger) add(a *appends) (due bool) {
	patience := min(a.patience, time.Duration(g.limit.Load()))
	g.mu.Lock()
	defer g.mu.Unlock()
	g.bytes += a.bytes
	if patience > 0 && g.bytes < largeRound && g.delayLocked(patience) {
		g.followers = union(g.followers, a.followers...)
		return false
	}
	if !g.due.IsZero() {
		g.timer.Stop()
	}
	a.bytes, a.followers = g.bytes, union(a.followers, g.followers...)
	clear(g.followers)
	g.due, g.bytes, g.followers = time.Time{}, 0, g.followers[:0]
	return true
}

// delayLocked schedules the round for an append. It reports false if the round should start now.
func (g *linger) delayLocked(patience time.Duration) bool {
	now := time.Now()
	g.chance -= g.chance / chanceWeight
	if now.Sub(g.arrived) < patience {
		g.chance += 1.0 / chanceWeight
	}
	g.arrived = now
	wait := time.Duration(g.chance * float64(patience))
	switch left := g.due.Sub(now); {
	case !g.due.IsZero() && left <= wait:
		return left >= minWait
	case wait < minWait:
		return false
	case g.timer == nil:
		g.timer = time.AfterFunc(wait, g.start)
	default:
		g.timer.Reset(wait)
	}
	g.due = now.Add(wait)
	return true
}

// start runs a round on the timer's goroutine.
func (g *linger) start() { (&appends{linger: g}).submit(true) }

// union appends the readers that are not yet in set. A linear search is enough, because set holds at most two
// replication streams per broker.
func union(set []Reader, readers ...Reader) []Reader {
	for _, r := range readers {
		if !slices.Contains(set, r) {
			set = append(set, r)
		}
	}
	return set
}
