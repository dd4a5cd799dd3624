package raftrpc

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

func TestALeaderIsConfirmedWithoutAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.start()
		defer c.end()
		l := c.leader(2 * time.Second)
		index, term := l.must("x"), l.raft().CurrentTerm()
		last := l.raft().LastIndex()
		for range 50 {
			if err := l.instance().Confirm(term, index); err != nil {
				t.Fatal(err)
			}
		}
		c.net.Isolate(l.others()[0].name)
		start := time.Now()
		if err := l.instance().Confirm(term, index); err != nil || time.Since(start) > 10*time.Millisecond {
			t.Errorf("with one of two followers: %v after %v", err, time.Since(start))
		}
		if now := l.raft().LastIndex(); now != last {
			t.Errorf("the log has grown from entry %d to %d", last, now)
		}
		if l.instance().Confirm(term-1, index) == nil || l.others()[1].instance().Confirm(term, index) == nil {
			t.Error("the leader of another term was confirmed, or a follower")
		}
	})
}

// While the followers' disks stall, the gate answers heartbeats. Raft itself has to answer here, so the leader asks until it does.
func TestALeaderIsConfirmedByRaftItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.options.CallTimeout = 50 * time.Millisecond
		c.start()
		defer c.end()
		l := c.leader(2 * time.Second)
		index, term := l.must("x"), l.raft().CurrentTerm()
		c.converged(time.Second)
		const stall = 250 * time.Millisecond
		var stalled atomic.Int32
		for _, f := range l.others() {
			f.memory.SetHook(func(raftstore.Write) error {
				stalled.Add(1)
				time.Sleep(stall)
				return nil
			})
		}
		applied := make(chan error, 1)
		go func() { _, err := l.apply("y"); applied <- err }()
		c.within(time.Second, "both followers write", func() bool { return stalled.Load() == 2 })
		start := time.Now()
		if err := l.instance().Confirm(term, index); err != nil || time.Since(start) < stall-10*time.Millisecond {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		if err := <-applied; err != nil {
			t.Error(err)
		}
		for _, f := range l.others() {
			f.memory.SetHook(nil)
		}
	})
}

// The others have elected another leader. The old one does not know it yet, and is not confirmed, whether they can reach it or not.
func TestADeposedLeaderIsNotConfirmed(t *testing.T) {
	for name, part := range map[string]func(c *cluster, l *node){
		"cut off": func(c *cluster, l *node) { c.net.Isolate(l.name) },
		"heard by nobody": func(c *cluster, l *node) {
			for _, o := range l.others() {
				c.net.SetLink(o.name, l.name, vnet.Reset)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3)
				c.start()
				defer c.end()
				l := c.leader(2 * time.Second)
				index, term := l.must("before"), l.raft().CurrentTerm()
				part(c, l)
				if err := l.others()[0].instance().Campaign(t.Context(), CauseDead, nil); err != nil {
					t.Fatal(err)
				}
				c.within(100*time.Millisecond, "another leader", func() bool { return l.others()[0].raft().State() == raft.Leader })
				if l.raft().State() != raft.Leader {
					t.Fatal("the old leader knows it already: the test shows nothing")
				}
				if l.instance().Confirm(term, index) == nil {
					t.Error("confirmed")
				}
			})
		})
	}
}
