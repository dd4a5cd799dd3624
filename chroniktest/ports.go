package chroniktest

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/rpc"
)

const anyPort = "127.0.0.1:0"

// reservations keeps other tests from getting the port of a node that is not listening. It holds a connection to each
// port: the system does not hand out such a port as a free one, but lets a listener bind it by number.
type reservations []net.Conn

// reserve returns the address of a free loopback port.
func (r *reservations) reserve() (string, error) {
	l, err := net.Listen("tcp", anyPort)
	if err != nil {
		return "", err
	}
	defer l.Close()
	dialed, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return "", err
	}
	*r = append(*r, dialed)
	accepted, err := l.Accept()
	if err != nil {
		return "", err
	}
	*r = append(*r, accepted)
	return l.Addr().String(), nil
}

func (r *reservations) release() {
	for _, conn := range *r {
		conn.Close()
	}
}

// network retries a bind for a moment. If another test is starting a program, the child process keeps a closed
// listener open between its fork and its exec.
type network struct{ rpc.TCP }

// Listen implements rpc.Network.
func (n network) Listen(ctx context.Context, protocol, addr string) (net.Listener, error) {
	deadline := time.Now().Add(time.Second)
	for {
		l, err := n.TCP.Listen(ctx, protocol, addr)
		if !errors.Is(err, syscall.EADDRINUSE) || time.Now().After(deadline) {
			return l, err
		}
		time.Sleep(pollInterval)
	}
}
