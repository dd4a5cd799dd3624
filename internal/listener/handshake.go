package listener

import (
	"cmp"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/memory"
)

const (
	// handshakeTime is the limit for a TLS handshake, whatever the client sends. Time spent waiting for other
	// handshakes does not count.
	handshakeTime = 10 * time.Second
	// handshakeBytes is the approximate memory use of a handshake. Whatever a client sends beyond handshakeFree
	// is charged to the account.
	handshakeBytes = 16 << 10
	handshakeFree  = 16 << 10
	// handshakePatience is the total time that a handshake may wait for its client before it can be closed in
	// favor of others. It is generous because thousands of clients connect together after a restart, and those
	// on one machine compete for its CPUs.
	handshakePatience = 3 * time.Second
)

var (
	errHandshakeMemory = errors.New("listener: not enough memory for the data that the client sent during the TLS handshake")
	errStalled         = errors.New("listener: the TLS handshake stalled while too many others were stalled")
)

// handshake is a client's TLS handshake in progress. The reader holds a turn while it computes, and releases it
// while it waits for the client. That keeps even a flood of handshakes from starving established connections of
// CPU time.
type handshake struct {
	client *Client
	host   string
	until  time.Time // the deadline
	turn   bool      // the reader holds a turn
	read   int64     // bytes received
	taken  int64     // bytes charged to the account

	waited atomic.Int64 // nanoseconds spent waiting for the client, excluding the current wait
	since  atomic.Int64 // start of the current wait, in nanoseconds after Listener.began; 0 if there is none
}

func (c *Client) newHandshake() *handshake {
	return &handshake{client: c, host: hostOf(c.conn.RemoteAddr()), until: time.Now().Add(handshakeTime)}
}

// pause is called before the reader waits for the client.
func (h *handshake) pause() {
	if h.turn {
		h.client.listener.handshaking.Give()
		h.turn = false
	}
	h.since.CompareAndSwap(0, max(int64(time.Since(h.client.listener.began)), 1))
}

// resume is called when n bytes have arrived. It waits for a turn to process them.
func (h *handshake) resume(n int) error {
	l := h.client.listener
	h.waited.Add(int64(time.Since(l.began)) - h.since.Swap(0))
	h.read += int64(n)
	if more := h.read - handshakeFree - h.taken; more > 0 {
		if !l.account.TryTake(more, 0, memory.Large) {
			return errHandshakeMemory
		}
		h.taken += more
	}
	ctx, done := h.client.UntilStopped()
	defer done()
	waited, err := l.handshaking.Take(ctx, h.host)
	if err != nil {
		return err
	}
	h.turn = true
	if waited < time.Millisecond {
		return nil
	}
	if gone, _ := h.client.conn.HungUp(); gone {
		return io.EOF
	}
	h.until = h.until.Add(waited)
	if err := h.client.handshakeBy(h.until); err != nil {
		return err
	}
	if h.client.stopping() { // drain wakes the reader through a deadline, which was just overwritten
		return errDraining
	}
	return nil
}

// end releases the handshake's turn and memory.
func (h *handshake) end() {
	if h.turn {
		h.client.listener.handshaking.Give()
	}
	h.client.listener.account.Give(h.taken)
}

// stalled reports whether the handshake has waited for its client for longer than handshakePatience.
func (h *handshake) stalled(now time.Duration) bool {
	waited := time.Duration(h.waited.Load())
	if since := h.since.Load(); since != 0 {
		waited += now - time.Duration(since)
	}
	return waited > handshakePatience
}

// sweepHandshakes closes stalled handshakes once they use more memory than the size of the account, to which
// they are not charged. It starts with the address that has the most, and with its oldest handshake. Handshakes
// that make progress are never closed.
func (l *Listener) sweepHandshakes(all []*Client) {
	now := time.Since(l.began)
	var stalled []*Client
	for _, c := range all {
		if h := c.handshake.Load(); h != nil && h.stalled(now) {
			stalled = append(stalled, c)
		}
	}
	keep := int(l.account.Limit() / handshakeBytes)
	if len(stalled) <= keep {
		return
	}
	slices.SortFunc(stalled, func(a, b *Client) int { return cmp.Compare(b.id, a.id) })
	place, of := make(map[*Client]int, len(stalled)), map[string]int{} // each client's rank within its address, newest first
	for _, c := range stalled {
		host := hostOf(c.conn.RemoteAddr())
		of[host]++
		place[c] = of[host]
	}
	slices.SortStableFunc(stalled, func(a, b *Client) int { return cmp.Compare(place[a], place[b]) })
	for _, c := range stalled[keep:] {
		l.warn("closing connections with stalled TLS handshakes", "client", c.remote, "stalled", len(stalled))
		c.Close(errStalled)
	}
}

// handshakeConn is the connection below TLS. During the handshake, it reports its waits for the client.
type handshakeConn struct {
	net.Conn
	handshake *handshake
}

// Read implements net.Conn.
func (g *handshakeConn) Read(p []byte) (int, error) {
	if g.handshake == nil {
		return g.Conn.Read(p)
	}
	g.handshake.pause()
	n, err := g.Conn.Read(p)
	if err != nil {
		return n, err
	}
	return n, g.handshake.resume(n)
}

// Write implements net.Conn.
func (g *handshakeConn) Write(p []byte) (int, error) {
	if g.handshake != nil {
		g.handshake.pause()
	}
	return g.Conn.Write(p)
}
