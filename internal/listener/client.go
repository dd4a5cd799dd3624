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
	forOthers // a response, or a place in flight
)

// Client is one connection of a client.
type Client struct {
	l       *Listener
	at      *Endpoint
	port    *port
	conn    Conn
	id      uint64
	remote  string
	session Session
	user    string // by the client's certificate

	greeting atomic.Pointer[handshake] // the TLS handshake that is under way; nil if none is

	// These belong to the reader.
	readAt      time.Time    // when the last read returned
	buf         []byte       // read buffer of the pool, or a small one of its own; nil while there is nothing in it
	r, w        int          // buf[r:w] is read and not yet served
	pooled      bool         // buf is the pool's
	memoryClass memory.Class // as which buf was taken from the account
	sizeClass   int          // of the next buffer: enough for the largest of the last frames
	smallReads  int          // reads in a row that needed less than sizeClass
	run         *Slot        // responses in a row that are complete but not yet queued
	frameServed bool         // a frame has been served since frameDue was set
	exactReads  int          // so many reads take no more than the rest of the frame under way
	tokens      int          // frames are SASL tokens of at most so many bytes; 0: they are requests

	// The sweep reads these.
	lastRead       atomic.Int64 // tick of the last read
	opened         atomic.Int64 // tick at which the connection could be used: with TLS after the handshake
	bytesRead      atomic.Int64 // in all
	frameDue       atomic.Int64 // tick by which the frame under way must be whole; 0 if there is none
	frameMemory    atomic.Int64 // bytes of the pool that the frame under way holds
	responseMemory atomic.Int64 // bytes of the account that complete responses hold; changed under mu
	overdrawn      atomic.Bool  // responseMemory is more than the account had; changed under mu
	waiting        atomic.Int32 // whether the reader waits for the server, and what for
	served         atomic.Bool  // a request has been served
	loggedIn       atomic.Bool  // see LoggedIn

	mutedUntil atomic.Int64 // nanoseconds after the listener was made, until when nothing is read or served; 0: not muted

	// These belong to the sweep. Most are the values of the last tick.
	lastFrameDue, lastBytesRead   int64
	lastResponseMemory, lastTaken int64
	speedTaken                    int64 // what the client had taken when checkSpeed last looked
	idleTicks, idleTaken          int64 // ticks in a row in which a backlogged client has taken no more than idleTaken

	queued     atomic.Int32 // slots in the queue; changed under mu
	fast       atomic.Bool  // the client reads fast, and counts in the listener's fastReaders
	writerRuns atomic.Bool  // a goroutine writes what the client did not take at once; changed under mu

	mu            sync.Mutex
	changed       sync.Cond // a slot has left the queue, the writing role is free, or the connection ends
	head, tail    *Slot     // the queue, in the order of the requests
	writing       bool      // a goroutine has the writing role
	responseBytes int       // bytes that complete responses hold until they have been written
	closeErr      error     // why nothing is written any more
	draining      bool
	cancelWait    context.CancelCauseFunc // ends the reader's wait for memory; nil while it does not wait

	sending sending // belongs to the holder of the writing role

	readerDone chan struct{} // closed when the reader has ended
}

func newClient(l *Listener, at *Endpoint, conn Conn, id uint64) *Client {
	c := &Client{l: l, at: at, conn: conn, id: id, remote: conn.RemoteAddr().String(), readerDone: make(chan struct{})}
	c.changed.L = &c.mu
	c.lastRead.Store(l.tick.Load())
	c.opened.Store(l.tick.Load())
	return c
}

// ID returns a number that no other connection of this process has had.
func (c *Client) ID() uint64 { return c.id }

// Endpoint returns what the connections to the client's port have in common.
func (c *Client) Endpoint() *Endpoint { return c.at }

// RemoteAddr returns the client's address, host:port.
func (c *Client) RemoteAddr() string { return c.remote }

// Host returns the client's address without the port.
func (c *Client) Host() string { return hostOf(c.conn.RemoteAddr()) }

// HungUp reports whether the client is known to have closed the connection. Any goroutine may call it.
func (c *Client) HungUp() bool {
	yes, _ := c.conn.HungUp()
	return yes
}

// TakeTokens has the next frames handed over whatever is in them, because they are SASL tokens of at most limit bytes. With 0 they are requests again. Only
// Session.Serve and the function that it has returned may call it.
func (c *Client) TakeTokens(limit int) { c.tokens = limit }

// LoggedIn notes that the client has logged in. Until then, where clients must log in, others may get its place as that of a silent one.
func (c *Client) LoggedIn() { c.loggedIn.Store(true) }

// Close ends the connection. It may be called from any goroutine. It frees complete responses at once: the reader may be
// busy for long, or wait for just that memory.
func (c *Client) Close(reason error) {
	c.mu.Lock()
	c.closeLocked(reason)
	if !c.writing {
		c.freeDoneLocked()
	}
	c.mu.Unlock()
	c.conn.Abort()
}

// closeLocked notes why the connection ends. The caller aborts conn once it has released mu.
func (c *Client) closeLocked(reason error) {
	if c.closeErr == nil {
		c.closeErr = reason
		c.stopWaitingLocked(reason)
	}
}

// drain lets the requests under way finish and serves no more.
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

// stopping reports whether the connection takes no more requests.
func (c *Client) stopping() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.draining || c.closeErr != nil
}

// serve is the reader, the one goroutine of a connection that reads frames and hands them to the session. It ends with
// the connection. If the server stops, it waits until the responses of the requests under way have been written.
func (c *Client) serve() {
	defer close(c.readerDone)
	err := c.secure()
	if err == nil {
		c.session = c.l.o.Handler.Connect(c)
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
	c.l.ended(c, err)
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
	c.w += n
	c.readAt = time.Now()
	c.lastRead.Store(c.l.tick.Load())
	c.bytesRead.Add(int64(n))
	c.exactReads = max(c.exactReads-1, 0)
	if err := c.serveBuffered(); err != nil {
		return err
	}
	// drain wakes a reader that waits by a deadline. One that always finds more to read never waits, and must look.
	if c.stopping() {
		return errDraining
	}
	return nil
}

// endOfStream tells a client that has gone in the middle of a frame from one that was done.
func (c *Client) endOfStream(err error) error {
	if errors.Is(err, io.EOF) && c.w > c.r {
		return io.ErrUnexpectedEOF
	}
	return err
}

// serveBuffered hands all whole frames in the buffer to the session, lets it settle, and writes the responses.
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
			c.l.warn("closing connection: cannot handle request", "client", c.remote, "reason", err.Error())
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

// settle ends a run of requests: the session does what it has put off, the responses are written, and then the session
// does what must not delay them.
func (c *Client) settle() {
	c.session.Settle()
	c.flushRun()
	c.session.Written()
}

// paused reports whether no more requests are served for now: the connection is muted or backlogged.
func (c *Client) paused() bool { return c.mutedUntil.Load() != 0 || c.backlogged() }

// backlogged reports whether too many requests are in flight, the client does not take its responses, or there is no
// memory for them.
func (c *Client) backlogged() bool {
	return c.queued.Load() >= maxInFlight || c.writerRuns.Load() || c.overdrawn.Load()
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

// endWait ends a wait of the reader for the server. The rest of the frame under way may have arrived, but was not read meanwhile: it has its whole time again.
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

// awaitResponses waits until every request has its response written, or the connection is closed because the grace is
// over.
func (c *Client) awaitResponses() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for (c.head != nil || c.writing) && c.closeErr == nil {
		c.changed.Wait()
	}
}

// awaitWriter waits until the writing role is free, which a closed connection makes short, and frees complete responses.
// From then on nothing is written, so no writer starts. It returns why the connection was closed.
func (c *Client) awaitWriter() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.writing {
		c.changed.Wait()
	}
	c.freeDoneLocked()
	return c.closeErr
}
