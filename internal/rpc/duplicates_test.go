package rpc

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// withClone runs f with two nodes, and a second process of node 2 on host c. Node 1 has no image yet.
func withClone(t *testing.T, f func(t *testing.T, n *vnet.Network, a, original, clone *end)) {
	two(t, func(t *testing.T, n *vnet.Network, a, b *end) {
		id := identity(2)
		id.Incarnation = [16]byte{0xcc}
		clone := newEnd(t, n, "c", id)
		defer clone.stop()
		clone.book.SetPeers(map[int32]string{1: "a:5001"})
		a.book.SetMembers(map[int32][16]byte{1: dir(1), 2: dir(2)})
		a.server.HandleStreams(echo(make(chan Caller, 1)))
		for _, e := range []*end{a, b, clone} {
			raftv1.RegisterRaftServer(e.server, &voter{})
		}
		f(t, n, a, b, clone)
	})
}

func TestADuplicateIsRefusedWhileTheNodeIsAlive(t *testing.T) {
	withClone(t, func(t *testing.T, _ *vnet.Network, a, original, clone *end) {
		_, streamErr := clone.peers.Stream(t.Context(), 1, dir(1))
		for _, err := range []error{clone.greet(1), clone.ask(1, dir(1)), streamErr} { // before the original has ever called
			if address, epoch, ok := AsDuplicate(err); !ok || address != original.server.Addr().String() || epoch != 0 {
				t.Errorf("the clone gets %v", err)
			}
		}
		if a.peers.Met(2, clone.book.Self().Incarnation) {
			t.Error("the clone counts as a sign of life of node 2")
		}
		if err := original.ask(1, dir(1)); err != nil {
			t.Errorf("the original gets %v", err)
		}
		original.die()
		time.Sleep(rejectionHold)
		if err := clone.ask(1, dir(1)); err != nil {
			t.Errorf("after the end of the original, the clone gets %v", err)
		}
	})
}

func TestTheRegisteredProcessWins(t *testing.T) {
	withClone(t, func(t *testing.T, _ *vnet.Network, a, original, clone *end) {
		if err := original.ask(1, dir(1)); err != nil {
			t.Fatal(err)
		}
		a.book.SetRegistered(map[int32]Registration{2: {Entry{dir(2), "c:5001"}, clone.book.Self().Incarnation, 7}})
		if err := clone.ask(1, dir(1)); err != nil {
			t.Errorf("the registered process gets %v", err)
		}
		if _, epoch, _ := AsDuplicate(original.ask(1, dir(1))); epoch != 7 {
			t.Errorf("the replaced process is told of epoch %d, want 7", epoch)
		}
	})
}

// The response of a duplicate is no vote and no acknowledgment.
func TestADuplicateThatIsCalledDoesNotCount(t *testing.T) {
	withClone(t, func(t *testing.T, _ *vnet.Network, a, original, clone *end) {
		if err := original.ask(1, dir(1)); err != nil {
			t.Fatal(err)
		}
		a.book.SetLogged(map[int32]string{2: "c:5001"})
		if _, refused := asRejected(2, a.ask(2, dir(2))); !refused {
			t.Error("the response of the clone was accepted")
		}
		a.askUntil(2 * rejectionHold)
		if !a.peers.Met(2, original.book.Self().Incarnation) {
			t.Error("the next call has not reached the original")
		}
	})
}

// A restart in place waits for no other address of the node.
func TestARestartIsAdmittedQuickly(t *testing.T) {
	withClone(t, func(t *testing.T, n *vnet.Network, a, b, _ *end) {
		a.askUntil(time.Second)
		n.Host("silent")
		n.Between("a", "silent", vnet.Cut)
		a.book.SetLogged(map[int32]string{2: "silent:5001"})
		b.book.self.Incarnation = [16]byte{0xbb}
		began := time.Now()
		if err := b.ask(1, dir(1)); err != nil || time.Since(began) > 20*time.Millisecond {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestDuplicateAt(t *testing.T) {
	withClone(t, func(t *testing.T, _ *vnet.Network, _, _, clone *end) {
		for address, want := range map[string]bool{"b:5001": true, "c:5001": false, "a:5001": false, "b:5002": false} {
			if got := clone.peers.DuplicateAt(t.Context(), address); got != want {
				t.Errorf("%s: %v, want %v", address, got, want)
			}
		}
		if clone.log.count("identity mismatch") > 0 {
			t.Error("a former address that leads to the node itself is logged as an error")
		}
	})
}

// A cloned VM has the key of its original too.
func TestDuplicatesAreFoundWithTLS(t *testing.T) {
	secured(t, func(t *testing.T, _ *certstest.Authority, a, b *end) {
		a.book.SetMembers(map[int32][16]byte{1: dir(1), 2: dir(2)})
		id := identity(2)
		id.Incarnation = [16]byte{0xcc}
		clone := &end{t: t, book: NewBook(id)}
		clone.book.SetPeers(map[int32]string{1: "a:5001"})
		clone.peers = NewPeers(PeersOptions{Network: b.host, Book: clone.book, Logger: b.logger(), Security: b.secure})
		defer clone.peers.Close()
		if !clone.peers.DuplicateAt(t.Context(), "b:5001") {
			t.Error("the clone does not find its original")
		}
		if _, _, refused := AsDuplicate(clone.greet(1)); !refused {
			t.Error("the clone is not refused")
		}
	}, both(t))
}
