package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A supervisor starts a node again around the moment of its removal. Either the removal is rejected and the node
// serves, or the node stays out, and can join again on an empty directory as its error says.
func TestARemovedNodeStaysOut(t *testing.T) {
	removals, step := 0, usualTrip
	if testing.Short() {
		step *= 8
	}
	for headStart := time.Duration(0); headStart < 16*usualTrip; headStart += step {
		threeBrokers(t, func(t *testing.T, w *world, leader *node) {
			n := w.newcomer(4, 1, 1)
			n.start()
			w.awaitReady(3 * time.Second)
			n.stop()
			w.within(3*time.Second, "the node is missed", func() bool { return !leader.c.responses(4) })
			answer := make(chan *clusterv1.Answer)
			go func() {
				a, _, _ := leader.c.Unregister(t.Context(), 4)
				answer <- a
			}()
			time.Sleep(time.Second - headStart) // the leader waits a second for a sign of life
			n.start()
			if a := <-answer; a.GetCode() != 0 {
				if serverOf(leader.c.configuration(), 4) == nil {
					t.Fatalf("%v ahead: the node is no member, and the removal is rejected: %s", headStart, a.GetMessage())
				}
				w.awaitReady(3 * time.Second)
				return
			}
			removals++
			w.within(5*time.Second, "the removed node exits", n.ended)
			if f := n.fatal(); !f.Mistake() || !strings.Contains(f.Error(), "was removed from cluster") {
				t.Errorf("%v ahead: it exits with %v", headStart, f)
			}
			if b := leader.c.ctl.Image().Broker(4); b != nil {
				t.Fatalf("%v ahead: it is registered again: %+v", headStart, b)
			}
			n.crash()
			w.newcomer(4, 1, 2).start()
			w.awaitReady(3 * time.Second)
		})
	}
	if removals == 0 {
		t.Error("no removal has succeeded: the test shows nothing")
	}
}

func TestInitialVoterFindsItsRemovalInItsOwnLog(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		c := w.nodes[3].c
		conf := c.configuration()
		own := *serverOf(conf, 3)
		remaining := slices.DeleteFunc(slices.Clone(conf.Servers), func(s raft.Server) bool { return s == own })
		err := c.setMembers(raft.Configuration{Servers: remaining})
		if err == nil || !strings.Contains(err.Error(), "node 3 was removed from cluster") {
			t.Errorf("got %v", err)
		}
	})
}
