package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// fork gives every node of a world that is stopped a new cluster id.
func (w *world) fork() (clusterID string) {
	w.t.Helper()
	clusterID = NewClusterID()
	for _, n := range w.nodes {
		before := datadir.Meta{NodeID: n.id, ClusterID: n.identity.ClusterID, ForkedFrom: n.identity.ForkedFrom}
		if err := datadir.SaveMeta(n.fs, "data", &before); err != nil {
			w.t.Fatal(err)
		}
		for range 2 { // it may be repeated
			if err := Fork(n.fs, "data", n.options().Path, clusterID); err != nil {
				w.t.Fatal(err)
			}
		}
		after, err := datadir.LoadMeta(n.fs, "data")
		if err != nil {
			w.t.Fatal(err)
		}
		n.identity.ClusterID, n.identity.ForkedFrom = after.ClusterID, after.ForkedFrom
	}
	return clusterID
}

func TestAForkRunsBesideItsOriginal(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		topic, err := leader.create("orders")
		if err != nil {
			t.Fatal(err)
		}
		w.agree(time.Second)
		copies := w.cloneAll()
		defer copies.stopAll()
		copies.nodes[1].start() // before the fork, by mistake
		copies.nodes[1].exitsAsDuplicate()
		refusals := w.log.count("identity mismatch")

		clusterID := copies.fork()
		copies.nodes[1].start()
		copies.nodes[2].start()
		copies.within(3*time.Second, "two nodes of the fork serve", func() bool { return copies.nodes[1].c.Ready() && copies.nodes[2].c.Ready() })
		if b := copies.nodes[1].c.Image().Broker(3); !b.Fenced {
			t.Errorf("the fork sends clients to %v", b.Listeners)
		}
		copies.nodes[3].start()
		joiner := copies.newcomer(4, 1, 1)
		joiner.name, joiner.adjust = copyHost(4), func(o *Options) { o.Join = []string{copyHost(1) + ":5001"} }
		joiner.start()
		copies.awaitReady(5 * time.Second)
		if _, err := joiner.create("drill"); err != nil {
			t.Fatal(err)
		}
		copies.stopAll()
		copies.startAll()
		copies.awaitReady(5 * time.Second)
		for _, n := range copies.nodes {
			if img := n.c.Image(); img.ClusterID() != clusterID || img.TopicByID(topic) == nil {
				t.Errorf("node %d of the fork has cluster id %s, want %s, and topic %v", n.id, img.ClusterID(), clusterID, img.TopicByID(topic))
			}
		}
		w.checkUntouched()
		if w.log.count("identity mismatch") != refusals || w.log.count("node of another cluster") > 0 {
			t.Errorf("the fork has called the original:\n%s", w.log.tail(20))
		}
	})
}

// A fork stays at the addresses of its original, which is gone, and is forked again before it has ever run.
func TestAForkInPlace(t *testing.T) {
	for _, ids := range [][]int32{{1}, {1, 2, 3}} {
		bubble(t, ids, func(t *testing.T, w *world) {
			w.startAll()
			w.awaitReady(3 * time.Second)
			w.stopAll()
			w.fork()
			clusterID := w.fork()
			w.startAll()
			w.awaitReady(5 * time.Second)
			if got := w.nodes[1].c.Image().ClusterID(); got != clusterID {
				t.Errorf("cluster id %s, want %s", got, clusterID)
			}
		})
	}
}

func TestCheckFork(t *testing.T) {
	first, second := NewClusterID(), NewClusterID()
	for _, tt := range []struct {
		meta     datadir.Meta
		to, want string
	}{
		{datadir.Meta{}, first, "does not belong to a cluster"},
		{datadir.Meta{ClusterID: first}, first, "id of the original"},
		{datadir.Meta{ClusterID: second, ForkedFrom: []string{first}}, first, "id of the original"},
		{datadir.Meta{ClusterID: first}, "staging", "not a cluster id"},
		{datadir.Meta{ClusterID: first}, second + "\n", "not a cluster id"},
	} {
		if err := CheckFork(&tt.meta, tt.to); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v to %q: %v, want %q", tt.meta, tt.to, err, tt.want)
		}
	}
}
