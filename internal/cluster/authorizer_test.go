package cluster

import (
	"testing"
	"time"
)

// Nodes with other settings for rights say so, in both directions, and those that agree say nothing.
func TestNodesCompareTheirRights(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		for id, n := range w.nodes {
			n.adjust = func(o *Options) {
				if o.Authorizer = "a"; id == 3 {
					o.Authorizer = ""
				}
			}
		}
		w.startAll()
		w.awaitReady(10 * time.Second)
		const text = "authorization settings differ between nodes"
		w.within(10*time.Second, "all have compared", func() bool { return w.log.count(text) == 4 })
		w.nodes[3].stop()
		w.nodes[3].adjust = func(o *Options) { o.Authorizer = "a" }
		w.nodes[3].start()
		w.awaitReady(10 * time.Second)
		if n := w.log.count(text); n != 4 {
			t.Errorf("%d lines, and 4 before node 3 had the settings of the others", n)
		}
	})
}
