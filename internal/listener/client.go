package listener

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/memory"
)

// Errors that end a connection.
var (
	errHungUp           = errors.New("listener: the client closed the connection without waiting for its responses")
	errIdle             = errors.New("listener: the connection was idle for longer than connections.max.idle.ms")
	errSlow             = errors.New("listener: timed out reading a request")
	errFrameStalled     = errors.New("listener: a partly received request stalled while holding memory that other clients were waiting for")
	errBlocked          = errors.New("listener: a blocked request held memory that other clients were waiting for")
	errShort            = errors.New("listener: a request was waiting for more memory")
	errResponsesStalled = errors.New("listener: unsent responses held memory that other clients needed; " +
		"an earlier response was not ready, or the client was not reading")
	errDraining = errors.New("listener: the server is shutting down")
	errGrace    = errors.New("listener: the server is shutting down and a response took too long")
)

// What a reader waits for.
const (
	forNothing = iota
	forMemory
	forOthers // a response, or a free slot
)

// Client is one connection of a client.
type Client struct {
	listener *Listener
	endpoint *Endpoint
	port     *port
	conn     Conn
	id       uint64
	remote   string
	session  Session
	user     string // from the client's certificate

	handshake atomic.Pointer[handshake] // the TLS handshake in progress, or nil

	// These belong to the reader.
	readAt            time.Time    // when the last read returned
	buf               []byte       // a pooled read buffer, or a small private one; nil while empty
	readPos, writePos int          // buf[readPos:writePos] is read and not yet served
	pooled            bool         // buf belongs to the pool
	memoryClass       memory.Class // the class under which buf is charged to the account
	sizeClass         int          // of the next buffer: enough for the largest recent frame
	smallReads        int          // reads in a row that needed less than sizeClass
	run               *Slot        // consecutive responses that are complete but not yet queued
	frameServed       bool         // a frame has been served since frameDue was set
	exactReads        int          // this many further reads stop at the end of the current frame
	tokens            int          // if positive, frames are SASL tokens of at most this size instead of requests

	// The sweep reads these.
	lastRead       atomic.Int64 // tick of the last read
	opened         atomic.Int64 // tick at which the connection became usable, after any TLS handshake
	bytesRead      atomic.Int64 // in total
	frameDue       atomic.Int64 // tick by which the current frame must be complete; 0 if there is none
	frameMemory    atomic.Int64 // bytes of the pool that the current frame holds
	responseMemory atomic.Int64 // bytes of the account that complete responses hold; changed under mu
	overdrawn      atomic.Bool  // responseMemory exceeds what the account could grant; changed under mu
	waiting        atomic.Int32 // what the reader waits for: forNothing, forMemory or forOthers
	served         atomic.Bool  // a request has been served
	authenticated  atomic.Bool  // see MarkAuthenticated

	mutedUntil atomic.Int64 // end of the mute, in nanoseconds after Listener.began; 0 if not muted

	// These belong to the sweep. Most hold the values at the last tick.
	lastFrameDue, lastBytesRead   int64
	lastResponseMemory, lastTaken int64
	speedTaken                    int64 // Conn.Taken at the last checkSpeed
	idleTicks, idleTaken          int64 // consecutive ticks for which Conn.Taken of a backlogged client has stayed at idleTaken

	queued     atomic.Int32 // total weight of the slots in the queue; changed under mu
	fast       atomic.Bool  // the client reads fast, and counts in the listener's fastReaders
	writerRuns atomic.Bool  // a goroutine is writing what could not be sent without blocking; changed under mu

	mu            sync.Mutex
	changed       sync.Cond // signaled when a slot leaves the queue, the writer role is free, or the connection ends
	head, tail    *Slot     // the queue, in the order of the requests
	writing       bool      // a goroutine has the writer role
	responseBytes int       // bytes that complete responses hold until they have been written
	closeErr      error     // why the connection was closed; nothing is written afterward
	draining      bool
	cancelWait    context.CancelCauseFunc // cancels the reader's wait; nil while it is not waiting

	sending sending // belongs to the holder of the writer role

	readerDone chan struct{} // closed when the reader has exited
}

func newClient(l *Listener, at *Endpoint, conn Conn, id uint64) *Client {
	c := &Client{listener: l, endpoint: at, conn: conn, id: id, remote: conn.RemoteAddr().String(), readerDone: make(chan struct{})}
	c.changed.L = &c.mu
	c.lastRead.Store(l.tick.Load())
	c.opened.Store(l.tick.Load())
	return c
}

// ID returns a number that no other connection of this process has had.
func (c *Client) ID() uint64 { return c.id }

// Endpoint returns what the connections to the client's port have in common.
func (c *Client) Endpoint() *Endpoint { return c.endpoint }

// RemoteAddr returns the client's address, host:port.
func (c *Client) RemoteAddr() string { return c.remote }

// Host returns the client's address without the port.
func (c *Client) Host() string { return hostOf(c.conn.RemoteAddr()) }

// HungUp reports whether the client is known to have closed the connection. Any goroutine may call it.
func (c *Client) HungUp() bool {
	yes, _ := c.conn.HungUp()
	return yes
}

// TakeTokens treats the next frames as opaque SASL tokens of at most limit bytes. A limit of 0 switches back to
// requests. Only Session.Serve and the function that it has returned may call it.
func (c *Client) TakeTokens(limit int) { c.tokens = limit }

// MarkAuthenticated records that the client has authenticated. On a SASL port, the connection counts as silent
// until then, and may be closed to make room for others.
func (c *Client) MarkAuthenticated() { c.authenticated.Store(true) }

// Close ends the connection. It may be called from any goroutine. It frees complete responses immediately,
// because the reader may be busy for a long time, or be waiting for that very memory.
func (c *Client) Close(reason error) {
	c.mu.Lock()
	c.closeLocked(reason)
	if !c.writing {
		c.freeDoneLocked()
	}
	c.mu.Unlock()
	c.conn.Abort()
}

// closeLocked records why the connection ends. The caller aborts conn once it has released mu.
func (c *Client) closeLocked(reason error) {
	if c.closeErr == nil {
		c.closeErr = reason
		c.stopWaitingLocked(reason)
	}
}

// drain lets the requests in progress finish, and serves no new ones.
func (c *Client) drain() {
	c.mu.Lock()
	c.draining = true
	c.stopWaitingLocked(errDraining)
	c.mu.Unlock()
	c.conn.SetReadDeadline(time.Unix(1, 0)) // wakes the reader
}

// stopWaitingLocked wakes the goroutines that wait for the queue, and the reader if it waits for memory.
func (c *Client) stopWaitingLocked(why error) {
	c.changed.Broadcast()
	if c.cancelWait != nil {
		c.cancelWait(why)
	}
}

// stopping reports whether the connection accepts no more requests.
func (c *Client) stopping() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.draining || c.closeErr != nil
}

// serve is the reader: the one goroutine of a connection that reads frames and passes them to the session. It
// exits with the connection. At shutdown, it first waits until the responses to the requests in progress have
// been written.
func (c *Client) serve() {
	defer close(c.readerDone)
	err := c.secure()
	if err == nil {
		c.session = c.listener.opts.Handler.Connect(c)
		err = c.read()
		c.session.Close()
	}
	c.dropBuffer()
	if errors.Is(err, errDraining) {
		c.awaitResponses()
	}
	c.Close(err)
	err = c.awaitWriter()
	c.conn.Close()
	c.dropFastReader()
	c.listener.ended(c, err)
}

// read serves requests until an error ends the connection.
func (c *Client) read() error {
	for {
		err := c.conn.Serve(c)
		switch {
		case errors.Is(err, errNoRoom):
			if err := c.waitForMemory(); err != nil {
				return err
			}
		case c.stopping():
			return errDraining
		default:
			return c.endOfStream(err)
		}
	}
}

// received implements receiver.
func (c *Client) received(n int) error {
	c.writePos += n
	c.readAt = time.Now()
	c.lastRead.Store(c.listener.tick.Load())
	c.bytesRead.Add(int64(n))
	c.exactReads = max(c.exactReads-1, 0)
	if err := c.serveBuffered(); err != nil {
		return err
	}
	// drain wakes a waiting reader through a deadline. A reader that always finds more data never waits, so it
	// must check.
	if c.stopping() {
		return errDraining
	}
	return nil
}

// endOfStream distinguishes a client that disconnected in the middle of a frame from one that had finished.
func (c *Client) endOfStream(err error) error {
	if errors.Is(err, io.EOF) && c.writePos > c.readPos {
		return io.ErrUnexpectedEOF
	}
	return err
}

// serveBuffered passes all complete frames in the buffer to the session, lets it settle, and writes the
// responses.
func (c *Client) serveBuffered() error {
	if err := c.waitMuted(); err != nil { // a response completed since the last read may have muted it
		return err
	}
	var serveErr error
	for {
		frame, err := c.next()
		if err != nil || frame == nil {
			serveErr = err
			break
		}
		blocking, err := c.session.Serve(frame)
		if err != nil {
			c.listener.warn("closing connection: cannot handle request", "client", c.remote, "reason", err.Error())
			serveErr = err
			break
		}
		c.served.Store(true)
		if blocking == nil && !c.paused() && c.responseMemory.Load() == 0 && (c.run == nil || len(c.run.Buf) < maxRun) {
			continue
		}
		c.settle()
		if blocking != nil {
			c.freeBuffer()
			c.waiting.Store(forOthers)
			blocking()
			c.waiting.Store(forNothing)
			c.settle()
		}
		if err := c.waitInFlight(); err != nil {
			return err
		}
	}
	c.settle()
	if serveErr == nil {
		c.expectRest()
	}
	if serveErr == nil && c.paused() {
		return c.waitInFlight()
	}
	return serveErr
}

// settle ends a run of requests: the session does its deferred work, the responses are written, and then the
// session does the work that must not delay them.
func (c *Client) settle() {
	c.session.Settle()
	c.flushRun()
	c.session.Written()
}

// paused reports whether no more requests are served for now: the connection is muted or backlogged.
func (c *Client) paused() bool { return c.mutedUntil.Load() != 0 || c.backlogged() }

// backlogged reports whether too many requests are in flight, the client is not reading its responses, or there
// is no memory for them.
func (c *Client) backlogged() bool {
	return c.queued.Load() >= maxInFlight*fullWeight || c.writerRuns.Load() || c.overdrawn.Load()
}

// waitInFlight waits until one more request may be served.
func (c *Client) waitInFlight() error {
	if err := c.waitMuted(); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.backlogged() && c.closeErr == nil && !c.draining {
		c.waiting.Store(forOthers)
		c.changed.Wait()
	}
	if c.waiting.Load() != forNothing {
		c.endWait()
	}
	return c.endedLocked()
}

// endWait ends a wait of the reader for the server. It restarts the current frame's deadline, because the
// frame's remainder may have arrived without being read.
func (c *Client) endWait() {
	if c.frameDue.Load() != 0 {
		c.setFrameDue()
	}
	c.waiting.Store(forNothing)
}

// endedLocked returns why no more requests are served, nil if they are.
func (c *Client) endedLocked() error {
	if c.closeErr == nil && c.draining {
		return errDraining
	}
	return c.closeErr
}

// awaitResponses waits until all responses are written, or until the connection is closed at the end of the
// grace period.
func (c *Client) awaitResponses() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for (c.head != nil || c.writing) && c.closeErr == nil {
		c.changed.Wait()
	}
}

// awaitWriter waits until the writer role is free, which is soon on a closed connection, and frees the complete
// responses. Nothing is written afterward, so no new writer starts. It returns why the connection was closed.
func (c *Client) awaitWriter() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.writing {
		c.changed.Wait()
	}
	c.freeDoneLocked()
	return c.closeErr
}
