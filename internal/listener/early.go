package listener

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// earlyWait is how long a connection waits for a server that is not ready yet. Most startups are shorter.
	// After that, the client should try other brokers, as it does with Kafka, which rejects connections until
	// it is ready.
	earlyWait = 3 * time.Second
	// maxEarly bounds the waiting connections. Any further one is closed immediately.
	maxEarly = 1000
)

// Early is a net.Listener whose connections may arrive long before the first call of Accept. The port is bound
// first, and startup may take minutes, or never finish while the cluster has no quorum. Until then, connections
// are accepted but not read. Accept returns those that have waited for less than earlyWait; the others are
// closed.
type Early struct {
	net.Listener
	next    chan accepted
	serving atomic.Bool   // Accept has been called
	ended   chan struct{} // closed once the net.Listener is closed
	waiting atomic.Int32
}

type accepted struct {
	conn net.Conn
	err  error
}

// NewEarly returns an Early on a net.Listener. Run accepts its connections.
func NewEarly(ln net.Listener) *Early {
	return &Early{Listener: ln, next: make(chan accepted), ended: make(chan struct{})}
}

// Run accepts connections until ctx ends, and then closes the net.Listener. Until the first Accept, a goroutine
// holds each connection. They have all exited when Run returns.
func (e *Early) Run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { e.Listener.Close() })
	defer stop()
	var holding sync.WaitGroup
	for {
		conn, err := e.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			close(e.ended)
			holding.Wait()
			<-ctx.Done() // the server that calls Accept has closed the net.Listener, and stops before this Run
			return nil
		}
		switch a := (accepted{conn, err}); {
		case err != nil: // with a timeout, because Accept may not be called yet
			e.give(ctx, a, time.After(time.Second))
		case e.serving.Load():
			e.give(ctx, a, nil)
		case e.waiting.Add(1) > maxEarly:
			e.waiting.Add(-1)
			conn.Close()
		default:
			holding.Go(func() {
				defer e.waiting.Add(-1)
				t := time.NewTimer(earlyWait)
				defer t.Stop()
				e.give(ctx, a, t.C)
			})
		}
	}
}

// give passes a connection, or an error, to Accept. It closes the connection if the timer up fires before the
// first Accept.
func (e *Early) give(ctx context.Context, a accepted, up <-chan time.Time) {
	select {
	case e.next <- a:
		return
	case <-up:
		if a.conn != nil && e.serving.Load() { // Accept has been called: the connection only waits for its turn
			e.give(ctx, a, nil)
			return
		}
	case <-e.ended:
	case <-ctx.Done():
	}
	if a.conn != nil {
		a.conn.Close()
	}
}

// Accept implements net.Listener.
func (e *Early) Accept() (net.Conn, error) {
	e.serving.Store(true)
	select {
	case a := <-e.next:
		return a.conn, a.err
	case <-e.ended:
		return nil, fmt.Errorf("accept on %s: %w", e.Addr(), net.ErrClosed)
	}
}
