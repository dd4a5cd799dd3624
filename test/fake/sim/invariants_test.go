package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// invariants checks properties that involve several nodes, or one node over time.
type invariants struct {
	c        *testcluster.Cluster
	digests  map[uint64]uint64     // image index -> digest, of any node
	index    map[*node.Node]uint64 // the highest index that a process of a node has published
	leaders  map[uint64]int32      // term -> who was the active controller
	epochs   map[partition]epochAt // the newest leader epoch seen
	states   map[stateKey]metadata.Partition
	leads    map[stateKey]int32 // who leads in a leader epoch
	clusters map[string]bool    // cluster ids seen

	supervise func() // restarts nodes that have ended by themselves; may be nil
}

type partition struct {
	topic [16]byte
	index int32
}

// stateKey names a state of a partition by its partition epoch, or a leadership by its leader epoch.
type stateKey struct {
	partition
	epoch int32
}

// epochAt is a partition's leader epoch in the image of an index.
type epochAt struct {
	index uint64
	epoch int32
}

func newInvariants(c *testcluster.Cluster) *invariants {
	return &invariants{
		c: c, digests: map[uint64]uint64{}, index: map[*node.Node]uint64{}, leaders: map[uint64]int32{},
		epochs: map[partition]epochAt{}, clusters: map[string]bool{}, states: map[stateKey]metadata.Partition{}, leads: map[stateKey]int32{},
	}
}

// check compares the present images of the nodes with each other and with earlier ones.
func (v *invariants) check(t *testing.T) {
	t.Helper()
	for _, n := range v.c.Nodes {
		process := n.Node()
		if process == nil {
			continue
		}
		img := process.Image()
		if img.Index() == v.index[process] {
			continue // it was checked
		}
		if d, ok := v.digests[img.Index()]; ok && d != img.Digest() {
			t.Errorf("%s: image at index %d has digest %x, another node's had %x", n.Name, img.Index(), img.Digest(), d)
		}
		v.digests[img.Index()] = img.Digest()
		if img.Index() < v.index[process] {
			t.Errorf("%s: its image went back from index %d to %d", n.Name, v.index[process], img.Index())
		}
		v.index[process] = img.Index()
		unchangedByClones(t, n, img)
		if id, term := img.Controller(); term > 0 {
			if other, ok := v.leaders[term]; ok && other != id {
				t.Errorf("%s: node %d was the controller of term %d, and node %d too", n.Name, id, term, other)
			}
			v.leaders[term] = id
		}
		v.clusters[img.ClusterID()] = true
		if len(v.clusters) > 1 {
			t.Errorf("%s: cluster id %s, and there was another", n.Name, img.ClusterID())
		}
		for topic := range img.Topics() {
			for _, p := range topic.Partitions {
				at := partition{topic.ID, p.Index}
				seen := v.epochs[at]
				if img.Index() > seen.index && p.LeaderEpoch < seen.epoch || img.Index() < seen.index && p.LeaderEpoch > seen.epoch {
					t.Errorf("%s: %s-%d has leader epoch %d at index %d, and %d at index %d", n.Name, topic.Name, p.Index, p.LeaderEpoch, img.Index(), seen.epoch, seen.index)
				}
				if img.Index() > seen.index {
					v.epochs[at] = epochAt{img.Index(), p.LeaderEpoch}
				}
				v.state(t, n, img, topic, p)
			}
		}
	}
}

// state checks one partition of an image.
func (v *invariants) state(t *testing.T, n *testcluster.Node, img *metadata.Image, topic *metadata.Topic, p *metadata.Partition) {
	t.Helper()
	wrong := func(format string, args ...any) {
		t.Errorf("%s: %s-%d at index %d: %s: %+v", n.Name, topic.Name, p.Index, img.Index(), fmt.Sprintf(format, args...), *p)
	}
	at := partition{topic.ID, p.Index}
	if before, ok := v.states[stateKey{at, p.PartitionEpoch}]; ok && !sameState(&before, p) {
		wrong("in the same partition epoch it was %+v", before)
	}
	v.states[stateKey{at, p.PartitionEpoch}] = *p
	if before, ok := v.leads[stateKey{at, p.LeaderEpoch}]; ok && before != p.Leader {
		wrong("in the same leader epoch its leader was %d", before)
	}
	v.leads[stateKey{at, p.LeaderEpoch}] = p.Leader
	for i, b := range p.ISR {
		if !slices.Contains(p.Replicas, b) || slices.Contains(p.ISR[:i], b) {
			wrong("the ISR is not a part of the replicas")
		}
		if img.Broker(b) == nil {
			wrong("broker %d is in the ISR, and unknown", b)
		}
	}
	// Other members may be fenced as long as the controller has not heard enough of the rest.
	if p.Leader >= 0 && (!slices.Contains(p.ISR, p.Leader) || img.Broker(p.Leader).Fenced) {
		wrong("the leader is fenced, or not in the ISR")
	}
}

func sameState(a, b *metadata.Partition) bool {
	return a.Leader == b.Leader && a.LeaderEpoch == b.LeaderEpoch && slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.ISR, b.ISR) &&
		slices.Equal(a.ELR, b.ELR) && slices.Equal(a.Adding, b.Adding) && slices.Equal(a.Removing, b.Removing) && a.Durable == b.Durable && a.Recovering == b.Recovering
}

// settled waits until all nodes show the same image, in which every broker is in service and every
// partition has a leader.
func (v *invariants) settled(t *testing.T) {
	t.Helper()
	began := time.Now()
	for deadline := began.Add(10 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		if v.supervise != nil {
			v.supervise()
		}
		if i := slices.IndexFunc(v.c.Nodes, func(n *testcluster.Node) bool { return !n.Ready() }); i >= 0 {
			if time.Since(began) > time.Minute {
				t.Fatalf("%s is not ready a minute after the end of all faults", v.c.Nodes[i].Name)
			}
			deadline = time.Now().Add(10 * time.Second)
			continue
		}
		v.check(t)
		missing := v.missing()
		if missing == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Errorf("all nodes are ready for 10 s after the end of all faults: %s", missing)
			return
		}
	}
}

// missing describes what keeps the cluster from being healthy; "" if it is healthy.
func (v *invariants) missing() string {
	first := v.c.Nodes[0].Node().Image()
	for _, n := range v.c.Nodes {
		img := n.Node().Image()
		if img.Index() != first.Index() || img.Digest() != first.Digest() {
			return fmt.Sprintf("the image of %s is at index %d, that of %s at %d", n.Name, img.Index(), v.c.Nodes[0].Name, first.Index())
		}
		if b := first.Broker(n.ID); b == nil || b.Fenced {
			return n.Name + " is fenced"
		}
	}
	for topic := range first.Topics() {
		for _, p := range topic.Partitions {
			if p.Leader < 0 {
				return fmt.Sprintf("%s-%d has no leader", topic.Name, p.Index)
			}
		}
	}
	return ""
}
