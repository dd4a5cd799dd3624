package raftrpc

import (
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// contacts records when each node was last heard from in the current term. A leader tracks its followers, and a
// follower its leader.
type contacts struct {
	interval time.Duration // the usual maximum time between two messages
	away     time.Duration // a longer silence means that the node was down rather than late
	late     clock.Lateness

	mu   sync.Mutex
	last map[int32]contact
}

type contact struct {
	in leaderTerm
	at time.Time
}

// note records a message from a node, and how late it was.
func (c *contacts) note(node int32, in leaderTerm, now time.Time) {
	c.mu.Lock()
	before := c.last[node]
	c.last[node] = contact{in, now}
	c.mu.Unlock()
	if silence := now.Sub(before.at); before.in == in && silence < c.away {
		c.late.Note(silence-c.interval, now)
	}
}

// hearResponse records a follower's response. A response with a later term erases the contact instead. Raft must
// learn of that term, so no more responses may be synthesized for that follower.
func (c *contacts) hearResponse(node int32, in leaderTerm, term uint64, now time.Time) {
	if term <= in.term {
		c.note(node, in, now)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.last, node)
}

// silence returns the time since a node was last heard from under a leader and term. It returns false if it
// never was.
func (c *contacts) silence(node int32, in leaderTerm, now time.Time) (time.Duration, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.last[node]
	return now.Sub(last.at), last.in == in && !last.at.IsZero()
}
