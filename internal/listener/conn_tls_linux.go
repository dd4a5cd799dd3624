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

// rawTLS is a rawConn with TLS. A tls.Conn encrypts into a buffer and decrypts what was read without blocking, so that neither needs a goroutine that
// waits for the client.
//
// Bytes cannot be taken back once they are encrypted. If the socket does not take all of them, Write reports those as not written, and does not
// encrypt them again when it is called again with the rest, as every caller does.
type rawTLS struct {
	*rawConn
	tls         *tls.Conn
	established atomic.Bool // the handshake is over; until then the link blocks
	greeted     greeted     // what the link uses until then

	socket uintptr // while the reader is in the poller
	readFn func(fd uintptr) bool

	// These belong to the writer.
	encrypted int  // bytes at the beginning of the next Write that are encrypted already
	held      bool // little is encrypted, and more follows at once
	waits     bool
	whole     bool
	flushErr  error
	flushFn   func(fd uintptr) bool
	flushOnce func(fd uintptr)

	mu   sync.Mutex
	out  *[]byte // encrypted bytes, from sealed; nil while there are none
	sent int     // of them
}

// sealedSize is how much is encrypted before it is written: four records with what TLS adds to them.
const (
	sealedChunk = 64 << 10
	sealedHeld  = 16 << 10 // the most that is held until more follows
	sealedSize  = sealedHeld + sealedChunk + 4<<10
)

// maxSealed bounds the encrypted bytes that wait for the client. Only answers of tls.Conn itself can become more: a client may ask for sixteen changes of keys
// with each byte of a request, and take none of the answers.
const maxSealed = 2 * sealedSize

var errAnswers = errors.New("listener: the client is not reading TLS control messages")

var sealed = sync.Pool{New: func() any { b := make([]byte, 0, sealedSize); return &b }}

func newRawTLS(c *rawConn, config *tls.Config) *rawTLS {
	t := &rawTLS{rawConn: c, greeted: greeted{Conn: c.TCPConn}}
	t.tls = tls.Server(link{t}, config)
	t.readFn, t.flushFn, t.flushOnce = t.tryRead, t.tryFlush, func(fd uintptr) { t.tryFlush(fd) }
	return t
}

// Handshake implements secureConn.
func (c *rawTLS) Handshake(h *handshake) error {
	c.greeted.h = h
	err := c.tls.Handshake()
	c.greeted.h = nil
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
			if c.readErr = c.receiver.received(n); c.readErr != nil {
				return true
			}
		}
		switch {
		case err == nil:
		case errors.Is(err, errWouldBlock): // the poller knows what has arrived since
			c.mu.Lock()
			answers := c.out != nil // perhaps of tls.Conn itself, to a change of keys
			c.mu.Unlock()
			if answers {
				c.tell()
			}
			c.receiver.idle()
			return false
		default:
			c.tell()
			c.readErr = err
			return true
		}
	}
}

// fill reads until p is full or an error comes, which may be that nothing is left. A tls.Conn returns one record at a time, and clients begin one with each request:
// so those that came together are served together.
func (c *rawTLS) fill(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var more int
		more, err = c.tls.Read(p[n:])
		n += more
	}
	return n, err
}

// tell sends what tls.Conn has written by itself, such as an alert, as far as that does not block.
func (c *rawTLS) tell() { _ = c.raw.Control(func(fd uintptr) { _, _ = c.flush(fd) }) }

// Write implements Conn.
func (c *rawTLS) Write(p []byte, more, wait bool) (int, error) {
	sent, hold := 0, more && len(p) <= sealedHeld
	for {
		if !c.held {
			if whole, err := c.flushAll(wait); !whole || err != nil {
				return sent, err
			}
		}
		c.held = false
		sent += c.encrypted
		p = p[c.encrypted:]
		c.encrypted = 0
		if len(p) == 0 {
			return sent, nil
		}
		n := min(len(p), sealedChunk)
		if _, err := c.tls.Write(p[:n]); err != nil {
			return sent, err
		}
		if c.held = hold; hold {
			return sent + n, nil
		}
		c.encrypted = n
	}
}

// SendFile implements Conn. The file is copied, because it must be encrypted.
func (c *rawTLS) SendFile(f FileRange, wait bool) (int, error) {
	return copyFile(f, func(p []byte) (int, error) { return c.Write(p, false, wait) })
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
	if cap(*c.out) <= 2*sealedSize {
		*c.out = (*c.out)[:0]
		sealed.Put(c.out)
	}
	c.out, c.sent = nil, 0
	return true, nil
}

// Abort implements Conn. It tells the client that nothing follows, unless that would block.
func (c *rawTLS) Abort() {
	if c.established.Load() {
		_ = c.tls.CloseWrite()
		c.tell()
	}
	c.rawConn.Abort()
}

// errWouldBlock is the error of a read for which nothing has arrived. tls.Conn can go on after it, because it is temporary.
var errWouldBlock net.Error = wouldBlock{}

type wouldBlock struct{}

func (wouldBlock) Error() string   { return "listener: no data available" }
func (wouldBlock) Timeout() bool   { return true }
func (wouldBlock) Temporary() bool { return true }

// link is the connection that a tls.Conn sees. It blocks during the handshake, and never later.
type link struct{ c *rawTLS }

func (l link) Read(p []byte) (int, error) {
	if !l.c.established.Load() {
		return l.c.greeted.Read(p)
	}
	for {
		n, err := socket.Read(l.c.socket, p)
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
	if !l.c.established.Load() {
		return l.c.greeted.Write(p)
	}
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if l.c.out == nil {
		l.c.out = sealed.Get().(*[]byte)
	}
	if len(*l.c.out)+len(p) > maxSealed {
		l.c.rawConn.Abort()
		return 0, errAnswers
	}
	*l.c.out = append(*l.c.out, p...)
	return len(p), nil
}

func (l link) Close() error                     { return nil }
func (l link) LocalAddr() net.Addr              { return l.c.LocalAddr() }
func (l link) RemoteAddr() net.Addr             { return l.c.TCPConn.RemoteAddr() }
func (l link) SetDeadline(time.Time) error      { return nil }
func (l link) SetReadDeadline(time.Time) error  { return nil }
func (l link) SetWriteDeadline(time.Time) error { return nil }
