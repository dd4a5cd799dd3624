package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// A node goes on while the peers of its own cluster can be a majority with it, and ends when they cannot.
func TestPeersOfAnotherCluster(t *testing.T) {
	peers := []Peer{{ID: 2}, {ID: 3}}
	var s foreignPeers
	step := func(what string, peer int32, its string, stranger bool, ends string) {
		t.Helper()
		if got := s.record(peer, its, "own"); got != stranger {
			t.Errorf("%s: node %d is a stranger: %v", what, peer, got)
		}
		err := s.checkMajority("own", peers)
		var f *FatalError
		switch {
		case ends == "" && err != nil:
			t.Errorf("%s: %v", what, err)
		case ends != "" && (!errors.As(err, &f) || f.Reason != ReasonNotMember || !strings.Contains(f.Error(), ends)):
			t.Errorf("%s: %v, want one about %s", what, err, ends)
		}
	}
	step("a friend", 2, "own", false, "")
	step("one of two", 3, "other", true, "")
	step("both", 2, "other", true, "node 2, 3 in --peers belongs to cluster other")
	step("one has begun anew", 2, "", false, "")
	if err := s.checkMajority("own", nil); err != nil {
		t.Errorf("a single node: %v", err)
	}
}

// A single node does not found a cluster with --peers, and says how it gets other nodes.
func TestPeersOfASingleNode(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		n := w.nodes[1]
		n.peers = nil
		n.start()
		w.within(time.Second, "the node is ready", func() bool { return n.c.Ready() })
		n.stop()
		n.peers = []int32{2, 3}
		n.startRaft()
		w.within(time.Second, "it ends", n.ended)
		if f := n.fatal(); !f.Mistake() || !strings.Contains(f.Error(), "add them with --join") {
			t.Errorf("it ended with %v", f)
		}
	})
}

// The peers of a node may be others than it was founded with. It goes on if they belong to its cluster, and ends before it serves if they belong to another one.
func TestPeersOfANodeThatWasAlone(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		n := w.nodes[1]
		n.peers, w.nodes[2].peers, w.nodes[3].peers = nil, []int32{3}, []int32{2}
		n.start()
		w.within(time.Second, "the first node is ready", func() bool { return n.c.Ready() })
		joined := w.newcomer(4, n.id, 1)
		joined.start()
		w.within(5*time.Second, "the second node is ready", func() bool { return joined.c.Ready() })
		n.stop()
		n.peers = []int32{4}
		n.start()
		w.within(5*time.Second, "it is ready with a peer that has joined", func() bool { return n.c.Ready() })
		n.stop()

		w.nodes[2].start()
		w.nodes[3].start()
		w.within(3*time.Second, "two others are ready in a cluster of their own", func() bool { return w.nodes[2].c.Ready() && w.nodes[3].c.Ready() })
		n.peers = []int32{2, 3}
		n.startRaft()
		n.expectStrangers(t)
	})
}

// A node hangs up on nodes that are no members, but not while it asks them which cluster they belong to.
func TestPeersOfAnotherClusterThatAnswerLate(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		n := w.nodes[1]
		n.peers, w.nodes[2].peers, w.nodes[3].peers = nil, []int32{3}, []int32{2}
		w.startAll()
		w.within(3*time.Second, "both clusters are ready", func() bool { return n.c.Ready() && w.nodes[2].c.Ready() && w.nodes[3].c.Ready() })
		joined := w.newcomer(4, n.id, 1) // a node that has always been alone takes no --peers
		joined.start()
		w.within(5*time.Second, "another node has joined the first", func() bool { return joined.c.Ready() })
		n.stop()

		n.peers = []int32{2, 3}
		w.net.Between(hostName(1), hostName(2), vnet.Cut)
		w.net.Between(hostName(1), hostName(3), vnet.Cut)
		n.startRaft()
		// The question is asked before a round of introduce, and answered after it.
		time.Sleep(2*introduceEvery - handshakeTimeout/4)
		time.AfterFunc(handshakeTimeout/2, w.net.Heal)
		n.expectStrangers(t)
	})
}

// expectStrangers fails the test unless the node refuses to register because the nodes 2 and 3 belong to another cluster.
func (n *node) expectStrangers(t *testing.T) {
	t.Helper()
	_, err := n.c.Register(t.Context(), Broker{Directories: [][16]byte{n.directory}, PreviousEpoch: -1})
	var f *FatalError
	if !errors.As(err, &f) || f.Reason != ReasonNotMember || !strings.Contains(f.Error(), "node 2, 3 in --peers belongs to cluster") {
		t.Errorf("it registers: %v", err)
	}
}

func TestPlainErrors(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{errors.New("node 3 refuses: x"), "node 3 refuses: x"},
		{status.Error(codes.Unavailable, "node 3: Raft is starting or stopping"), "node 3: Raft is starting or stopping"},
		{
			status.Error(codes.Unavailable, `connection error: desc = "transport: Error while dialing: dial tcp 127.0.0.1:5002: connect: connection refused"`),
			"dial tcp 127.0.0.1:5002: connect: connection refused",
		},
	} {
		if got := errorText(c.err); got != c.want {
			t.Errorf("%v: %s", c.err, got)
		}
	}
}
