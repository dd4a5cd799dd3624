package cluster

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/raftstore"
)

// Equally slow disks make a cluster slow, and do not change its leader.
func TestSlowDisks(t *testing.T) {
	for _, c := range []struct {
		nodes []int32
		delay time.Duration // of each write
		long  bool
	}{
		{[]int32{1}, 2 * time.Second, false},
		{[]int32{1, 2, 3}, 400 * time.Millisecond, false},
		{[]int32{1, 2, 3}, 10 * time.Millisecond, true},
		{[]int32{1, 2, 3}, 160 * time.Millisecond, true},
		{[]int32{1, 2, 3}, 2 * time.Second, true},
	} {
		t.Run(fmt.Sprint(len(c.nodes), " nodes, ", c.delay), func(t *testing.T) {
			if c.long {
				skipShort(t)
			}
			bubble(t, c.nodes, func(t *testing.T, w *world) {
				for _, n := range w.nodes {
					n.disk.SetHook(func(raftstore.Write) error { time.Sleep(c.delay); return nil })
				}
				w.startAll()
				w.awaitReady(5*time.Second + 30*c.delay) // the first election may be split
				leader := w.leader()
				_, term := leader.c.Leader()
				for i := range 6 {
					start := time.Now()
					if _, err := w.nodes[c.nodes[i%len(c.nodes)]].create(fmt.Sprint("t", i)); err != nil {
						t.Fatal(err)
					}
					// All disks write at once. The answer waits a while for a node that is one write behind; an entry of a start may be before the first.
					most := 20*time.Millisecond + c.delay + min(c.delay, awaitBrokersTimeout)
					if i == 0 {
						most += c.delay
					}
					if took := time.Since(start); took > most {
						t.Errorf("creating topic %d took %v, want at most %v", i, took, most)
					}
				}
				if _, now := leader.c.Leader(); w.leader() != leader || now != term {
					t.Errorf("the leadership of term %d was lost, the term is %d", term, now)
				}
				for _, n := range w.nodes {
					if !n.c.Ready() {
						t.Errorf("node %d is fenced", n.id)
					}
				}
			})
		})
	}
}

// One late write at the first start, as on a machine that is busy.
func TestTheFoundingEntryIsLate(t *testing.T) {
	for _, nodes := range [][]int32{{1}, {1, 2, 3}} {
		bubble(t, nodes, func(t *testing.T, w *world) {
			var stores atomic.Int32
			w.nodes[1].disk.SetHook(func(write raftstore.Write) error {
				if write.Operation == "store" && stores.Add(1) == 1 {
					time.Sleep(350 * time.Millisecond)
				}
				return nil
			})
			w.startAll()
			w.awaitReady(2 * time.Second)
			if stores.Load() == 0 {
				t.Error("no entry was late")
			}
		})
	}
}

// A leader waits for its slow disk if the disks of a majority are slow too. It steps down if
// the others are faster.
func TestLeaderWithTheSlowestDiskStepsDown(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		slow := func(n *node, d time.Duration) {
			n.disk.SetHook(func(raftstore.Write) error { time.Sleep(d); return nil })
		}
		term := func() uint64 { _, term := leader.c.Leader(); return term }
		followers := w.followers(leader)
		began := term()
		slow(leader, 900*time.Millisecond)
		slow(followers[0], 700*time.Millisecond) // with the leader's, a majority of slow disks
		if _, err := leader.create("waits"); err != nil {
			t.Fatal(err)
		}
		if w.leader() != leader || term() != began {
			t.Error("a leader was deposed without anybody who could do without it")
		}
		slow(followers[0], 0)
		go func() { _, _ = leader.create("yields") }()
		w.within(900*time.Millisecond, "another leader", func() bool {
			l, now := followers[0].c.Leader()
			return now > began && l != NoNode && l != leader.id
		})
	})
}
