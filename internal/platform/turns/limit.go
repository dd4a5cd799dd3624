package turns

import (
	"net"
	"sync"
)

// Limit bounds what each address has of something at a time. The zero value takes nothing.
type Limit struct {
	Most int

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
func (l *Limit) Listen(under net.Listener) net.Listener { return &limited{under, l} }

type limited struct {
	net.Listener
	limit *Limit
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
