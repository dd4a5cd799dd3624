package httpstore

import "syscall"

const (
	// tcpNotSentLowat is the socket option TCP_NOTSENT_LOWAT, which package syscall lacks on most architectures.
	tcpNotSentLowat = 25
	// maxUnsent bounds the bytes that wait in a socket. The kernel would otherwise accept megabytes at a time, and an
	// upload over a slow link would seem to stall while they drain.
	maxUnsent = 256 << 10
)

// limitUnsent makes writes to a socket wait while maxUnsent bytes are unsent. It does not limit the bytes in flight.
func limitUnsent(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpNotSentLowat, maxUnsent) // some sandboxes lack it
	})
}
