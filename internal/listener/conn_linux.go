package listener

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chronik-stream/chronik/internal/platform/socket"
)

// newConn returns the Conn for an accepted connection. TCP connections are driven through their descriptor.
func newConn(c net.Conn) Conn {
	if wrapped, ok := c.(*socket.Conn); ok {
		c = wrapped.TCPConn
	}
	if tcp, ok := c.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return newRawConn(tcp, raw)
		}
	}
	return newNetConn(c)
}

// rawConn is a Conn on the descriptor of a TCP socket, under the runtime's poller. The callbacks for
// syscall.RawConn are created once, and their arguments and results are fields, because a closure per call
// would move its captures to the heap.
type rawConn struct {
	*net.TCPConn
	raw   syscall.RawConn
	taken atomic.Int64

	// These belong to the reader.
	receiver receiver
	readErr  error
	readFn   func(fd uintptr) bool

	// The rest belongs to the writer.
	out      []byte
	flags    int
	sent     int
	wait     bool
	writeErr error
	writeFn  func(fd uintptr) bool
	try      func(fd uintptr) bool
	tryFn    func(fd uintptr)

	file   syscall.RawConn
	socket int // descriptor
	off    int64
	left   int
	withFn func(fd uintptr) bool // withFile, called with the socket
	fileFn func(fd uintptr)      // trySend, called with the file
}

func newRawConn(c *net.TCPConn, raw syscall.RawConn) *rawConn {
	r := &rawConn{TCPConn: c, raw: raw}
	r.AllowUnsent(unsent)
	r.readFn, r.writeFn, r.tryFn, r.fileFn, r.withFn = r.tryRead, r.tryWrite, r.tryOnce, r.trySend, r.withFile
	return r
}

// Serve implements Conn. It runs within one call of the poller, which serves the requests and waits only when
// nothing is left to read. Even a short read is followed by another. Skipping that read would save a system
// call, but would park the goroutine whenever the client has sent more in the meantime, which costs the same.
func (c *rawConn) Serve(r receiver) error {
	c.receiver, c.readErr = r, nil
	if err := c.raw.Read(c.readFn); err != nil {
		return err
	}
	return c.readErr
}

// tryRead reads and serves until there is nothing to read; then the poller waits and calls it again.
func (c *rawConn) tryRead(fd uintptr) bool {
	for {
		p := c.receiver.room()
		if p == nil {
			c.readErr = errNoRoom
			return true
		}
		n, err := socket.Read(fd, p)
		switch {
		case err == unix.EINTR:
			continue
		case err == unix.EAGAIN:
			c.receiver.idle()
			return false
		case err != nil:
			c.readErr = os.NewSyscallError("read", err)
			return true
		case n == 0:
			c.readErr = io.EOF
			return true
		}
		c.readErr = c.receiver.received(n)
		if c.readErr != nil {
			return true
		}
	}
}

// Abort implements Conn. It does not close the descriptor, because that waits for Serve.
func (c *rawConn) Abort() {
	_ = c.raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) })
	_ = c.SetDeadline(time.Unix(1, 0))
}

// Write implements Conn.
func (c *rawConn) Write(p []byte, more, wait bool) (int, error) {
	c.out, c.sent, c.wait, c.writeErr, c.flags = p, 0, wait, nil, 0
	if more {
		c.flags = unix.MSG_MORE
	}
	err := c.withSocket(c.writeFn)
	c.out = nil
	if err == nil {
		err = c.writeErr
	}
	return c.sent, err
}

// withSocket calls try with the socket: once, or, if the writer waits, through the poller until try returns true.
func (c *rawConn) withSocket(try func(fd uintptr) bool) error {
	if c.wait {
		return c.raw.Write(try)
	}
	c.try = try
	return c.raw.Control(c.tryFn)
}

func (c *rawConn) tryOnce(fd uintptr) { c.try(fd) }

func (c *rawConn) tryWrite(fd uintptr) bool {
	for len(c.out) > 0 {
		n, err := socket.Write(fd, c.out, c.flags)
		switch {
		case err == unix.EINTR:
			continue
		case err == unix.EAGAIN:
			return !c.wait
		case err != nil:
			c.writeErr = os.NewSyscallError("send", err)
			return true
		}
		c.taken.Add(int64(n))
		c.sent += n
		c.out = c.out[n:]
	}
	return true
}

// SendFile implements Conn. It copies whatever sendfile does not send: in-memory files, which have no
// descriptor, and files on file systems that reject the call (EINVAL, EOPNOTSUPP, ENOSYS). It also copies after
// any other error except a timeout, because the copy shows whether the file or the connection has failed.
func (c *rawConn) SendFile(f FileRange, wait bool) (int, error) {
	sent := 0
	if file, err := f.File.SyscallConn(); err == nil {
		c.file, c.off, c.left, c.sent, c.wait, c.writeErr = file, f.Off, f.N, 0, wait, nil
		if err := c.withSocket(c.withFn); err != nil {
			c.writeErr = err
		}
		c.file = nil
		if c.writeErr == nil || errors.Is(c.writeErr, os.ErrDeadlineExceeded) {
			return c.sent, c.writeErr
		}
		sent = c.sent
	}
	f.Off, f.N = f.Off+int64(sent), f.N-sent
	n, err := copyFile(f, func(p []byte) (int, error) { return c.Write(p, false, wait) })
	return sent + n, err
}

// Taken implements Conn.
func (c *rawConn) Taken() int64 { return c.taken.Load() }

// AllowUnsent implements Conn.
func (c *rawConn) AllowUnsent(n int) {
	_ = c.raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, n) })
}

// Unsent implements Conn.
func (c *rawConn) Unsent() (n int) {
	_ = c.raw.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD) })
	return n
}

// HungUp implements Conn.
func (c *rawConn) HungUp() (yes, known bool) {
	_ = c.raw.Control(func(fd uintptr) {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0) // errors are always reported
		yes = n > 0 && err == nil
	})
	return yes, true
}

// withFile makes one attempt to send the file to the socket fd, and reports false if the writer must wait. It holds the
// file's descriptor only for that attempt, or a client that does not read would keep a failed disk from being unmounted.
func (c *rawConn) withFile(fd uintptr) bool {
	c.socket = int(fd)
	if err := c.file.Control(c.fileFn); err != nil {
		c.writeErr = err
	}
	return c.left == 0 || c.writeErr != nil || !c.wait
}

// trySend sends the file fd to the socket as far as that does not block.
func (c *rawConn) trySend(fd uintptr) {
	for c.left > 0 {
		n, err := unix.Sendfile(c.socket, int(fd), &c.off, c.left)
		if n > 0 {
			c.taken.Add(int64(n))
			c.left -= n
			c.sent += n
		}
		switch {
		case err == unix.EINTR:
			continue
		case err == unix.EAGAIN:
			return
		case err != nil:
			c.writeErr = os.NewSyscallError("sendfile", err)
			return
		case n == 0:
			c.writeErr = io.ErrUnexpectedEOF
			return
		}
	}
}
