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
	// handshakeTime is how long a TLS handshake may take, whatever the client sends meanwhile. What it waits for other handshakes does not count.
	handshakeTime = 10 * time.Second
	// handshakeBytes is about how much memory a handshake takes. A client that sends more of its own than handshakeFree takes it from the account.
	handshakeBytes = 16 << 10
	handshakeFree  = 16 << 10
	// handshakePatience is how long a handshake may have waited for its client, in all, before it may be ended for others. After the restart of a node thousands of
	// clients connect at once, and those of one machine wait for its processors.
	handshakePatience = 3 * time.Second
)

var (
	errHandshakeMemory = errors.New("listener: not enough memory for the data that the client sent during the TLS handshake")
	errStalled         = errors.New("listener: the TLS handshake stalled while too many others were stalled")
)

// handshake is the TLS handshake of a client while it is under way. The client's reader has a turn while it computes, and none while it waits for the client: so no
// number of handshakes keeps all processors from the clients that are there.
type handshake struct {
	c     *Client
	host  string
	until time.Time // when it must be over
	turn  bool      // the reader has one
	read  int64     // bytes
	taken int64     // of the account

	waited atomic.Int64 // how long the reader has waited for the client, but for the wait that is under way, in nanoseconds
	since  atomic.Int64 // when that began, in nanoseconds after the listener; 0: none is
}

func (c *Client) newHandshake() *handshake {
	return &handshake{c: c, host: hostOf(c.conn.RemoteAddr()), until: time.Now().Add(handshakeTime)}
}

// pause is called before the reader waits for the client.
func (h *handshake) pause() {
	if h.turn {
		h.c.l.handshaking.Give()
		h.turn = false
	}
	h.since.CompareAndSwap(0, max(int64(time.Since(h.c.l.began)), 1))
}

// resume is called when n bytes have arrived. It waits for a turn to look at them.
func (h *handshake) resume(n int) error {
	l := h.c.l
	h.waited.Add(int64(time.Since(l.began)) - h.since.Swap(0))
	h.read += int64(n)
	if more := h.read - handshakeFree - h.taken; more > 0 {
		if !l.account.TryTake(more, 0, memory.Large) {
			return errHandshakeMemory
		}
		h.taken += more
	}
	ctx, done := h.c.UntilStopped()
	defer done()
	waited, err := l.handshaking.Take(ctx, h.host)
	if err != nil {
		return err
	}
	h.turn = true
	if waited < time.Millisecond {
		return nil
	}
	if gone, _ := h.c.conn.HungUp(); gone {
		return io.EOF
	}
	h.until = h.until.Add(waited)
	if err := h.c.handshakeBy(h.until); err != nil {
		return err
	}
	if h.c.stopping() { // drain wakes a reader by a deadline, which was taken back
		return errDraining
	}
	return nil
}

// end gives back what the handshake has.
func (h *handshake) end() {
	if h.turn {
		h.c.l.handshaking.Give()
	}
	h.c.l.account.Give(h.taken)
}

// stalled reports whether the handshake has waited for its client for longer than handshakePatience.
func (h *handshake) stalled(now time.Duration) bool {
	waited := time.Duration(h.waited.Load())
	if since := h.since.Load(); since != 0 {
		waited += now - time.Duration(since)
	}
	return waited > handshakePatience
}

// sweepHandshakes ends handshakes that have waited long for their clients if these are so many that they take as much memory as the account has, beside it: first
// those of the address that has most, and of these the oldest. Handshakes that get on are never too many.
func (l *Listener) sweepHandshakes(all []*Client) {
	now := time.Since(l.began)
	var stalled []*Client
	for _, c := range all {
		if h := c.greeting.Load(); h != nil && h.stalled(now) {
			stalled = append(stalled, c)
		}
	}
	keep := int(l.account.Limit() / handshakeBytes)
	if len(stalled) <= keep {
		return
	}
	slices.SortFunc(stalled, func(a, b *Client) int { return cmp.Compare(b.id, a.id) })
	place, of := make(map[*Client]int, len(stalled)), map[string]int{} // each among those of its address, the youngest first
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

// greeted is the connection below TLS. While there is a handshake, it tells that of its waits.
type greeted struct {
	net.Conn
	h *handshake
}

// Read implements net.Conn.
func (g *greeted) Read(p []byte) (int, error) {
	if g.h == nil {
		return g.Conn.Read(p)
	}
	g.h.pause()
	n, err := g.Conn.Read(p)
	if err != nil {
		return n, err
	}
	return n, g.h.resume(n)
}

// Write implements net.Conn.
func (g *greeted) Write(p []byte) (int, error) {
	if g.h != nil {
		g.h.pause()
	}
	return g.Conn.Write(p)
}
