package listener

import (
	"errors"
	"time"
)

// errMuted ends a muted connection that holds memory for which other requests wait.
var errMuted = errors.New("listener: a throttled client kept sending, and other clients were waiting for the memory that it held")

// exactReads is the number of reads after a mute that stop at the end of the current request. Bytes that were
// read ahead would hold memory during the next mute, whereas unread ones wait at the client.
const exactReads = 64

// Mute stops reading and serving the connection for d, unless it is already muted for longer. Requests in
// progress still get their responses. Mute may be called from any goroutine and never blocks.
//
// The reader waits without a pooled buffer. If the client ignores the throttle time and sends more, the bytes
// stay in the kernel's buffers, and then at the client. The idle timeout still applies to a muted connection.
func (c *Client) Mute(d time.Duration) {
	until := int64(time.Since(c.listener.began) + d)
	for old := c.mutedUntil.Load(); old < until && !c.mutedUntil.CompareAndSwap(old, until); {
		old = c.mutedUntil.Load()
	}
}

// waitMuted waits while the connection is muted.
func (c *Client) waitMuted() error {
	for {
		until := c.mutedUntil.Load()
		if until == 0 {
			return nil
		}
		if left := time.Duration(until) - time.Since(c.listener.began); left > 0 {
			if err := c.sleep(left); err != nil {
				return err
			}
		}
		if c.mutedUntil.CompareAndSwap(until, 0) {
			return nil
		}
	}
}

// sleep waits for d, or until the connection ends or is drained.
func (c *Client) sleep(d time.Duration) error {
	c.exactReads = exactReads
	if c.pooled && c.writePos > c.readPos {
		c.shrink()
	}
	c.freeBuffer()
	c.frameDue.Store(0) // the current frame is not late, because the server is not reading it
	c.frameMemory.Store(int64(len(c.buf)))
	ctx, done := c.UntilStopped()
	defer done()
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.endedLocked()
	}
	c.frameMemory.Store(0)
	c.lastRead.Store(c.listener.tick.Load())
	c.expectRest()
	return nil
}
