package socket

import (
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// PeerClosed reports whether the peer is known to have closed a connection, even if its data has not been read.
func PeerClosed(c net.Conn) bool {
	switch c := c.(type) {
	case interface{ NetConn() net.Conn }:
		return PeerClosed(c.NetConn())
	case syscall.Conn:
		raw, err := c.SyscallConn()
		closed := false
		return err == nil && raw.Control(func(fd uintptr) { closed = hasHungUp(fd) }) == nil && closed
	}
	return false
}

func hasHungUp(fd uintptr) bool {
	for {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		if !errors.Is(err, unix.EINTR) {
			return err == nil && ready > 0
		}
	}
}
