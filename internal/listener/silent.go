package listener

import (
	"cmp"
	"errors"
	"slices"
	"time"
)

// errSilent ends a silent connection to make room for others.
var errSilent = errors.New("listener: the connection sent no request or did not authenticate, and other clients needed its slot")

const (
	// silentGrace is how long a connection may wait before its first request, even if others need its place.
	silentGrace = 10 * time.Second
	// silentBytes is about how much memory a silent connection takes. All silent connections may take a quarter of the account.
	silentBytes = 16 << 10
)

// sweepSilent closes silent connections, oldest first: those beyond their share of the memory, or all of them
// if another connection is waiting for the connection limit or a descriptor.
//
// Otherwise, as in Kafka, a connection without a request may stay as long as any other, because client pools
// open connections in advance. But such connections cost a client nothing, so they must not keep others out.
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

// silent reports whether the connection has sent no request within silentGrace, not counting the TLS handshake.
// On a SASL port, it reports whether the client has failed to authenticate in that time, because an
// unauthenticated client can keep sending other requests. A client that is waiting for this node is not silent
// there.
func (c *Client) silent(now int64) bool {
	since, known := max(c.lastRead.Load(), c.opened.Load()), c.served.Load()
	if c.endpoint.SASL {
		since, known = c.opened.Load(), c.authenticated.Load() || c.waiting.Load() != forNothing
	}
	return !known && c.handshake.Load() == nil && now-since > ticks(silentGrace)
}
