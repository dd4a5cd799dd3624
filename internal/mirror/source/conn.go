package source

import (
	"net"
	"sync"
	"time"
)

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
