package cluster

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

func copyHost(id int32) string { return fmt.Sprintf("copy%d", id) }

// clone returns a node on another host, with a copy of n's disk and with n's settings. The test has to stop it.
func (n *node) clone() *node {
	c := &node{
		w: n.w, id: n.id, name: copyHost(n.id), directory: n.directory, peers: n.peers, identity: n.identity,
		fs: n.fs.CrashClone(n.w.rng), disk: n.disk.Clone(), starts: n.starts + 50,
	}
	n.w.net.Host(c.name)
	return c
}

// cloneAll returns a world on the same network, with a clone of every node. Their --peers name only each other.
func (w *world) cloneAll() *world {
	copies := &world{t: w.t, net: w.net, rng: w.rng, log: w.log, nodes: map[int32]*node{}}
	for id, n := range w.nodes {
		c := n.clone()
		c.w, copies.nodes[id] = copies, c
		c.adjust = func(o *Options) {
			for i := range o.Peers {
				o.Peers[i].Address = copyHost(o.Peers[i].ID) + ":5001"
			}
		}
	}
	return copies
}

func (w *world) stopAll() {
	for _, n := range w.nodes {
		n.stopIfStarted()
	}
}

func (n *node) stopIfStarted() {
	if n.c != nil {
		n.stop()
	}
}

// exitsAsDuplicate waits until a process has exited because it is a duplicate.
func (n *node) exitsAsDuplicate() {
	n.w.t.Helper()
	n.w.within(3*time.Second, "the duplicate exits", n.ended)
	if f := n.fatal(); !f.Mistake() || !strings.Contains(f.Error(), "this data directory is a duplicate") {
		n.w.t.Errorf("it exits with %v (%v)", f, f.Reason)
	}
	n.crash()
}

// checkUntouched fails the test if a node has exited, or knows an address or a topic of a copy.
func (w *world) checkUntouched() {
	w.t.Helper()
	for _, n := range w.nodes {
		if n.c == nil {
			continue
		}
		if n.ended() {
			w.t.Fatalf("node %d has exited: %v", n.id, n.err)
		}
		img := n.c.Image()
		for _, b := range img.Brokers() {
			if addresses, _ := n.c.book.Addresses(b.ID); strings.Contains(fmt.Sprint(b.RaftAddr, b.Listeners, addresses), "copy") {
				w.t.Fatalf("node %d has node %d at %s, %v and %v", n.id, b.ID, b.RaftAddr, b.Listeners, addresses)
			}
		}
		if img.TopicByName("drill") != nil {
			w.t.Fatalf("node %d has the topic of the copy", n.id)
		}
	}
}

func TestACloneDoesNotDisplaceItsOriginal(t *testing.T) {
	for name, prepare := range map[string]func(w *world, original, clone *node){
		"at its own address": func(*world, *node, *node) {},
		"that advertises the address of the original": func(_ *world, original, clone *node) {
			clone.adjust = func(o *Options) { o.RaftAddr = original.name + ":5001" }
		},
		"that reaches only the other nodes": func(w *world, original, clone *node) {
			w.net.Between(original.name, clone.name, vnet.Cut)
		},
		"that was recovered into a new generation": func(w *world, original, clone *node) {
			w.net.Between(original.name, clone.name, vnet.Cut)
			clone.recover()
		},
	} {
		for _, role := range []string{"leader", "follower"} {
			t.Run(name+"/"+role, func(t *testing.T) {
				threeBrokers(t, func(t *testing.T, w *world, leader *node) {
					original := map[string]*node{"leader": leader, "follower": w.followers(leader)[0]}[role]
					w.agree(time.Second)
					clone := original.clone()
					defer clone.stopIfStarted()
					prepare(w, original, clone)
					log := leader.c.member.current.Load().raft
					term, index := log.CurrentTerm(), log.LastIndex()
					clone.start()
					clone.exitsAsDuplicate()
					w.checkUntouched()
					if log.CurrentTerm() != term || log.LastIndex() != index {
						t.Errorf("the log went from entry %d in term %d to entry %d in term %d", index, term, log.LastIndex(), log.CurrentTerm())
					}

					original.stop() // the clone's supervisor tries again in this moment
					clone.start()
					clone.exitsAsDuplicate()
					original.start()
					w.awaitReady(3 * time.Second)
					w.checkUntouched()
				})
			})
		}
	}
}

// The operator follows the advice of the error: the original is stopped for good, and the mark is deleted.
func TestACloneReplacesItsOriginalOnRequest(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		original := w.followers(leader)[0]
		clone := original.clone()
		w.nodes[original.id], w.nodes[9] = clone, original
		clone.start()
		clone.exitsAsDuplicate()
		original.stop()
		delete(w.nodes, 9)
		mark := filepath.Join(clone.options().Path, duplicateName)
		if !strings.HasSuffix(clone.err.Error(), "delete "+mark) {
			t.Errorf("the error does not name %s: %v", mark, clone.err)
		}
		if err := clone.fs.Remove(mark); err != nil {
			t.Fatal(err)
		}
		clone.start()
		w.awaitReady(3 * time.Second)
	})
}

// A node that nobody can reach may be replaced by a copy of its disk. It is the duplicate when it is back.
func TestAnOriginalThatWasReplacedExits(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		original := w.followers(leader)[0]
		defer original.stopIfStarted()
		clone := original.clone()
		w.net.Isolate(original.name)
		w.nodes[original.id] = clone
		clone.start()
		w.awaitReady(10 * time.Second)
		epoch := clone.c.lifecycle.epoch.Load()
		w.net.Heal()
		original.exitsAsDuplicate()
		time.Sleep(2 * time.Second)
		if !clone.c.Ready() || clone.c.lifecycle.epoch.Load() != epoch {
			t.Errorf("the replacement has lost its place: %v", clone.err)
		}
	})
}

// The originals that are down cannot tell their copies that they are copies, and the others cannot tell those
// copies from nodes that have moved.
func TestACopyOfTheClusterLeavesTheOriginalAlone(t *testing.T) {
	for _, down := range [][]int32{nil, {2}, {1, 2}, {1, 2, 3}} {
		t.Run(fmt.Sprint("down ", down), func(t *testing.T) {
			if len(down) != 2 {
				skipShort(t)
			}
			threeBrokers(t, func(t *testing.T, w *world, _ *node) {
				w.stopAll()
				copies := w.cloneAll()
				defer copies.stopAll()
				w.startAll()
				w.awaitReady(5 * time.Second)
				for _, id := range down {
					w.nodes[id].crash()
				}
				for range 2 { // after the first round, copies with a majority are registered at their new addresses
					copies.startAll()
					time.Sleep(2 * time.Second)
					if len(down) >= 2 {
						if _, err := copies.nodes[1].create("drill"); err != nil && copies.nodes[1].c.Image().TopicByName("drill") == nil {
							t.Fatal(err)
						}
					}
					w.checkUntouched()
					copies.stopAll()
				}
				copies.startAll()
				time.Sleep(2 * time.Second)
				for _, id := range down {
					w.nodes[id].start()
				}
				w.awaitReady(5 * time.Second)
				w.checkUntouched()
			})
		})
	}
}

// Every node moves, one after the other, and nobody updates --peers. The last one has no valid address in it.
func TestNodesMoveWithStalePeers(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, _ *node) {
		for _, id := range w.ids() {
			n := w.nodes[id]
			n.crash()
			n.name += "b"
			n.start()
			w.awaitReady(3 * time.Second)
		}
	})
}

// --peers of a node that has moved names one node by an alias, and the leader not at all.
func TestAMovedNodeFindsItsClusterByAnAlias(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		n, other := w.followers(leader)[0], w.followers(leader)[1]
		n.crash()
		n.name = "moved"
		alias := fmt.Sprintf("10.0.0.%d:5001", other.id)
		n.adjust = func(o *Options) { o.Peers = []Peer{{other.id, alias}, {leader.id, "gone:5001"}} }
		for range 2 {
			n.start()
			w.awaitReady(3 * time.Second)
			n.crash()
			alias = "gone:5002" // the next start needs the stored addresses
		}
		if k := w.log.count("ignoring stored addresses"); k != 1 {
			t.Errorf("%d warnings, want one at the first start", k)
		}
	})
}
