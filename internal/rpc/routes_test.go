package rpc

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// occupants are things other than a node that accept connections. Each serves until its listener is closed.
var occupants = map[string]func(net.Listener){
	"a proxy without a backend": closeEach,
	"a hung process":            func(net.Listener) {},
	"another gRPC service": func(l net.Listener) {
		s := grpc.NewServer()
		defer s.Stop()
		_ = s.Serve(l)
	},
}

func closeEach(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		c.Close()
	}
}

// occupy has an occupant serve the Raft port of a host, until the network is closed.
func occupy(t *testing.T, h *vnet.Host, serve func(net.Listener)) {
	t.Helper()
	l, err := h.Listen(t.Context(), "tcp", ":5001")
	if err != nil {
		t.Fatal(err)
	}
	go serve(l)
}

// A node has left two addresses at which something else accepts connections. It is found again after a restart,
// during which its own port refuses and the other two do not.
func TestARouteIsKeptOnlyAfterTheNodeHasResponded(t *testing.T) {
	for name, serve := range occupants {
		t.Run(name, func(t *testing.T) {
			two(t, func(t *testing.T, n *vnet.Network, a, b *end) {
				occupy(t, n.Host("first"), serve)
				occupy(t, n.Host("second"), serve)
				a.book.SetPeers(map[int32]string{2: "first:5001"})
				a.book.SetLogged(map[int32]string{2: "second:5001"})
				a.book.SetHandshake(2, Entry{Directory: dir(2), Address: "b:5001"})
				meet(t, a, b)
				b.stopServer()
				for range 5 {
					if a.ask(2, dir(2)) == nil {
						t.Fatal("a stopped node has responded")
					}
				}
				b.listen()
				raftv1.RegisterRaftServer(b.server, &voter{})
				a.askUntil(3 * time.Second)
			})
		})
	}
}

func TestAStreamFindsTheNodeBehindAnAddressThatAccepts(t *testing.T) {
	for name, serve := range occupants {
		t.Run(name, func(t *testing.T) {
			two(t, func(t *testing.T, n *vnet.Network, a, b *end) {
				occupy(t, n.Host("first"), serve)
				a.book.SetLogged(map[int32]string{2: "first:5001"})
				b.server.HandleStreams(echo(make(chan Caller, 2)))
				for _, wantStream := range []bool{false, true, true} {
					c, err := a.peers.Stream(t.Context(), 2, dir(2))
					if (err == nil) != wantStream {
						t.Fatalf("error %v, want a stream: %v", err, wantStream)
					}
					if err == nil {
						c.Close()
					}
				}
			})
		})
	}
}

type dialCounter struct {
	Network
	dials atomic.Int64
}

func (d *dialCounter) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	d.dials.Add(1)
	return d.Network.DialContext(ctx, network, address)
}

// dialRate returns how many connections e opens in a second, while do runs every few milliseconds.
func dialRate(e *end, do func()) int64 {
	const seconds = 5
	counter := e.peers.opts.Network.(*dialCounter)
	before := counter.dials.Load()
	for end := time.Now().Add(seconds * time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		do()
	}
	return (counter.dials.Load() - before) / seconds
}

func TestADeadNodeIsNotFlooded(t *testing.T) {
	for name, serve := range occupants {
		t.Run(name, func(t *testing.T) {
			two(t, func(t *testing.T, _ *vnet.Network, a, b *end) {
				a.peers.opts.Network = &dialCounter{Network: a.host}
				meet(t, a, b)
				b.die()
				b.host.Up()
				occupy(t, b.host, serve)
				if rate := dialRate(a, func() { _ = a.ask(2, dir(2)) }); rate > 10 {
					t.Errorf("%d connections a second", rate)
				}
			})
		})
	}
}

// A node can call this one, and its own port is blocked. Its calls must not cancel the backoff every time.
func TestANodeThatOnlyCallsIsNotFlooded(t *testing.T) {
	two(t, func(t *testing.T, n *vnet.Network, a, b *end) {
		a.peers.opts.Network = &dialCounter{Network: a.host}
		raftv1.RegisterRaftServer(a.server, &voter{})
		n.SetLink("a", "b", vnet.Refuse)
		if a.ask(2, dir(2)) == nil {
			t.Fatal("a blocked port has responded")
		}
		rate := dialRate(a, func() {
			if err := b.ask(1, dir(1)); err != nil {
				t.Fatal(err)
			}
		})
		if rate > 20 {
			t.Errorf("%d connections a second", rate)
		}
	})
}

// A node that is killed fails all calls in flight without an identity, like a server that is no node.
func TestCallsThatFailTogetherProveNoMismatch(t *testing.T) {
	two(t, func(t *testing.T, n *vnet.Network, a, _ *end) {
		occupy(t, n.Host("other"), occupants["another gRPC service"])
		a.book.SetPeers(map[int32]string{3: "other:5001"})
		var calls sync.WaitGroup
		for range 2 * anonymousInARow {
			calls.Go(func() { _ = vote(t, a, 3) })
		}
		calls.Wait()
		if a.log.count("identity mismatch") > 0 {
			t.Error("a mismatch is logged after one round of calls")
		}
		for range anonymousInARow - 1 {
			_ = vote(t, a, 3)
		}
		if a.log.count("identity mismatch") != 1 {
			t.Error("no mismatch is logged after consecutive calls")
		}
	})
}
