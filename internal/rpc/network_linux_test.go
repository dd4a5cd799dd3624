package rpc

import (
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// userTimeoutOf dials a listener and returns the user timeouts of both ends, in milliseconds.
func userTimeoutOf(t *testing.T, l net.Listener) (dialled, accepted int) {
	t.Helper()
	client, err := TCP{}.DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	of := func(c net.Conn) (ms int) {
		raw, err := c.(syscall.Conn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		var optErr error
		err = raw.Control(func(fd uintptr) { ms, optErr = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT) })
		if err != nil || optErr != nil {
			t.Fatal(err, optErr)
		}
		return ms
	}
	return of(client), of(server)
}

// Both ends of a connection between nodes give up after the user timeout, the accepted one too.
func TestBothEndsHaveAUserTimeout(t *testing.T) {
	s, err := Listen(t.Context(), ServerOptions{Network: TCP{}, Address: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.listener.Close()
	want := int(userTimeout.Milliseconds())
	if dialled, accepted := userTimeoutOf(t, s.listener); dialled != want || accepted != want {
		t.Errorf("%d ms where it was dialled, %d ms where it was accepted", dialled, accepted)
	}
}

// Kafka's port is bound through the same Network: a consumer that reads nothing for a while keeps its connection.
func TestClientsHaveNoUserTimeout(t *testing.T) {
	l, err := TCP{}.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, accepted := userTimeoutOf(t, l); accepted != 0 {
		t.Errorf("a client is given up after %d ms", accepted)
	}
}
