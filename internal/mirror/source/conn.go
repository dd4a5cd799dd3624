package source

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

var (
	errClosedEarly = closedEarly{}
	errTLSRequired = errors.New("the listener requires TLS")
)

type closedEarly struct{}

func (closedEarly) Error() string { return "the connection closed before the first response" }

// Temporary has the library repeat the request also if no other broker can serve it.
func (closedEarly) Temporary() bool { return true }

// tlsAlert is the first byte of a TLS alert record.
const tlsAlert = 21

// plaintextConn reports a TLS alert in place of the first response as a failed dial. The library would read the alert as
// the size of a response, which is below maxResponse, and allocate 336 MiB for each attempt.
type plaintextConn struct {
	net.Conn
	responded atomic.Bool
}

// Read implements net.Conn.
func (c *plaintextConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	first := n > 0 && !c.responded.Swap(true)
	if first && p[0] == tlsAlert {
		return 0, &net.OpError{Op: "dial", Net: "tcp", Addr: c.RemoteAddr(), Err: errTLSRequired}
	}
	return n, err
}

// proxiedConn reports a connection that closes before its first byte as a failed dial. A TCP proxy does that for a broker
// that is down, and the library tries the next broker after a failed dial, but not after an early EOF.
type proxiedConn struct {
	net.Conn
	responded atomic.Bool
}

// Read implements net.Conn.
func (c *proxiedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.responded.Store(true)
	}
	if errors.Is(err, io.EOF) && !c.responded.Load() {
		err = &net.OpError{Op: "dial", Net: "tcp", Addr: c.RemoteAddr(), Err: errClosedEarly}
	}
	return n, err
}

// patientConn renews its read deadline whenever data arrives. The library allows about ten seconds for a whole
// response. That detects a dead broker soon, but a large batch would never cross a slow link.
type patientConn struct {
	net.Conn

	mu      sync.Mutex
	timeout time.Duration // positive if the read deadline is to be renewed
}

// Read implements net.Conn.
func (c *patientConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if n > 0 && c.timeout > 0 {
		_ = c.Conn.SetReadDeadline(time.Now().Add(c.timeout)) // if it fails, so does the next read
	}
	return n, err
}

// SetReadDeadline implements net.Conn.
func (c *patientConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timeout = time.Until(t)
	return c.Conn.SetReadDeadline(t)
}

// SetDeadline implements net.Conn. Its deadline is not renewed.
func (c *patientConn) SetDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timeout = 0
	return c.Conn.SetDeadline(t)
}
