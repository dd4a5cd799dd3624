package rpc

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// dialTimeout bounds one attempt to connect to a node. Most of it is for name resolution: if the first name
	// server is down, the resolver tries the next one after 5 s.
	dialTimeout = 30 * time.Second
	// connectTimeout bounds the connect after the name is resolved. It is short, so that a peer that has
	// returned is reached quickly.
	connectTimeout = 300 * time.Millisecond
	// responseTimeout is how long a new connection waits for the peer's first byte.
	responseTimeout = time.Second
	// fallbackDelay is how long an address is tried before the next one is tried concurrently, as in
	// net.Dialer.
	fallbackDelay = 100 * time.Millisecond
)

// dial is the dialer of the link's gRPC client.
func (l *link) dial(ctx context.Context, _ string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l.mu.Lock()
	l.abortDial = cancel
	if l.unconfirmed {
		l.routes.fail(l.dialled)
		l.unconfirmed = false
	}
	l.mu.Unlock()
	c, by, err := l.dialRoute(ctx)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dialled, l.unconfirmed = by, true
	return c, nil
}

// dialRoute connects to the node, and resolves its names again. The caller reports to l.routes whether the node
// has responded.
func (l *link) dialRoute(ctx context.Context) (net.Conn, attempt, error) {
	names, err := l.peers.opts.Book.Addresses(l.key.id)
	if err != nil {
		return nil, attempt{}, err
	}
	ended := func(at net.Addr) { l.peers.connectionEnded(l.key.id, at) }
	if l.key.bulk {
		ended = nil // bulk connections also close in normal operation
	}
	c, by, err := connect(ctx, l.routes.order(names), func(ctx context.Context, w route) (net.Conn, error) {
		return l.peers.open(ctx, w.address, ended, l.proves)
	})
	if err != nil {
		l.routes.retryFailed()
		return nil, attempt{}, err
	}
	return c, attempt{by, c.RemoteAddr().String(), names[0]}, nil
}

// moved aborts the running dial, so that the link tries the node's new address immediately. Failing to resolve
// the old names could take a long time.
func (l *link) moved() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.abortDial != nil {
		l.abortDial()
	}
}

// remote returns the IP address and port to which the gRPC client is connected.
func (l *link) remote() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dialled.remote
}

// confirmRoute records that the node has responded on the connection of the gRPC client.
func (l *link) confirmRoute() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unconfirmed {
		l.routes.confirm(l.dialled)
		l.unconfirmed = false
	}
}

// proves returns an error unless a certificate authenticates the link's node.
func (l *link) proves(c *x509.Certificate) error {
	if rejected := l.peers.opts.Book.proves(l.peers.opts.Security, c, l.key.id, false); rejected != nil {
		return rejected
	}
	return nil
}

// connect returns the first successful connection to one of the targets. It tries them in order, and starts
// each attempt fallbackDelay after the previous one, or as soon as that fails. The remaining dials are canceled
// when connect returns, and their goroutines then exit.
func connect[T any](ctx context.Context, targets []T, dial func(context.Context, T) (net.Conn, error)) (net.Conn, T, error) {
	type result struct {
		conn net.Conn
		to   T
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan result)
	next, running := 0, 0
	start := func() {
		if next == len(targets) {
			return
		}
		to := targets[next]
		next++
		running++
		go func() {
			c, err := dial(ctx, to)
			results <- result{c, to, err}
		}()
	}
	defer func() {
		cancel()
		go func() {
			for range running {
				if r := <-results; r.err == nil {
					_ = r.conn.Close()
				}
			}
		}()
	}()
	late := time.NewTicker(fallbackDelay)
	defer late.Stop()
	var errs []error
	start()
	for running > 0 {
		select {
		case r := <-results:
			running--
			if r.err == nil {
				return r.conn, r.to, nil
			}
			errs = append(errs, r.err)
			start()
		case <-late.C:
			start()
		}
	}
	var none T
	return nil, none, errors.Join(errs...)
}

// peerConn is a connection that is closed unless the peer sends something within responseTimeout, because the
// kernel accepts connections even for a hung process. Only one goroutine reads at a time.
type peerConn struct {
	net.Conn
	late      *time.Timer
	responded atomic.Bool // the peer has sent something

	plaintext bool // this end does not use TLS

	ended func() // called once when the peer closes or resets the connection; may be nil
	once  sync.Once
}

func newPeerConn(c net.Conn, ended func()) *peerConn {
	return &peerConn{Conn: c, late: time.AfterFunc(responseTimeout, func() { _ = c.Close() }), ended: ended}
}

// errNeedsTLS is the error of a node without TLS that connects to a node which requires it.
var errNeedsTLS = errors.New("that node accepts only TLS; add RAFT:SSL to this node's listener.security.protocol.map and give it a certificate")

// Read implements net.Conn.
func (c *peerConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && !c.responded.Load() {
		c.responded.Store(true)
		c.late.Stop()
		if p[0] == tlsAlert && c.plaintext {
			return 0, errNeedsTLS
		}
	}
	c.note(err)
	return n, err
}

// Write implements net.Conn.
func (c *peerConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.note(err)
	return n, err
}

// note calls ended if err means that the peer closed or reset the connection. It ignores a connection that was
// closed before its first byte, which is what a proxy does on every dial while its node is down.
func (c *peerConn) note(err error) {
	var late net.Error
	if err == nil || c.ended == nil || !c.responded.Load() || errors.Is(err, net.ErrClosed) || errors.As(err, &late) && late.Timeout() {
		return
	}
	c.once.Do(c.ended)
}

// Close implements net.Conn.
func (c *peerConn) Close() error {
	c.late.Stop()
	return c.Conn.Close()
}
