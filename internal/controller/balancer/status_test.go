package balancer

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestStatusSumsUpTheRemainingWork(t *testing.T) {
	onCluster(t, 2, times(10, 1), func(t *testing.T, c *cluster) {
		for i := range int32(10) {
			c.size[i], c.copied[i] = 100, 30
		}
		c.drain(1)
		if work := c.status().GetDrains(); !work.GetPlanning() {
			t.Errorf("before the first plan: %v", work)
		}
		c.run(time.Second)
		work := c.status().GetDrains()
		if work.GetPlanning() || work.GetPartitions() != 10 || work.GetInProgress() != 8 || work.GetBytes() != 8*70+2*100 {
			t.Errorf("with eight partial copies and two queued ones: %v", work)
		}

		c.deposed = true
		if _, err := c.balancer.Status(t.Context()); !errors.Is(err, ErrNotController) {
			t.Errorf("on another node: %v", err)
		}
	})
}

func TestAStalledDrainNamesItsCause(t *testing.T) {
	for _, tc := range []struct {
		name  string
		fault func(*cluster)
		want  []string
	}{
		{"none", func(*cluster) {}, nil},
		{"a dead destination", func(c *cluster) { c.stop(2) }, []string{"paused while node 2 is down", "orders-0; start the node, or run 'chronik-server node cordon 2'"}},
		{"a slow destination", func(c *cluster) { c.setStorage(2, clusterv1.Storage_STORAGE_SUSPECT) }, []string{"the disk of node 2 is slow"}},
		{"an offline directory", func(c *cluster) {
			b := *c.img.Broker(2)
			b.MetadataDirectory = directory(2)
			c.apply(metadata.BrokerRecord(&b))
			c.change(0, func(p *metadata.Partition) {
				p.Directories = slices.Clone(p.Directories)
				p.Directories[slices.Index(p.Replicas, 2)] = directory(9)
			})
		}, []string{"a data directory of node 2 is offline"}},
		{"no leader", func(c *cluster) { c.stop(1) }, []string{"there is no leader"}},
		{"an operator's move", func(c *cluster) {
			c.reassign(byOperator, 0, 3)
			c.setStorage(3, clusterv1.Storage_STORAGE_FULL)
		}, []string{"fix the disk, or cancel the moves with 'chronik-server partition cancel'"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onCluster(t, 3, times(1, 1), func(t *testing.T, c *cluster) {
				c.drain(1)
				c.run(time.Second)
				c.wantCopies("before the fault", 0, 1, 0)
				tc.fault(c)
				c.run(2 * time.Second)
				wantLines(t, c.status().GetDrains().GetWaiting(), tc.want...)

				var warnings []string
				for _, p := range c.balancer.Problems() {
					if !p.Warning {
						t.Errorf("a waiting move makes the cluster unhealthy: %s", p.Message)
					}
					warnings = append(warnings, p.Message)
				}
				wantLines(t, warnings, tc.want...)
			})
		})
	}
}

func TestPreview(t *testing.T) {
	remove := nodeChange(2, metadata.NodeDecommissioning)
	for _, tc := range []struct {
		name      string
		state     func(*cluster)
		change    *clusterv1.BalanceChange
		copies    int32
		notes     []string
		rejection string
	}{
		{name: "a removal", change: remove, copies: 3},
		{name: "a rebalance", change: rebalanceChange(), copies: 2},
		{name: "a cordon", change: nodeChange(2, metadata.NodeCordoned)},
		{name: "a rebalance without a destination", state: func(c *cluster) { c.cordon(3) }, change: rebalanceChange(), notes: []string{"node uncordon 3"}},
		{name: "too few nodes", state: func(c *cluster) { c.cordon(3) }, change: remove, rejection: "topic alter orders --replication-factor 1"},
		{name: "too little space", state: func(c *cluster) { c.free[3] = 150 }, change: remove, rejection: "enough free disk space for orders-0, orders-1, orders-2"},
		{name: "an unknown node", change: nodeChange(9, metadata.NodeDraining), rejection: "node 9 does not exist"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onCluster(t, 3, times(3, 1, 2), func(t *testing.T, c *cluster) {
				c.size = map[int32]int64{0: 100, 1: 100, 2: 100}
				if tc.state != nil {
					tc.state(c)
				}
				before := c.img
				plan, err := c.balancer.Preview(t.Context(), tc.change)
				if err != nil || c.img != before {
					t.Fatalf("the preview has failed or changed the metadata: %v", err)
				}
				if plan.GetCopies() != tc.copies || plan.GetBytes() != 100*int64(tc.copies) || (plan.GetCode() != 0) != (tc.rejection != "") {
					t.Errorf("got %v, want %d copies and the rejection %q", plan, tc.copies, tc.rejection)
				}
				wantLines(t, []string{plan.GetMessage()}, tc.rejection)
				wantLines(t, plan.GetNotes(), tc.notes...)
			})
		})
	}
}
