package raftrpc

import (
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// contacts is when the nodes were heard in the present leadership, on the leader its followers, and on a follower its leader.
type contacts struct {
	interval time.Duration // within which a node is usually heard again
	away     time.Duration // after a silence of this length a node was away, and not late
	late     clock.Lateness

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
