package rpc

import (
	"sync"
	"testing"
	"time"

	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// deaths collects what a node is told of ended processes.
type deaths struct {
	mu  sync.Mutex
	all [][16]byte
}

func (d *deaths) watch(e *end) {
	e.peers.opts.OnGone = func(id int32, incarnation [16]byte) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.all = append(d.all, incarnation)
	}
}

func (d *deaths) count() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.all)
}

// meet makes a call from a to b, so that there is a connection.
func meet(t *testing.T, a, b *end) {
	t.Helper()
	raftv1.RegisterRaftServer(b.server, &voter{})
	if err := a.ask(2, dir(2)); err != nil {
		t.Fatal(err)
	}
}

// die ends the process of e as kill -9 does.
func (e *end) die() {
	e.host.Down()
	e.served = make(chan error, 1)
	e.served <- nil
}

func TestTheEndOfAProcessIsKnownAtOnce(t *testing.T) {
	two(t, func(t *testing.T, _ *vnet.Network, a, b *end) {
		var d deaths
		d.watch(a)
		meet(t, a, b)
		if a.peers.Gone(2, identity(2).Incarnation) {
			t.Error("a process that answers counts as gone")
		}
		b.die()
		time.Sleep(20 * time.Millisecond)
		if d.count() != 1 || d.all[0] != identity(2).Incarnation || !a.peers.Gone(2, identity(2).Incarnation) {
			t.Errorf("after 20 ms the end of the process was told %d times: %v", d.count(), d.all)
		}
		if a.peers.Gone(2, [16]byte{9}) {
			t.Error("another process of the node counts as gone")
		}
	})
}

// A process may take a while to end: some connections are closed before the port is.
func TestAPortThatClosesLate(t *testing.T) {
	two(t, func(t *testing.T, n *vnet.Network, a, b *end) {
		var d deaths
		d.watch(a)
		meet(t, a, b)
		n.Between("a", "b", vnet.Reset)
		n.Between("a", "b", vnet.Up)
		time.Sleep(300 * time.Millisecond)
		if d.count() != 0 {
			t.Fatal("a process whose port is open counts as gone")
		}
		b.die()
		time.Sleep(20 * time.Millisecond)
		if d.count() != 1 {
			t.Errorf("the end of the process was told %d times", d.count())
		}
	})
}

// Connections break for many reasons. Only a port that refuses tells of the end of its process.
func TestBrokenConnectionsAreNoDeath(t *testing.T) {
	for name, break_ := range map[string]func(n *vnet.Network){
		"reset":               func(n *vnet.Network) { n.Between("a", "b", vnet.Reset); n.Between("a", "b", vnet.Up) },
		"reset, then silence": func(n *vnet.Network) { n.Between("a", "b", vnet.Reset); n.Between("a", "b", vnet.Cut) },
		"silence":             func(n *vnet.Network) { n.Between("a", "b", vnet.Cut) },
	} {
		t.Run(name, func(t *testing.T) {
			two(t, func(t *testing.T, n *vnet.Network, a, b *end) {
				var d deaths
				d.watch(a)
				meet(t, a, b)
				break_(n)
				time.Sleep(5 * time.Second)
				if d.count() != 0 {
					t.Error("a living process counts as gone")
				}
				n.Heal()
			})
		})
	}
}

// A port that refuses while its process lives deceives this node once, and then not for ten minutes.
func TestFalseEvidenceIsNotTrustedAgain(t *testing.T) {
	two(t, func(t *testing.T, n *vnet.Network, a, b *end) {
		var d deaths
		d.watch(a)
		deceive := func() {
			t.Helper()
			if err := a.ask(2, dir(2)); err != nil {
				t.Fatal(err)
			}
			n.Between("a", "b", vnet.Reset)
			n.Between("a", "b", vnet.Refuse)
			time.Sleep(2 * time.Second)
			n.Heal()
			time.Sleep(time.Second)
		}
		meet(t, a, b)
		deceive()
		if d.count() != 1 {
			t.Fatalf("%d deaths, want that of the first deception", d.count())
		}
		deceive()
		if d.count() != 1 || a.peers.Gone(2, identity(2).Incarnation) {
			t.Errorf("%d deaths, and gone is %v: the same deception works twice", d.count(), a.peers.Gone(2, identity(2).Incarnation))
		}
		time.Sleep(distrustTime)
		deceive()
		if d.count() != 2 {
			t.Errorf("%d deaths: a port is never trusted again", d.count())
		}
	})
}
