package listener

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chronik-stream/chronik/internal/platform/socket"
)

// newSecure returns the Conn for an accepted connection to a port with TLS.
func newSecure(c net.Conn, config *tls.Config) Conn {
	if tcp, ok := c.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return newRawTLS(newRawConn(tcp, raw), config)
		}
	}
	return newNetTLS(c, config)
}

// rawTLS is a rawConn with TLS. Its tls.Conn encrypts into a buffer and decrypts data that was read without
// blocking, so neither direction needs a goroutine that waits for the client.
//
// Encryption cannot be undone. If the socket does not accept all encrypted bytes, Write reports their plaintext
// as unwritten. Every caller then retries with the rest, and Write does not encrypt those bytes again.
type rawTLS struct {
	*rawConn
	tls           *tls.Conn
	established   atomic.Bool   // the handshake is complete; until then, the link blocks
	handshakeConn handshakeConn // the link's connection during the handshake

	// These belong to the reader.
	socket  uintptr // while the reader is in the poller
	readFn  func(fd uintptr) bool
	backlog bool    // the last read from the socket suggests that more is waiting
	ahead   *[]byte // a bulk buffer while it has unread bytes
	unread  []byte  // in ahead

	// These belong to the writer.
	encrypted int  // bytes at the start of the next Write that are already encrypted
	held      bool // a small write is buffered, because more follows immediately
	waits     bool
	whole     bool
	flushErr  error
	flushFn   func(fd uintptr) bool
	flushOnce func(fd uintptr)

	mu      sync.Mutex
	out     *[]byte // unsent encrypted bytes, from the sealed pool; nil if there are none
	sent    int     // how many of them have been sent
	isBulk  bool    // out is from the bulk pool instead
	filling bool    // the writer is encrypting a chunk that needs the bulk buffer
	closed  bool
}

// sealedSize is the size of a buffer for encrypted bytes: a held write, a chunk of four TLS records, and the
// TLS overhead.
const (
	sealedChunk = 64 << 10
	sealedHeld  = 16 << 10 // the largest write that is held until more follows
	sealedSize  = sealedHeld + sealedChunk + 4<<10
)

// maxSealed bounds the encrypted bytes that wait for the client. Only tls.Conn's own control messages can
// exceed it: a client may request sixteen key updates with each byte of a request, and never read the replies.
const maxSealed = 2 * sealedSize

var errControlUnread = errors.New("listener: the client is not reading TLS control messages")

var sealed = sync.Pool{New: func() any { b := make([]byte, 0, sealedSize); return &b }}

func newRawTLS(c *rawConn, config *tls.Config) *rawTLS {
	t := &rawTLS{rawConn: c, handshakeConn: handshakeConn{Conn: c.TCPConn}}
	t.tls = tls.Server(link{t}, config)
	t.readFn, t.flushFn, t.flushOnce = t.tryRead, t.tryFlush, func(fd uintptr) { t.tryFlush(fd) }
	return t
}

// Handshake implements secureConn.
func (c *rawTLS) Handshake(h *handshake) error {
	c.handshakeConn.handshake = h
	err := c.tls.Handshake()
	c.handshakeConn.handshake = nil
	c.established.Store(err == nil)
	return err
}

// State implements secureConn.
func (c *rawTLS) State() tls.ConnectionState { return c.tls.ConnectionState() }

// Serve implements Conn as rawConn does.
func (c *rawTLS) Serve(r receiver) error {
	c.receiver, c.readErr = r, nil
	if err := c.raw.Read(c.readFn); err != nil {
		return err
	}
	return c.readErr
}

func (c *rawTLS) tryRead(fd uintptr) bool {
	c.socket = fd
	for {
		p := c.receiver.room()
		if p == nil {
			c.readErr = errNoRoom
			return true
		}
		n, err := c.fill(p)
		if n > 0 {
			c.readErr = c.receiver.received(n)
			if c.readErr != nil {
				return true
			}
		}
		switch {
		case err == nil:
		case errors.Is(err, errWouldBlock): // the poller reports anything that has arrived since
			c.mu.Lock()
			unsentControl := c.out != nil // possibly tls.Conn's own reply to a key update
			c.mu.Unlock()
			if unsentControl {
				c.flushControl()
			}
			c.receiver.idle()
			return false
		default:
			c.flushControl()
			c.readErr = err
			return true
		}
	}
}

// fill reads until p is full or an error occurs, which includes errWouldBlock. A tls.Conn returns one record at
// a time, and clients start a record with each request, so this lets requests that arrived together be served
// together.
func (c *rawTLS) fill(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var more int
		more, err = c.tls.Read(p[n:])
		n += more
	}
	return n, err
}

// flushControl sends what tls.Conn has written on its own, such as an alert, without blocking.
func (c *rawTLS) flushControl() { _ = c.raw.Control(func(fd uintptr) { _, _ = c.flush(fd) }) }

// Write implements Conn.
func (c *rawTLS) Write(p []byte, more, wait bool) (int, error) {
	return c.send(len(p), more && len(p) <= sealedHeld, wait, func(from, n int) error {
		_, err := c.tls.Write(p[from : from+n])
		return err
	})
}

// SendFile implements Conn. The file is copied, because it must be encrypted.
func (c *rawTLS) SendFile(f FileRange, wait bool) (int, error) {
	return c.send(f.N, false, wait, func(from, n int) error {
		_, err := copyFile(FileRange{File: f.File, Off: f.Off + int64(from), N: n}, c.tls.Write)
		return err
	})
}

// send encrypts size bytes in chunks, and writes each chunk to the socket. With hold, the bytes wait for the next call.
func (c *rawTLS) send(size int, hold, wait bool, encrypt func(from, n int) error) (sent int, _ error) {
	for {
		if !c.held {
			if whole, err := c.flushAll(wait); !whole || err != nil {
				return sent, err
			}
		}
		c.held = false
		done := min(c.encrypted, size-sent)
		sent += done
		c.encrypted -= done
		if sent == size {
			return sent, nil
		}
		n := min(size-sent, sealedChunk)
		if n < size-sent && c.beginBulk() {
			n = min(size-sent, bulkChunk)
		}
		err := encrypt(sent, n)
		if n > sealedChunk {
			c.endBulk()
		}
		if err != nil {
			return sent, err
		}
		c.held = hold
		if hold {
			return sent + n, nil
		}
		c.encrypted = n
	}
}

// beginBulk moves the unsent bytes into a bulk buffer, and reports false if none is available. The connection keeps
// the buffer until endBulk, even if the reader flushes it.
func (c *rawTLS) beginBulk() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.isBulk || c.out != nil && len(*c.out)-c.sent > bulkCarry {
		return false
	}
	b := bulk.get()
	if b == nil {
		return false
	}
	if c.out != nil {
		*b = append(*b, (*c.out)[c.sent:]...)
		c.releaseOutLocked()
	}
	c.out, c.isBulk, c.filling = b, true, true
	return true
}

func (c *rawTLS) endBulk() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.filling = false
}

func (c *rawTLS) releaseOutLocked() {
	switch {
	case c.isBulk:
		bulk.put(c.out)
	case c.out != nil && cap(*c.out) <= 2*sealedSize:
		*c.out = (*c.out)[:0]
		sealed.Put(c.out)
	}
	c.out, c.sent, c.isBulk = nil, 0, false
}

// flushAll writes the encrypted bytes: all of them with wait, else as far as that does not block.
func (c *rawTLS) flushAll(wait bool) (whole bool, err error) {
	c.waits, c.whole, c.flushErr = wait, false, nil
	if wait {
		err = c.raw.Write(c.flushFn)
	} else {
		err = c.raw.Control(c.flushOnce)
	}
	if err == nil {
		err = c.flushErr
	}
	return c.whole, err
}

func (c *rawTLS) tryFlush(fd uintptr) bool {
	c.whole, c.flushErr = c.flush(fd)
	return c.whole || c.flushErr != nil || !c.waits
}

// flush writes the encrypted bytes as far as that does not block. whole reports that nothing is left.
func (c *rawTLS) flush(fd uintptr) (whole bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.out == nil {
		return true, nil
	}
	for b := *c.out; c.sent < len(b); {
		n, err := socket.Write(fd, b[c.sent:], 0)
		switch {
		case err == unix.EINTR:
			continue
		case err == unix.EAGAIN:
			return false, nil
		case err != nil:
			return false, os.NewSyscallError("send", err)
		}
		c.taken.Add(int64(n))
		c.sent += n
	}
	if !c.filling {
		c.releaseOutLocked()
	}
	return true, nil
}

// Abort implements Conn. It sends a close_notify alert, unless that would block.
func (c *rawTLS) Abort() {
	if c.established.Load() {
		_ = c.tls.CloseWrite()
		c.flushControl()
	}
	c.rawConn.Abort()
}

// Close implements Conn.
func (c *rawTLS) Close() error {
	err := c.rawConn.Close()
	c.releaseAhead()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.releaseOutLocked()
	return err
}

// errWouldBlock is the error of a read when no data has arrived. It is temporary, so tls.Conn remains usable.
var errWouldBlock net.Error = wouldBlock{}

type wouldBlock struct{}

func (wouldBlock) Error() string   { return "listener: no data available" }
func (wouldBlock) Timeout() bool   { return true }
func (wouldBlock) Temporary() bool { return true }

// link is the connection that a tls.Conn sees. It blocks during the handshake, and never later.
type link struct{ conn *rawTLS }

func (l link) Read(p []byte) (int, error) {
	if !l.conn.established.Load() {
		return l.conn.handshakeConn.Read(p)
	}
	return l.conn.readEncrypted(p)
}

// readEncrypted reads ahead during a backlog, because tls.Conn asks for little more than one record at a time.
func (c *rawTLS) readEncrypted(p []byte) (int, error) {
	if c.ahead == nil && c.backlog {
		c.ahead = bulk.get()
	}
	if c.ahead == nil {
		n, err := c.readSocket(p)
		c.backlog = n == len(p)
		return n, err
	}
	if len(c.unread) == 0 {
		buf := (*c.ahead)[:readAhead]
		n, err := c.readSocket(buf)
		c.backlog = n >= len(p)
		if err != nil {
			c.releaseAhead()
			return 0, err
		}
		c.unread = buf[:n]
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	if len(c.unread) == 0 {
		c.releaseAhead()
	}
	return n, nil
}

func (c *rawTLS) releaseAhead() {
	if c.ahead != nil {
		bulk.put(c.ahead)
	}
	c.ahead, c.unread = nil, nil
}

func (c *rawTLS) readSocket(p []byte) (int, error) {
	for {
		n, err := socket.Read(c.socket, p)
		switch {
		case err == unix.EINTR:
			continue
		case err == unix.EAGAIN:
			return 0, errWouldBlock
		case err != nil:
			return 0, os.NewSyscallError("read", err)
		case n == 0:
			return 0, io.EOF
		}
		return n, nil
	}
}

func (l link) Write(p []byte) (int, error) {
	if !l.conn.established.Load() {
		return l.conn.handshakeConn.Write(p)
	}
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	if l.conn.out == nil {
		l.conn.out = sealed.Get().(*[]byte)
	}
	limit := maxSealed
	if l.conn.isBulk {
		limit = bulkSize
	}
	if len(*l.conn.out)+len(p) > limit {
		l.conn.rawConn.Abort()
		return 0, errControlUnread
	}
	*l.conn.out = append(*l.conn.out, p...)
	return len(p), nil
}

func (l link) Close() error                     { return nil }
func (l link) LocalAddr() net.Addr              { return l.conn.LocalAddr() }
func (l link) RemoteAddr() net.Addr             { return l.conn.TCPConn.RemoteAddr() }
func (l link) SetDeadline(time.Time) error      { return nil }
func (l link) SetReadDeadline(time.Time) error  { return nil }
func (l link) SetWriteDeadline(time.Time) error { return nil }
