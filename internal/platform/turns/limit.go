package turns

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Limit bounds what each address has of something at a time. The zero value takes nothing.
type Limit struct {
	Most int
	// Rejected, unless it is nil, receives the address of a connection that Listen closes, at most once a minute.
	Rejected func(from string)

	mu   sync.Mutex
	held map[string]int // by address; none is 0
}

// Enter reports whether the address may have one more, which it gives back with Leave. from is an address without a port.
func (l *Limit) Enter(from string) bool {
	from = network(from)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held[from] >= l.Most {
		return false
	}
	if l.held == nil {
		l.held = map[string]int{}
	}
	l.held[from]++
	return true
}

// Leave gives back one that Enter has granted.
func (l *Limit) Leave(from string) {
	from = network(from)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held[from]--
	if l.held[from] == 0 {
		delete(l.held, from)
	}
}

// Listen returns a listener that closes the connections which an address has beyond the limit.
func (l *Limit) Listen(under net.Listener) net.Listener { return &limited{Listener: under, limit: l} }

type limited struct {
	net.Listener
	limit    *Limit
	reported atomic.Pointer[time.Time]
}

// reportInterval keeps a client that reconnects in a loop from flooding the log.
const reportInterval = time.Minute

func (l *limited) report(from string) {
	last := l.reported.Load()
	isDue := last == nil || time.Since(*last) >= reportInterval
	if l.limit.Rejected != nil && isDue && l.reported.CompareAndSwap(last, new(time.Now())) {
		l.limit.Rejected(from)
	}
}

// Accept implements net.Listener.
func (l *limited) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		from, _, _ := net.SplitHostPort(c.RemoteAddr().String())
		if l.limit.Enter(from) {
			return &counted{Conn: c, leave: sync.OnceFunc(func() { l.limit.Leave(from) })}, nil
		}
		l.report(from)
		_ = c.Close()
	}
}

type counted struct {
	net.Conn
	leave func()
}

// NetConn returns the underlying connection.
func (c *counted) NetConn() net.Conn { return c.Conn }

// Close implements net.Conn.
func (c *counted) Close() error {
	c.leave()
	return c.Conn.Close()
}
