package objectstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// separate sets the round trip between all nodes.
func (w *writer) separate(roundTrip time.Duration) {
	for _, from := range w.Nodes {
		for _, to := range w.Nodes {
			if from != to {
				w.Slow(from.Name, to.Name, roundTrip/2)
			}
		}
	}
}

func TestDistantNodesWriteCompletePoints(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 3)
		w.CreateTopic("orders", 3, 3)
		var offsets []int64
		for i, roundTrip := range []time.Duration{40 * time.Millisecond, 150 * time.Millisecond} {
			w.separate(roundTrip)
			w.Produce("orders", 0, "a")
			offsets = append(offsets, int64(i))
			for range 3 {
				w.wantOffsets(w.nextPoint(false), "orders", 0, offsets...)
			}
		}
		for _, p := range w.points() {
			if p.Partial {
				t.Errorf("point %d is partial", p.ID)
			}
		}

		w.set("backup.hold.max.ms", "100")
		wait.For(t, "the cause", func() error {
			if cause := w.backupStatus().GetError(); !strings.Contains(cause, "raise backup.hold.max.ms") {
				return fmt.Errorf("the status has the error %q", cause)
			}
			return nil
		})
		w.set("backup.hold.max.ms", "1000")
		w.nextPoint(false)
	})
}
