package balancer

import (
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestWhenAStoppedNodeIsRemoved(t *testing.T) {
	for _, tc := range []struct {
		name                     string
		uploads, dead, successor bool
		removed                  bool
	}{
		{name: "it stops during the verification", uploads: true},
		{name: "the controller changes too", uploads: true, successor: true},
		{name: "it was dead before", uploads: true, dead: true, removed: true},
		{name: "nothing is tiered", successor: true, removed: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onCluster(t, 3, times(1, 1, 2), func(t *testing.T, c *cluster) {
				if tc.uploads {
					c.apply(metadata.TierRecord(topicID, 0, metadata.TierPointer{Version: 1, End: 10}))
				}
				c.kept = map[int32]int64{3: 100}
				if tc.dead {
					c.stop(3)
				}
				c.run(time.Second)
				c.do(metadata.BalanceCommand(nodeChange(3, metadata.NodeDecommissioning)))
				c.run(time.Second)
				if !tc.dead {
					c.stop(3)
				}
				if tc.successor {
					c.restartBalancer()
				}
				c.run(time.Minute)
				if got := slices.Contains(c.departed, 3); got != tc.removed {
					t.Fatalf("the node is removed: %t, want %t", got, tc.removed)
				}
				if tc.removed {
					return
				}
				wantLines(t, c.status().GetAll().GetWaiting(), "cluster unregister 3")
				if problems := c.balancer.Problems(); len(problems) != 1 {
					t.Errorf("got the problems %v, want one", problems)
				}

				c.kept = nil
				c.start(3)
				c.run(time.Second)
				if !slices.Contains(c.departed, 3) {
					t.Error("the node is not removed after its verification")
				}
			})
		})
	}
}

func TestADrainNamesTheLogsThatItsNodeKeeps(t *testing.T) {
	onCluster(t, 3, times(1, 1, 2), func(t *testing.T, c *cluster) {
		c.kept = map[int32]int64{3: 100}
		c.drain(3)
		wantLines(t, c.status().GetDrains().GetWaiting(), "node 3 keeps the logs")
		c.kept = nil
		wantLines(t, c.status().GetDrains().GetWaiting())
	})
}
