package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/rpc"
)

// A node that is cut off lives on while another disk takes its place on another host. It ends when it is back.
func TestANodeEndsWhoseDiskWasReplacedElsewhere(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		w.startAll()
		w.awaitReady(3 * time.Second)
		old := w.nodes[3]
		w.net.Isolate(hostName(3))
		n := w.replace(3)
		w.nodes[9] = old
		n.adjust = func(o *Options) {
			o.ReplaceDisk, o.Network, o.RaftAddr = true, w.net.Host("elsewhere"), "elsewhere:5001"
		}
		n.start()
		w.awaitReady(20 * time.Second)
		if old.ended() {
			t.Fatalf("the node has ended while it was cut off: %v", old.err)
		}
		w.net.Heal()
		w.within(5*time.Second, "the old process ends", old.ended)
		if f := old.fatal(); f.Reason != ReasonUnwanted || !strings.Contains(f.Error(), "now has data directory "+rpc.FormatUUID(n.directory)) {
			t.Errorf("it ends with %v (%v)", f, f.Reason)
		}
	})
}
