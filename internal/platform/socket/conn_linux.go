package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// Conn is a TCP connection that uses Read and Write of this package.
type Conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out call
}

// call holds the arguments and results of a read or write, so that it needs no new closure.
type call struct {
	mu  sync.Mutex
	try func(fd uintptr) (done bool)
	p   []byte
	n   int
	err error
}

// Wrap returns a Conn for a TCP connection, and any other connection unchanged.
func Wrap(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	w := &Conn{TCPConn: tcp, raw: raw}
	w.in.try, w.out.try = w.in.read, w.out.write
	return w
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.in.run(c.raw.Read, p)
	if n == 0 && err == nil && len(p) > 0 {
		return 0, io.EOF
	}
	return n, c.opError("read", err)
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	n, err := c.out.run(c.raw.Write, p)
	return n, c.opError("write", err)
}

// opError returns err as package net would report it.
func (c *Conn) opError(op string, err error) error {
	if err == nil {
		return nil
	}
	if poll, ok := errors.AsType[*net.OpError](err); ok {
		err = poll.Err
	} else {
		err = os.NewSyscallError(op, err)
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (c *call) run(poll func(try func(fd uintptr) bool) error, p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.p, c.n, c.err = p, 0, nil
	if err := poll(c.try); err != nil {
		c.err = err
	}
	c.p = nil
	return max(c.n, 0), c.err
}

func (c *call) read(fd uintptr) bool {
	for {
		if c.n, c.err = Read(fd, c.p); c.err != syscall.EINTR {
			return c.err != syscall.EAGAIN
		}
	}
}

func (c *call) write(fd uintptr) bool {
	for c.n < len(c.p) {
		var n int
		if n, c.err = Write(fd, c.p[c.n:], 0); c.err == nil {
			c.n += n
		} else if c.err != syscall.EINTR {
			break
		}
	}
	return c.err != syscall.EAGAIN
}
