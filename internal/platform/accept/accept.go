// Package accept keeps a port in service when accepting connections fails temporarily, for lack of memory or file
// descriptors. The servers of net/http and gRPC treat most of these errors as fatal.
//
// A listener returned by Retry has no goroutine, and its only state is whether it is closed.
package accept

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"
)

// The pauses between tries: the first, which doubles, and the longest.
const (
	firstPause   = 5 * time.Millisecond
	longestPause = time.Second
)

// Retry returns a listener whose Accept logs errors and tries again. It fails only when l is closed, with net.ErrClosed.
func Retry(l net.Listener, log *slog.Logger) net.Listener {
	return &retrying{Listener: l, log: log, closed: make(chan struct{})}
}

type retrying struct {
	net.Listener
	log    *slog.Logger
	once   sync.Once
	closed chan struct{} // closed by Close
}

// Accept implements net.Listener.
func (r *retrying) Accept() (net.Conn, error) {
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		c, err := r.Listener.Accept()
		if err == nil || errors.Is(err, net.ErrClosed) {
			return c, err
		}
		r.log.Warn("cannot accept connection; retrying", "address", r.Addr().String(), "error", err, "retry_in", pause)
		select {
		case <-time.After(pause):
		case <-r.closed:
			return nil, fmt.Errorf("accept on %s: %w", r.Addr(), net.ErrClosed)
		}
	}
}

// Close implements net.Listener.
func (r *retrying) Close() error {
	r.once.Do(func() { close(r.closed) })
	return r.Listener.Close()
}
