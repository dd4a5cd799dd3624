package raftrpc

import (
	"math"
	"sync"
	"time"
)

// A leader and its followers hear each other every few milliseconds. On a busy machine, or over a crowded network, they do so later, and that is no
// failure: what is late now will be late again. So the time after which silence counts as a failure follows the greatest recent lateness.

const (
	// silenceFactor is how many times the greatest recent lateness a silence must last to be a failure.
	silenceFactor = 5
	// maxTimeoutFactor bounds a timeout, as a multiple of the usual one.
	maxTimeoutFactor = 5
	// latenessHalfLife is after how long a lateness counts half.
	latenessHalfLife = 30 * time.Second
)

// Lateness is the greatest recent lateness of messages that should come regularly. Its zero value is none.
type Lateness struct {
	mu   sync.Mutex
	most time.Duration
	at   time.Time
}

// Note notes that a message came late. It does nothing if later ones came not long ago.
func (l *Lateness) Note(late time.Duration, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if late >= l.recent(now) {
		l.most, l.at = late, now
	}
}

// Recent returns the greatest lateness; the older it is, the less of it is left.
func (l *Lateness) Recent(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.recent(now)
}

func (l *Lateness) recent(now time.Time) time.Duration {
	return time.Duration(float64(l.most) * math.Exp2(-float64(now.Sub(l.at))/float64(latenessHalfLife)))
}

// Timeout returns how long a silence may last that is usually a failure after the time usual.
func (l *Lateness) Timeout(usual time.Duration, now time.Time) time.Duration {
	return min(max(usual, silenceFactor*l.Recent(now)), maxTimeoutFactor*usual)
}

// contacts is when the nodes were heard in the present leadership, on the leader its followers, and on a follower its leader.
type contacts struct {
	interval time.Duration // within which a node is usually heard again
	away     time.Duration // after a silence of this length a node was away, and not late
	late     Lateness

	mu   sync.Mutex
	last map[int32]contact
}

type contact struct {
	in leaderTerm
	at time.Time
}

// note notes that a node was heard.
func (c *contacts) note(node int32, in leaderTerm, now time.Time) {
	c.mu.Lock()
	before := c.last[node]
	c.last[node] = contact{in, now}
	c.mu.Unlock()
	if silence := now.Sub(before.at); before.in == in && silence < c.away {
		c.late.Note(silence-c.interval, now)
	}
}

// hearAnswer notes the answer of a follower. In a later term it is none to this leadership: raft has to hear of that term, so nothing more is answered in
// the follower's name.
func (c *contacts) hearAnswer(node int32, in leaderTerm, term uint64, now time.Time) {
	if term <= in.term {
		c.note(node, in, now)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.last, node)
}

// silence returns how long a node has not been heard in a leadership; false if it never was.
func (c *contacts) silence(node int32, in leaderTerm, now time.Time) (time.Duration, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.last[node]
	return now.Sub(last.at), last.in == in && !last.at.IsZero()
}
