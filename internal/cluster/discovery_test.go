package cluster

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/rpc"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// pod returns a node with an empty disk and the configuration that all nodes share: the same --peers, and what adjust sets.
func (w *world) pod(id int32, peers []int32, adjust func(*Options)) *node {
	n := w.newNode(id, peers)
	if old := w.nodes[id]; old != nil {
		n.directory[12], n.starts = old.directory[12]+1, old.starts
	}
	n.adjust = func(o *Options) {
		o.Listed = slices.Contains(peers, id)
		if adjust != nil {
			adjust(o)
		}
	}
	w.nodes[id] = n
	return n
}

// startPods starts nodes with empty disks, and waits until all nodes serve.
func (w *world) startPods(ids, peers []int32, adjust func(*Options)) {
	w.t.Helper()
	for _, id := range ids {
		w.pod(id, peers, adjust).start()
	}
	w.awaitReady(20 * time.Second)
}

func (w *world) checkOneCluster(id string) {
	w.t.Helper()
	for _, n := range w.nodes {
		if got := n.c.ClusterID(); got != id {
			w.t.Errorf("node %d is in cluster %q, want %q", n.id, got, id)
		}
	}
	w.agree(5 * time.Second)
}

// exitsWith waits until a node exits, and takes it out of the world.
func (n *node) exitsWith(text string) {
	n.w.t.Helper()
	n.w.within(10*time.Second, "the node exits", n.ended)
	if f := n.fatal(); !strings.Contains(f.Error(), text) {
		n.w.t.Errorf("node %d exited with %q, want %q", n.id, f, text)
	}
	n.stop()
	delete(n.w.nodes, n.id)
}

func TestOneConfigurationForAllNodes(t *testing.T) {
	peers := []int32{0, 1, 2}
	template := func(o *Options) {
		o.ReplaceDiskAuto, o.ClusterID = true, "ciWo7IWazngRchmPES6q5A=="
		o.Join = []string{"n0:5001", "n3:5001", "n9:5001"} // node 9 does not exist
	}
	bubble(t, []int32{0, 1, 2, 3, 4}, func(t *testing.T, w *world) {
		for _, id := range []int32{4, 3, 2, 1} {
			w.pod(id, peers, template).start()
		}
		time.Sleep(6 * time.Second)
		w.startPods([]int32{0}, peers, template)
		w.checkOneCluster("ciWo7IWazngRchmPES6q5A==")
		if got := initialVoterIDs(w.nodes[4].c.Image().InitialVoters()); !slices.Equal(got, peers) {
			t.Errorf("the initial voters are %v", got)
		}
		for _, id := range []int32{0, 3} {
			w.nodes[id].crash()
			w.startPods([]int32{id}, peers, template)
		}
		w.checkOneCluster("ciWo7IWazngRchmPES6q5A==")
	})
}

// Without replace.disk.auto, an empty directory is taken for a volume that is not mounted.
func TestAnEmptyDiskIsNotReplacedUnasked(t *testing.T) {
	peers := []int32{0, 1, 2}
	bubble(t, nil, func(t *testing.T, w *world) {
		w.startPods([]int32{0, 1, 2, 3}, peers, nil)
		for _, id := range []int32{0, 3} {
			w.nodes[id].crash()
			n := w.pod(id, peers, nil)
			n.start()
			n.exitsWith("--replace-disk")
		}
	})
}

// The only initial voter loses its disk after the cluster has grown. It needs no other node to bootstrap again.
func TestTheOnlyInitialVoterStartsNoSecondCluster(t *testing.T) {
	peers, auto := []int32{0}, func(o *Options) { o.ReplaceDiskAuto = true }
	bubble(t, nil, func(t *testing.T, w *world) {
		w.startPods([]int32{0, 1, 2}, peers, auto)
		w.awaitVoters(10*time.Second, 0, 1, 2)
		id := w.nodes[0].c.ClusterID()
		w.nodes[0].crash()
		w.startPods(peers, peers, auto)
		w.checkOneCluster(id)
	})
}

// replaceInitialVoters grows a cluster from the nodes 0 to 2 to the nodes 3 to 5, and returns its id.
func (w *world) replaceInitialVoters(later func(*Options)) string {
	w.t.Helper()
	peers := []int32{0, 1, 2}
	w.startPods(peers, peers, nil)
	w.startPods([]int32{3, 4, 5}, peers, later)
	for _, id := range peers {
		w.nodes[id].stop()
		w.within(10*time.Second, "the node is unregistered", func() bool { return w.nodes[3].unregister(id) == "" })
		w.within(10*time.Second, "three voters", func() bool { return len(w.voters()) == 3 })
	}
	return w.nodes[3].c.ClusterID()
}

func TestRemovedInitialVotersStartNoSecondCluster(t *testing.T) {
	peers := []int32{0, 1, 2}
	t.Run("the cluster calls them", func(t *testing.T) {
		bubble(t, nil, func(t *testing.T, w *world) {
			id := w.replaceInitialVoters(nil)
			w.startPods(peers, peers, nil)
			w.checkOneCluster(id)
		})
	})
	t.Run("they find the cluster behind one name", func(t *testing.T) {
		skipShort(t)
		bubble(t, nil, func(t *testing.T, w *world) {
			id := w.replaceInitialVoters(func(o *Options) { o.Peers, o.Join = nil, []string{"n0:5001"} })
			w.startPods(peers, peers, func(o *Options) { o.Join, o.Network = []string{"all:5001"}, headless{o.Network, w} })
			w.checkOneCluster(id)
		})
	})
}

// headless resolves the name "all" to the nodes 0 to 3, as a Kubernetes service does.
type headless struct {
	rpc.Network
	w *world
}

func (h headless) LookupNetIP(_ context.Context, _, host string) (ips []netip.Addr, _ error) {
	names := []string{host}
	if host == "all" {
		names = []string{"n0", "n1", "n2", "n3"}
	}
	for _, name := range names {
		ip, _ := netip.AddrFromSlice(h.w.net.Host(name).IP())
		ips = append(ips, ip)
	}
	return ips, nil
}

// All voters lose their disks. The node that is left has no leader, and its data must not be abandoned.
func TestNoSecondClusterBesideOneWithoutAQuorum(t *testing.T) {
	skipShort(t)
	peers, auto := []int32{0, 1, 2}, func(o *Options) { o.ReplaceDiskAuto = true }
	bubble(t, nil, func(t *testing.T, w *world) {
		w.startPods([]int32{0, 1, 2, 3}, peers, auto)
		for _, id := range peers {
			w.nodes[id].crash()
		}
		for _, id := range peers {
			w.pod(id, peers, auto).start()
		}
		time.Sleep(15 * time.Second)
		for _, id := range peers {
			if got := w.nodes[id].c.ClusterID(); got != "" {
				t.Errorf("node %d is in cluster %s", id, got)
			}
		}
	})
}

func TestBootstrapWaitsForASilentJoinAddress(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		w.net.Host("elsewhere")
		n := w.pod(0, []int32{0}, func(o *Options) { o.Join = []string{"elsewhere:5001"} })
		w.net.Host(n.name)
		w.net.Between(n.name, "elsewhere", vnet.Cut)
		n.start()
		time.Sleep(time.Minute)
		if n.c.ClusterID() != "" || !strings.Contains(w.log.String(), "a cluster may be running at the --join address elsewhere:5001") {
			t.Fatalf("cluster %q\n%s", n.c.ClusterID(), w.log.tail(5))
		}
		w.net.Heal()
		w.awaitReady(time.Minute)
	})
}

func TestJoinAwaitAllWaitsForAStoppedNode(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		var firstAddr, secondAddr string
		first := w.pod(0, []int32{0}, func(o *Options) { o.Join, o.JoinAwaitAll = []string{secondAddr}, true })
		second := w.pod(1, nil, func(o *Options) { o.Join = []string{firstAddr} })
		firstAddr, secondAddr = first.name+":5001", second.name+":5001"
		w.net.Host(second.name)
		first.start()
		time.Sleep(time.Minute)
		if id := first.c.ClusterID(); id != "" {
			t.Fatalf("bootstrapped cluster %s while the other node was stopped", id)
		}
		second.start()
		w.awaitReady(time.Minute)
	})
}

func TestPresetClusterID(t *testing.T) {
	preset := func(id string) func(*Options) { return func(o *Options) { o.ClusterID = id } }
	t.Run("initial voters disagree", func(t *testing.T) {
		bubble(t, nil, func(t *testing.T, w *world) {
			first, second := w.pod(0, []int32{0, 1}, preset("one")), w.pod(1, []int32{0, 1}, nil)
			first.start()
			time.Sleep(time.Second)
			second.start()
			first.exitsWith(`node 0 has cluster.id="one", but node 1 has ""`)
		})
	})
	t.Run("another cluster", func(t *testing.T) {
		bubble(t, nil, func(t *testing.T, w *world) {
			peers := []int32{0}
			w.startPods(peers, peers, preset("one"))
			n := w.pod(1, peers, preset("two"))
			n.start()
			n.exitsWith("cluster.id is two, but node 0 belongs to cluster one;")
			w.startPods([]int32{1}, peers, nil)
			w.checkOneCluster("one")

			o := w.nodes[1].options()
			o.ClusterID = "two"
			if _, err := New(o); err == nil || !strings.Contains(err.Error(), "the data directory belongs to cluster one") {
				t.Errorf("got %v", err)
			}
		})
	})
	// Compose files are copied with their CLUSTER_ID.
	t.Run("two clusters with one id", func(t *testing.T) {
		bubble(t, nil, func(t *testing.T, w *world) {
			w.startPods([]int32{0}, []int32{0}, preset("same"))
			w.startPods([]int32{1}, []int32{1}, preset("same"))
			c := w.nodes[0].c
			c.book.AddPeer(1, "n1:5001")
			if h, err := c.handshake(t.Context(), 1); err != nil || h.GetRemoved() {
				t.Errorf("the other cluster takes node 0 for a former member: %v", err)
			}
			var refused *rpc.RejectedError
			if err := c.probe(t.Context(), 1); !errors.As(err, &refused) {
				t.Errorf("the other cluster accepts a call: %v", err)
			}
		})
	})
}
