package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/socket"
)

// Network creates listeners and connections. It is TCP in production, and a virtual network in tests.
type Network interface {
	// Listen binds an address, as net.ListenConfig does.
	Listen(ctx context.Context, network, address string) (net.Listener, error)
	// DialContext resolves the name and connects, as net.Dialer does.
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// userTimeout is how long data between nodes may stay unacknowledged before the kernel closes the connection
// (TCP_USER_TIMEOUT, on Linux). Without it, a broken path is detected only after about 15 minutes, and calls
// keep waiting on the old connection even when the path works again.
//
// Connections of Kafka clients do not use it: a consumer that stops reading for a second to process its records
// would lose its connection.
const userTimeout = time.Second

// TCP is the operating system's network.
type TCP struct{}

// Listen implements Network.
func (TCP) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	var c net.ListenConfig
	return c.Listen(ctx, network, address)
}

// listener sets userTimeout on the connections that it accepts from other nodes.
type listener struct{ net.Listener }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if s, ok := c.(syscall.Conn); ok {
		if raw, err := s.SyscallConn(); err == nil {
			_ = control("", "", raw) // the connection works without it
		}
	}
	return socket.Wrap(c), nil
}

// DialContext implements Network. Name resolution may take as long as ctx allows, and connecting at most
// connectTimeout.
func (TCP) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	d := net.Dialer{Control: control}
	c, _, err := connect(ctx, addresses, func(ctx context.Context, a netip.Addr) (net.Conn, error) {
		return d.DialContext(ctx, network, net.JoinHostPort(a.Unmap().String(), port))
	})
	return socket.Wrap(c), err
}

// listenError adds the remedy to the error of a failed Listen.
func listenError(address string, err error) error {
	var resolve *net.DNSError
	var parse *net.AddrError
	switch {
	case errors.Is(err, errAddressInUse):
		return fmt.Errorf("the Raft port %s is in use by another process, possibly another chronik-server; "+
			"stop it, or choose another port with --raft-addr or raft.addr: %w", address, err)
	case errors.Is(err, errAddressNotAvailable):
		return fmt.Errorf("the Raft address %s is not an address of this machine; set --raft-addr or raft.addr to a local interface address, or to "+
			"0.0.0.0 for all interfaces: %w", address, err)
	case errors.Is(err, errAccess):
		return fmt.Errorf("this user is not permitted to bind the Raft port %s; choose a port above 1023 with --raft-addr or raft.addr: %w", address, err)
	case errors.As(err, &resolve) && resolve.Temporary():
		return fmt.Errorf("cannot resolve the host of the Raft address %s; check this machine's DNS, or set --raft-addr or raft.addr to an IP address: %w",
			address, err)
	case errors.As(err, &resolve), errors.As(err, &parse):
		return fmt.Errorf("invalid Raft address %s; --raft-addr must be host:port, such as 0.0.0.0:5001: %w", address, err)
	}
	return fmt.Errorf("cannot listen on the Raft address %s: %w", address, err)
}
