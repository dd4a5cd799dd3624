package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"github.com/chronik-stream/chronik/internal/config"
)

// The two addresses that localhost means.
const loopback4, loopback6 = "127.0.0.1", "::1"

// freePortTries is how often another free port is tried until one is free at both loopback addresses.
const freePortTries = 10

// listen binds an address of the node. If it is one of the two loopback addresses, listen binds the other one too, unless that is a listener's own: most
// machines resolve localhost to ::1 first, and many clients try only that address.
func (n *Node) listen(ctx context.Context, network, addr string) (net.Listener, error) {
	for try := 1; ; try++ {
		asked, err := n.env.Network.Listen(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		other := otherLoopback(asked.Addr())
		if other == "" || n.hasListener(other) {
			return asked, nil
		}
		second, err := n.env.Network.Listen(ctx, network, other)
		if err == nil {
			return &loopbacks{Listener: asked, other: second, accepted: make(chan accepted), closed: make(chan struct{})}, nil
		}
		if noSuchAddress(err) { // a machine without IPv6, or without IPv4
			return asked, nil
		}
		if _, port, _ := net.SplitHostPort(addr); port == "0" && try < freePortTries {
			asked.Close()
			continue
		}
		n.log.Warn("cannot bind second loopback address; clients that resolve localhost to it cannot connect",
			"bound", asked.Addr().String(), "not_bound", other, "error", err,
			"advice", "stop the process that uses the port there, or choose another port")
		return asked, nil
	}
}

// hasListener reports whether a listener for clients is to be bound to an address.
func (n *Node) hasListener(addr string) bool {
	return slices.ContainsFunc(slices.Concat(n.cfg.Listeners(), n.cfg.RegistryListeners()), func(l config.Listener) bool {
		ip := net.ParseIP(l.Host)
		return ip != nil && net.JoinHostPort(ip.String(), strconv.Itoa(int(l.Port))) == addr
	})
}

// otherLoopback returns the same port at the other loopback address, "" if the address is neither.
func otherLoopback(a net.Addr) string {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return ""
	}
	switch port := strconv.Itoa(tcp.Port); tcp.IP.String() {
	case loopback4:
		return net.JoinHostPort(loopback6, port)
	case loopback6:
		return net.JoinHostPort(loopback4, port)
	}
	return ""
}

// noSuchAddress reports whether the machine does not have the address, or no address of its family.
func noSuchAddress(err error) bool {
	const windowsFamily = syscall.Errno(10047)
	var unsuitable *net.AddrError
	return errors.Is(err, addressNotAvailable[0]) || errors.Is(err, addressNotAvailable[1]) ||
		errors.Is(err, syscall.EAFNOSUPPORT) || errors.Is(err, windowsFamily) || errors.As(err, &unsuitable)
}

// loopbacks accepts connections at both loopback addresses; Addr returns the one that was asked for. It has a goroutine for each, from the
// first Accept until Close.
type loopbacks struct {
	net.Listener
	other     net.Listener
	startOnce sync.Once
	closeOnce sync.Once
	accepted  chan accepted
	closed    chan struct{}
}

type accepted struct {
	conn net.Conn
	err  error
}

// Accept implements net.Listener.
func (l *loopbacks) Accept() (net.Conn, error) {
	l.startOnce.Do(func() {
		go l.acceptFrom(l.Listener)
		go l.acceptFrom(l.other)
	})
	select {
	case a := <-l.accepted:
		return a.conn, a.err
	case <-l.closed:
		return nil, fmt.Errorf("accept on %s: %w", l.Addr(), net.ErrClosed)
	}
}

// acceptFrom passes the connections of one of the two listeners to Accept.
func (l *loopbacks) acceptFrom(from net.Listener) {
	for {
		conn, err := from.Accept()
		select {
		case l.accepted <- accepted{conn, err}:
		case <-l.closed:
			if err == nil {
				conn.Close()
			}
			return
		}
	}
}

// Close implements net.Listener.
func (l *loopbacks) Close() (err error) {
	l.closeOnce.Do(func() {
		close(l.closed)
		err = errors.Join(l.Listener.Close(), l.other.Close())
	})
	return err
}
