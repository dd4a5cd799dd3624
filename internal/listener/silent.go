package listener

import (
	"cmp"
	"errors"
	"slices"
	"time"
)

// errSilent ends a connection whose place others need.
var errSilent = errors.New("listener: the connection sent no request or did not authenticate, and other clients needed its slot")

const (
	// silentGrace is how long a connection may be silent before its first request even if others need its place.
	silentGrace = 10 * time.Second
	// silentBytes is about how much memory a silent connection takes. All silent connections may take a quarter of the account.
	silentBytes = 16 << 10
)

// sweepSilent closes connections that have sent no request for longer than silentGrace, the oldest first: those beyond a
// number, or all if another connection waits for a place or a descriptor.
//
// Otherwise a connection without a request may stay as long as any other, as with Kafka, because clients' pools open
// connections ahead. But it costs a client nothing to open one, so these must not keep others out.
func (l *Listener) sweepSilent(silent []*Client) {
	keep := int(l.account.Limit() / 4 / silentBytes)
	if l.placeNeeded.Swap(false) {
		keep = 0
	}
	if len(silent) <= keep {
		return
	}
	slices.SortFunc(silent, func(a, b *Client) int {
		return cmp.Or(cmp.Compare(a.opened.Load(), b.opened.Load()), cmp.Compare(a.id, b.id))
	})
	for _, c := range silent[:len(silent)-keep] {
		l.warn("closing silent or unauthenticated connections to make room for others", "client", c.remote, "silent", len(silent))
		c.Close(errSilent)
	}
}

// silent reports whether the connection has sent no request for longer than silentGrace, of which a TLS handshake takes nothing. Where clients log in, it
// reports whether the client has not done so in that time, unless it waits for this node: a stranger can send other requests, again and again.
func (c *Client) silent(now int64) bool {
	since, known := max(c.lastRead.Load(), c.opened.Load()), c.served.Load()
	if c.at.SASL {
		since, known = c.opened.Load(), c.loggedIn.Load() || c.waiting.Load() != forNothing
	}
	return !known && c.greeting.Load() == nil && now-since > ticks(silentGrace)
}
