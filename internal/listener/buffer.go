package listener

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/memory"
)

const (
	// maxInFlight bounds the slots of a connection: requests in progress, and complete responses that the
	// client has not read.
	maxInFlight = 16
	// fullWeight is the weight of an ordinary slot. A slot from DeferSmall may weigh less.
	fullWeight = 256
	// maxRun is how many bytes of responses may accumulate before they are written, even if the buffer has more
	// requests.
	maxRun = 64 << 10
	// maxKeptRest is the longest partial frame that is moved out of a pooled buffer while memory is short and
	// the connection waits for the rest.
	maxKeptRest = 32 << 10
	// grantedClass is the size class (2 MiB) up to which a frame gets a buffer of its declared size while
	// memory is short. With the whole buffer, the frame never waits for more memory while it holds some.
	grantedClass = 3
	// frameGrace and frameRate determine how long a frame may take to arrive.
	frameGrace = 30 * time.Second
	frameRate  = 64 << 10 // bytes per second
	// holdTime is how long a steadily moving frame or response may hold memory that others wait for. It equals
	// the clients' default request timeout.
	holdTime = 30 // seconds
	// smallReadsLimit is the number of consecutive small reads after which a connection uses smaller buffers
	// again.
	smallReadsLimit = 16
)

// room implements receiver.
func (c *Client) room() []byte {
	b := c.frameSpace()
	if c.exactReads > 0 && len(b) > 0 {
		b = b[:min(len(b), max(c.frameSize()-(c.writePos-c.readPos), 1))]
	}
	return b
}

// frameSpace returns free space for at least one byte, or nil if memory is short. While memory is short, at
// most maxKeptRest bytes of a frame are read until the connection has a buffer that it may keep until the frame
// is complete. So few bytes can be moved out of the pooled buffer whenever the client pauses.
func (c *Client) frameSpace() []byte {
	if c.buf == nil {
		kind := memoryClassOf(c.sizeClass)
		b := c.listener.pool.get(c.sizeClass, 0, kind)
		if b == nil && c.sizeClass > 0 {
			kind = memory.First
			b = c.listener.pool.get(0, 0, kind)
		}
		if b == nil {
			return nil
		}
		c.setBuffer(b, kind, 0)
		return c.freeSpace()
	}
	if !c.pooled {
		least := sizeClass(c.writePos - c.readPos) // the buffered bytes may exceed maxKeptRest if the connection was muted
		if k := max(c.sizeClass, least); !c.usePooled(k) && k > least {
			c.usePooled(least)
		}
	}
	if c.readPos == c.writePos {
		c.readPos, c.writePos = 0, 0
	}
	need := c.frameSize()
	if len(c.buf)-c.readPos >= need && c.writePos < len(c.buf) {
		return c.freeSpace()
	}
	if need <= len(c.buf) {
		c.compact()
		return c.freeSpace()
	}
	return c.grow(need)
}

// usePooled replaces the connection's private buffer with a pooled one of size class k, if one is available.
func (c *Client) usePooled(k int) bool {
	b := c.listener.pool.get(k, len(c.buf), memoryClassOf(k))
	if b != nil {
		c.replace(b, memoryClassOf(k))
	}
	return b != nil
}

// memoryClassOf returns the memory class under which a buffer of size class k is charged.
func memoryClassOf(k int) memory.Class {
	if k == 0 {
		return memory.First
	}
	return memory.Large
}

// freeSpace returns the free part of the buffer, or as much of it as may be filled while memory is short.
func (c *Client) freeSpace() []byte {
	if !c.pooled || len(c.buf) > readBuffer || !c.listener.account.Pressed() {
		return c.buf[c.writePos:]
	}
	if c.writePos-c.readPos < maxKeptRest {
		return c.buf[c.writePos:min(len(c.buf), c.readPos+maxKeptRest)]
	}
	// A connection that has read more than maxKeptRest keeps reading. It could not free its buffer while it
	// waits, so connections that waited at this point could deadlock.
	if c.writePos-c.readPos <= maxKeptRest && !c.listener.account.Spacious() {
		return nil
	}
	return c.buf[c.writePos:]
}

// compact moves the unserved bytes to the start of the buffer.
func (c *Client) compact() {
	c.writePos = copy(c.buf, c.buf[c.readPos:c.writePos])
	c.readPos = 0
}

// frameSize returns the length of the current frame, including its size prefix. Until the prefix has arrived,
// it returns the length of the prefix.
func (c *Client) frameSize() int {
	if c.writePos-c.readPos < sizeBytes {
		return sizeBytes
	}
	return sizeBytes + int(binary.BigEndian.Uint32(c.buf[c.readPos:]))
}

// grow moves a frame that does not fit to a larger buffer. Normally it doubles the buffer once that is full.
// While memory is short, it moves to a buffer of the frame's size, up to grantedClass, once maxKeptRest bytes
// have arrived. A client therefore holds at most twice what it has sent, or a buffer of grantedClass. If its
// last frames were large, it starts with a large buffer (Client.sizeClass).
func (c *Client) grow(need int) []byte {
	if c.readPos > 0 {
		c.compact()
	}
	short := c.mustWaitForBuffer()
	if c.writePos < len(c.buf) && !short {
		return c.freeSpace()
	}
	k := c.largerClass()
	if short {
		k = max(k, min(sizeClass(need), grantedClass))
	}
	b := c.listener.pool.get(k, len(c.buf), memory.Large)
	if b == nil {
		return nil
	}
	c.replace(b, memory.Large)
	return c.buf[c.writePos:]
}

// mustWaitForBuffer reports whether memory is short and the current frame needs a buffer that holds all of it.
func (c *Client) mustWaitForBuffer() bool {
	return c.pooled && len(c.buf) == readBuffer && c.writePos-c.readPos >= maxKeptRest && c.listener.account.Pressed()
}

// largerClass returns the size class of the buffer that replaces this one when it is full.
func (c *Client) largerClass() int {
	if !c.pooled {
		return sizeClass(c.writePos - c.readPos + 1) // may exceed maxKeptRest if the connection was muted
	}
	return sizeClass(len(c.buf)) + 1
}

// setBuffer makes the pooled buffer b, which holds n bytes and is charged as kind, the connection's buffer.
func (c *Client) setBuffer(b []byte, kind memory.Class, n int) {
	c.buf, c.pooled, c.memoryClass, c.readPos, c.writePos = b, true, kind, 0, n
}

// replace moves the unserved bytes to the pooled buffer b, which is charged as kind.
func (c *Client) replace(b []byte, kind memory.Class) {
	n := copy(b, c.buf[c.readPos:c.writePos])
	c.returnMemory()
	c.setBuffer(b, kind, n)
}

// returnMemory releases buf to the pool, or its memory to the account.
func (c *Client) returnMemory() {
	if c.pooled {
		c.listener.pool.put(c.buf, c.memoryClass)
	} else {
		c.listener.account.Give(int64(len(c.buf)))
	}
}

// idle implements receiver.
func (c *Client) idle() bool {
	if c.readPos == c.writePos {
		c.freeBuffer()
		return true
	}
	if c.pooled && c.writePos-c.readPos <= maxKeptRest && c.listener.account.Pressed() {
		c.shrink()
	}
	return !c.pooled
}

// shrink moves the unserved bytes to a small private buffer, and releases the pooled one.
func (c *Client) shrink() {
	n := c.writePos - c.readPos
	rest := make([]byte, max(n+n/4, 64))
	copy(rest, c.buf[c.readPos:c.writePos])
	c.listener.account.Force(int64(len(rest)))
	c.listener.pool.put(c.buf, c.memoryClass)
	c.buf, c.pooled, c.readPos, c.writePos = rest, false, 0, n
	c.frameMemory.Store(0)
}

// freeBuffer releases the buffer if it is empty, and shrinks it if little is left in it.
func (c *Client) freeBuffer() {
	switch {
	case c.buf == nil:
	case c.readPos == c.writePos:
		c.returnMemory()
		c.buf, c.pooled, c.readPos, c.writePos = nil, false, 0, 0
	case c.pooled && c.writePos-c.readPos <= maxKeptRest:
		c.shrink()
	}
}

// expectRest is called once all complete frames in the buffer are served. If a partial frame is left, it sets
// that frame's deadline.
func (c *Client) expectRest() {
	if c.readPos == c.writePos {
		c.frameDue.Store(0)
		if c.sizeClass > 0 && len(c.buf) > readBuffer {
			c.adaptSizeClass(c.writePos)
		}
		return
	}
	if c.pooled {
		c.frameMemory.Store(int64(len(c.buf)))
	}
	// A client that sends continuously always has a partial frame here, so each frame gets a new deadline.
	if c.frameDue.Load() == 0 || c.frameServed {
		c.frameServed = false
		c.setFrameDue()
	}
}

// setFrameDue restarts the current frame's deadline from this tick.
func (c *Client) setFrameDue() {
	c.frameDue.Store(c.listener.tick.Load() + ticks(frameGrace+time.Duration(c.frameSize())*time.Second/frameRate))
}

// adaptSizeClass lowers sizeClass when smallReadsLimit reads in a row have needed less.
func (c *Client) adaptSizeClass(used int) {
	if sizeClass(used) >= c.sizeClass {
		c.smallReads = 0
		return
	}
	c.smallReads++
	if c.smallReads >= smallReadsLimit {
		c.sizeClass--
		c.smallReads = 0
	}
}

// waitForMemory waits for a read buffer after Client.room has failed to get one.
func (c *Client) waitForMemory() error {
	ctx, done := c.UntilStopped()
	defer done()
	k, kind := 0, memory.First
	if c.buf != nil && c.writePos-c.readPos >= maxKeptRest {
		k, kind = max(min(sizeClass(c.frameSize()), grantedClass), sizeClass(c.writePos-c.readPos)), memory.Large
		if c.pooled && !c.mustWaitForBuffer() {
			k = c.largerClass()
		}
	}
	if c.pooled && c.writePos-c.readPos <= maxKeptRest {
		c.shrink() // hold as little memory as possible while waiting for more
	}
	c.waiting.Store(forMemory)
	b, err := c.listener.pool.wait(ctx, k, len(c.buf), kind)
	c.endWait()
	if err != nil {
		return err
	}
	if c.buf == nil {
		c.setBuffer(b, kind, 0)
		return nil
	}
	c.replace(b, kind)
	return nil
}

// UntilStopped returns a context for one wait of the reader, including a wait in a function that Session.Serve
// has returned. The context ends when the server closes or drains the connection. Call done before the next
// wait.
func (c *Client) UntilStopped() (_ context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	c.mu.Lock()
	c.cancelWait = cancel
	if c.draining || c.closeErr != nil {
		cancel(errDraining)
	}
	c.mu.Unlock()
	return ctx, func() {
		c.mu.Lock()
		c.cancelWait = nil
		c.mu.Unlock()
		cancel(nil)
	}
}

// dropBuffer releases the buffer and discards its contents.
func (c *Client) dropBuffer() {
	c.readPos = c.writePos
	c.freeBuffer()
}
