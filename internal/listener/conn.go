package listener

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Conn is the byte stream to one client, with the operations that the listener needs. At most one goroutine
// reads at a time, and at most one writes.
type Conn interface {
	// Serve passes incoming bytes to r until an error occurs: io.EOF when the client has closed the connection,
	// the error of r.received, or errNoRoom if r had no room. After errNoRoom, it may be called again.
	Serve(r receiver) error
	// Write writes p. more means that further bytes follow immediately. Without wait, it writes only what it
	// can without blocking. That may be nothing, which is not an error.
	Write(p []byte, more, wait bool) (n int, err error)
	// SendFile sends f; wait is as in Write. The error is a fileError if the file cannot be read.
	SendFile(f FileRange, wait bool) (n int, err error)
	// Taken returns the total bytes written, including those of a write in progress. It may be called from any
	// goroutine.
	Taken() int64
	// AllowUnsent sets how many unsent bytes the kernel may buffer. Unsent returns how many it buffers, or 0 if
	// that is unknown. Both may be called from any goroutine.
	AllowUnsent(n int)
	Unsent() int
	// HungUp reports whether the client has closed the connection. known is false if only a read could detect
	// that. It may be called from any goroutine.
	HungUp() (yes, known bool)

	SetReadDeadline(t time.Time) error
	SetWriteDeadline(t time.Time) error
	RemoteAddr() net.Addr
	// Abort shuts the connection down in both directions and wakes the goroutines that wait on it. It may be
	// called from any goroutine and, unlike Close, from within Serve.
	Abort()
	// Close releases the file descriptor. It is called after Serve has returned.
	Close() error
}

// receiver receives the bytes that a Conn reads.
type receiver interface {
	// room returns free space to read into, at least one byte, or nil if memory is short.
	room() []byte
	// idle is called before the Conn waits for the client. The receiver frees its buffer if that is empty, or
	// holds little while memory is short. idle reports whether the receiver is left without a pooled buffer.
	idle() bool
	// received is called when n bytes have been read into the last result of room. It serves requests, so it may take long.
	received(n int) error
}

var errNoRoom = errors.New("listener: no read buffer is available")

// firstRead is the size of the private buffer with which a netConn waits for the client.
const firstRead = 512

// copyBuffer is how much of a file range is in memory at a time if the range must be copied. It is also the
// size of a netConn's writes, so that Taken stays current during a long write.
const copyBuffer = 64 << 10

var copyBuffers = sync.Pool{New: func() any { b := make([]byte, copyBuffer); return &b }}

// NewConn returns a Conn on a connection that no Listener has accepted.
func NewConn(c net.Conn) Conn { return newConn(c) }

// netConn is a Conn on any net.Conn, for systems other than Linux and for virtual networks. Only a read reveals
// that bytes have arrived, so it waits with a small private buffer. It cannot write without blocking, so Write
// without wait writes nothing.
type netConn struct {
	net.Conn
	taken atomic.Int64
	first []byte // the part of small that the receiver does not have yet
	small [firstRead]byte
}

func newNetConn(c net.Conn) Conn { return &netConn{Conn: c} }

// Serve implements Conn.
func (c *netConn) Serve(r receiver) error {
	for {
		n, err := c.read(r)
		if n > 0 {
			err = r.received(n)
		} else if err == nil {
			err = io.ErrNoProgress
		}
		if err != nil {
			return err
		}
	}
}

// read reads into the receiver's buffer. If the receiver has none, read waits with the small buffer first.
func (c *netConn) read(r receiver) (int, error) {
	if len(c.first) == 0 && !r.idle() {
		p := r.room()
		if p == nil {
			return 0, errNoRoom
		}
		return c.Conn.Read(p)
	}
	if len(c.first) == 0 {
		n, err := c.Conn.Read(c.small[:])
		if n == 0 {
			return 0, err
		}
		c.first = c.small[:n]
	}
	p := r.room()
	if p == nil {
		return 0, errNoRoom
	}
	n := copy(p, c.first)
	c.first = c.first[n:]
	return n, nil
}

// Abort implements Conn.
func (c *netConn) Abort() { c.Conn.Close() }

// Write implements Conn.
func (c *netConn) Write(p []byte, _, wait bool) (int, error) {
	if !wait {
		return 0, nil
	}
	return counted{c.Conn, &c.taken}.Write(p)
}

// SendFile implements Conn.
func (c *netConn) SendFile(f FileRange, wait bool) (int, error) {
	if !wait {
		return 0, nil
	}
	return copyFile(f, counted{c.Conn, &c.taken}.Write)
}

// Taken implements Conn.
func (c *netConn) Taken() int64 { return c.taken.Load() }

// AllowUnsent implements Conn. It does nothing: the system decides.
func (c *netConn) AllowUnsent(int) {}

// Unsent implements Conn. The number is not known.
func (c *netConn) Unsent() int { return 0 }

// HungUp implements Conn. Only a read could detect it.
func (c *netConn) HungUp() (yes, known bool) { return false, false }

// counted writes to w in pieces, and adds the size of each written piece to n.
type counted struct {
	w io.Writer
	n *atomic.Int64
}

func (c counted) Write(p []byte) (sent int, err error) {
	for sent < len(p) && err == nil {
		var n int
		n, err = c.w.Write(p[sent:min(len(p), sent+copyBuffer)])
		c.n.Add(int64(n))
		sent += n
	}
	return sent, err
}

// fileError is the error of a file range whose file could not be read.
type fileError struct{ err error }

func (e *fileError) Error() string { return "listener: read file to send: " + e.err.Error() }
func (e *fileError) Unwrap() error { return e.err }

// Unreadable reports whether an error of SendFile is a fileError.
func Unreadable(err error) bool {
	var e *fileError
	return errors.As(err, &e)
}

// copyFile sends a file range through a buffer. It stops at the first short write.
func copyFile(f FileRange, write func(p []byte) (int, error)) (sent int, err error) {
	buf := copyBuffers.Get().(*[]byte)
	defer copyBuffers.Put(buf)
	for sent < f.N {
		p := (*buf)[:min(copyBuffer, f.N-sent)]
		if n, err := f.File.ReadAt(p, f.Off+int64(sent)); n < len(p) {
			if err == nil || err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return sent, &fileError{err}
		}
		n, err := write(p)
		sent += n
		if err != nil || n < len(p) {
			return sent, err
		}
	}
	return sent, nil
}
