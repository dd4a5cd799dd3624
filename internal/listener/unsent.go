package listener

import "time"

// This file bounds the response bytes that the kernel has buffered but not sent. They use memory of the machine
// or container that the account does not see. Without a bound, the kernel buffers up to 4 MB per connection,
// even if the client does not read.
//
// A small bound costs the client nothing, but costs the server a quarter of its CPU time while a client reads
// fast: the writer wakes up each time the small buffer drains. Fast readers therefore get a larger bound, as
// long as their total stays within half the account.
const (
	// unsent is how many unsent bytes the kernel may buffer. It excludes the bytes in flight to the client,
	// which grow with the round-trip time.
	unsent = 256 << 10
	// fastUnsent replaces unsent for a client that reads fast.
	fastUnsent = 2 << 20
	// fastRate is how many bytes per second a client must read to count as fast.
	fastRate = 16 << 20
)

// noteSpeed is called after a blocking write of n bytes. If the client read them fast, it gets the larger
// bound.
func (c *Client) noteSpeed(n int64, took time.Duration) {
	if n < unsent || c.fast.Load() || took > time.Duration(n)*time.Second/fastRate || !c.listener.addFastReader() {
		return
	}
	c.conn.AllowUnsent(fastUnsent)
	c.fast.Store(true)
}

// addFastReader counts one more client that reads fast, and returns false if there are too many.
func (l *Listener) addFastReader() bool {
	if l.fastReaders.Add(1) <= max(1, l.account.Limit()/2/(fastUnsent-unsent)) {
		return true
	}
	l.fastReaders.Add(-1)
	return false
}

// checkSpeed is called once per tick. A fast reader that has read little since the last tick returns to the
// normal bound. It still counts as fast until the kernel's buffer has drained to that bound.
func (c *Client) checkSpeed() {
	taken := c.conn.Taken()
	before := c.speedTaken
	c.speedTaken = taken
	if !c.fast.Load() {
		return
	}
	if taken-before >= fastUnsent {
		c.conn.AllowUnsent(fastUnsent) // it may have been slow for a while
		return
	}
	c.conn.AllowUnsent(unsent)
	if c.conn.Unsent() <= unsent {
		c.dropFastReader()
	}
}

// dropFastReader stops counting the client as a fast reader.
func (c *Client) dropFastReader() {
	if c.fast.Swap(false) {
		c.listener.fastReaders.Add(-1)
	}
}
