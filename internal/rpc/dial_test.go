package rpc

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// resolver is a network with slow name resolution; IP addresses need none.
type resolver struct {
	Network
	takes atomic.Int64 // nanoseconds; negative: there is no answer, and an error after as long
	moved atomic.Pointer[string]
}

func (r *resolver) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	if takes := r.takes.Load(); net.ParseIP(host) == nil && takes != 0 {
		select {
		case <-time.After(time.Duration(max(takes, -takes))):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if takes < 0 {
			return nil, &net.DNSError{Err: "server misbehaving", Name: host, IsTemporary: true}
		}
		if moved := r.moved.Load(); moved != nil {
			address = *moved
		}
	}
	return r.Network.DialContext(ctx, network, address)
}

// slowNames runs f with two nodes, the first of which has slow name resolution.
func slowNames(t *testing.T, f func(t *testing.T, n *vnet.Network, names *resolver, a, b *end)) {
	synctest.Test(t, func(t *testing.T) {
		n := vnet.New(vnet.Latency(time.Millisecond))
		a, b := newEnd(t, n, "a", identity(1)), newEnd(t, n, "b", identity(2))
		names := &resolver{Network: a.host}
		a.peers.Close()
		a.peers = NewPeers(PeersOptions{Network: names, Book: a.book, Logger: a.logger()})
		a.book.SetPeers(map[int32]string{2: "b:5001"})
		raftv1.RegisterRaftServer(b.server, &voter{})
		f(t, n, names, a, b)
		a.stop()
		b.stop()
		n.Close()
	})
}

// askUntil calls a node until it answers or the time is over, and returns how long that took.
func (e *end) askUntil(limit time.Duration) time.Duration {
	e.t.Helper()
	began := time.Now()
	for {
		err := e.ask(2, dir(2))
		took := time.Since(began)
		if err == nil {
			return took
		}
		if took > limit {
			e.t.Fatalf("after %v: %v", took, err)
		}
		time.Sleep(time.Millisecond) // a node that has refused is not called at all for a while
	}
}

// Resolving a name may take as long as it does when the first name server is down.
func TestNodesWithSlowNamesMeet(t *testing.T) {
	for _, takes := range []time.Duration{250 * time.Millisecond, 400 * time.Millisecond, 5 * time.Second, 15 * time.Second} {
		slowNames(t, func(t *testing.T, _ *vnet.Network, names *resolver, a, _ *end) {
			names.takes.Store(int64(takes))
			if took := a.askUntil(takes + time.Second); took > takes+100*time.Millisecond {
				t.Errorf("a name that takes %v: connected after %v", takes, took)
			}
		})
	}
}

// A node that was reached once is reached again while no name can be resolved.
func TestTheLastAddressIsKept(t *testing.T) {
	for _, takes := range []time.Duration{5 * time.Second, -time.Millisecond, -5 * time.Second} {
		slowNames(t, func(t *testing.T, _ *vnet.Network, names *resolver, a, b *end) {
			a.askUntil(time.Second)
			names.takes.Store(int64(takes))
			for range 2 {
				b.stopServer()
				b.host.Down()
				b.host.Up()
				b.listen()
				raftv1.RegisterRaftServer(b.server, &voter{})
				if took := a.askUntil(time.Second); took > 500*time.Millisecond {
					t.Errorf("a name that takes %v: connected again after %v", takes, took)
				}
			}
		})
	}
}

// If another node has got the old address of a node, even one of another cluster, the name leads to the new address.
func TestTheLastAddressOfAnotherNodeIsLeft(t *testing.T) {
	stranger := identity(2)
	stranger.ClusterID, stranger.DirectoryID = "another", dir(9)
	for _, other := range []Identity{identity(3), stranger} {
		slowNames(t, func(t *testing.T, n *vnet.Network, names *resolver, a, b *end) {
			a.askUntil(time.Second)
			moved := newEnd(t, n, "c", identity(2))
			raftv1.RegisterRaftServer(moved.server, &voter{})
			there := "c:5001"
			names.moved.Store(&there)
			names.takes.Store(int64(time.Second))
			b.stopServer()
			b.host.Down()
			b.host.Up()
			b.book = NewBook(other)
			b.listen()
			raftv1.RegisterRaftServer(b.server, &voter{})
			a.askUntil(5 * time.Second)
			moved.stop()
		})
	}
}

// An address that leads to another node does not prevent a connection through a slow name.
func TestASlowNameWinsAgainstAWrongAddress(t *testing.T) {
	slowNames(t, func(t *testing.T, n *vnet.Network, names *resolver, a, _ *end) {
		other := newEnd(t, n, "c", identity(3))
		raftv1.RegisterRaftServer(other.server, &voter{})
		a.book.SetHandshake(2, Entry{Directory: dir(2), Address: other.server.Addr().String()})
		names.takes.Store(int64(time.Second))
		a.askUntil(5 * time.Second)
		other.stop()
	})
}

// The system accepts connections for a process that hangs, which sends nothing on them. The process is reached again when it goes on.
func TestAConnectionWithoutAnAnswerIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := vnet.New(vnet.Latency(time.Millisecond))
		l, err := n.Host("b").Listen(t.Context(), "tcp", ":5001")
		if err != nil {
			t.Fatal(err)
		}
		a := newEnd(t, n, "a", identity(1))
		a.book.SetPeers(map[int32]string{2: "b:5001"})
		connections := make(chan net.Conn, 2)
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					close(connections)
					return
				}
				connections <- c
			}
		}()
		for range 5 { // calls, 400 ms each
			if a.ask(2, dir(2)) == nil {
				t.Error("answered")
			}
		}
		if k := len(connections); k != 2 {
			t.Errorf("%d connections in 2 s, want 2", k)
		}
		l.Close()
		for c := range connections {
			c.Close()
		}
		a.stop()
		n.Close()
	})
}
