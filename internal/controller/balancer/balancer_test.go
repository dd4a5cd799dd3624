package balancer

import (
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/controller/planner"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestADrainCopiesEightReplicasPerNodeAtATime(t *testing.T) {
	onCluster(t, 3, times(20, 1), func(t *testing.T, c *cluster) {
		c.drain(1)
		c.run(time.Second)
		c.wantCopies("at first", 0, 8, 8)

		c.restartBalancer()
		c.run(time.Second)
		c.wantCopies("under a new controller", 0, 8, 8)

		c.finishCopies()
		c.run(time.Second)
		c.wantCopies("after the first copies", 0, 2, 2)

		c.finishCopies()
		c.run(time.Second)
		c.wantCounts(metadata.RoleReplica, 0, 10, 10)
	})
}

func TestADrainEndsWithThePreferredLeaders(t *testing.T) {
	onCluster(t, 3, [][]int32{{2, 1}, {2, 1}, {2, 3}, {3, 2}}, func(t *testing.T, c *cluster) {
		c.change(3, func(p *metadata.Partition) { p.Leader, p.LeaderEpoch = 2, 1 })
		c.drain(1)
		c.converge()
		c.wantCounts(metadata.RoleReplica, 0, 4, 4)
		c.wantCounts(metadata.RoleLeader, 0, 2, 2)
	})
}

func TestQueuedMovesAvoidADestinationThatHasBecomeSlow(t *testing.T) {
	onCluster(t, 3, times(20, 1), func(t *testing.T, c *cluster) {
		c.drain(1)
		c.run(time.Second)
		c.finishCopies()
		c.setStorage(2, clusterv1.Storage_STORAGE_SUSPECT)
		c.run(5 * time.Second)
		c.wantCopies("under the first plan", 0, 0, 2)
		c.run(6 * time.Second)
		c.wantCopies("after ten seconds", 0, 0, 4)
	})
}

func TestOnlyTheControllerMovesPartitions(t *testing.T) {
	onCluster(t, 2, times(1, 1), func(t *testing.T, c *cluster) {
		c.drain(1)
		c.deposed = true
		c.run(time.Minute)
		c.wantCopies("on another node", 0, 0)

		c.deposed = false
		c.run(time.Second)
		c.wantCopies("on the controller", 0, 1)
	})
}

func TestNodesThatJoinTogetherShareARebalance(t *testing.T) {
	onCluster(t, 2, times(6, 1), func(t *testing.T, c *cluster) {
		c.rebalance()
		c.run(4 * time.Second)
		c.addNode(3)
		c.run(4 * time.Second)
		c.wantCopies("while nodes join", 0, 0, 0)

		c.run(2 * time.Second)
		c.wantCopies("after five quiet seconds", 0, 2, 2)

		c.run(time.Minute)
		c.wantRebalancing("while the copies run", true)

		c.converge()
		c.wantRebalancing("after the copies", false)
		c.wantCounts(metadata.RoleReplica, 2, 2, 2)
	})
}

func TestARebalanceEvensOutTheLeaders(t *testing.T) {
	onCluster(t, 2, times(60, 1, 2), func(t *testing.T, c *cluster) {
		c.rebalance()
		c.converge()
		c.wantRebalancing("at the end", false)
		c.wantCounts(metadata.RoleLeader, 30, 30)
	})
}

func TestARebalanceWaitsForAHealthyCluster(t *testing.T) {
	restoreISR := func(c *cluster) { c.change(0, func(p *metadata.Partition) { p.ISR = p.Replicas }) }
	for _, tc := range []struct {
		name          string
		fault, remedy func(*cluster)
		waiting       string
	}{
		{"a node returns", func(c *cluster) { c.stop(4) }, func(c *cluster) { c.start(4) }, "node 4 is down"},
		{"a dead node is cordoned", func(c *cluster) { c.stop(4) }, func(c *cluster) { c.cordon(4) }, "node cordon 4"},
		{"the ISR recovers", func(c *cluster) { c.belowMinISR(0) }, restoreISR, "below their min ISR: orders-0"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onCluster(t, 4, times(6, 1, 2), func(t *testing.T, c *cluster) {
				tc.fault(c)
				c.rebalance()
				c.run(time.Minute)
				c.wantCopies("during the pause", 0, 0, 0, 0)
				c.wantRebalancing("during the pause", true)
				wantLines(t, c.status().GetAll().GetWaiting(), tc.waiting)

				tc.remedy(c)
				c.converge()
				c.wantRebalancing("after the remedy", false)
				if c.img.BrokerPartitionCount(3, metadata.RoleReplica) == 0 {
					t.Error("node 3 has received no replica")
				}
			})
		})
	}
}

func TestARebalanceKeepsAnOperatorsWork(t *testing.T) {
	for _, tc := range []struct {
		name string
		work func(*cluster)
		want []int
	}{
		{"none", func(*cluster) {}, []int{2, 2, 2}},
		{"a cordoned node", func(c *cluster) { c.cordon(3) }, []int{3, 3, 0}},
		{"an emptied node", func(c *cluster) { c.apply(metadata.NodeStateRecord(3, metadata.NodeEmptied)) }, []int{3, 3, 0}},
		{"pinned partitions", func(c *cluster) {
			for i := range 4 {
				c.change(i, func(p *metadata.Partition) { p.Pinned = true })
			}
		}, []int{4, 1, 1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onCluster(t, 3, times(6, 1), func(t *testing.T, c *cluster) {
				tc.work(c)
				c.rebalance()
				c.converge()
				c.wantRebalancing("at the end", false)
				c.wantCounts(metadata.RoleReplica, tc.want...)
			})
		})
	}
}

func TestARebalanceFollowsNewPartitionsThreeTimes(t *testing.T) {
	onCluster(t, 2, times(2, 1), func(t *testing.T, c *cluster) {
		c.rebalance()
		c.run(5 * time.Second)
		for range 1 + 3 {
			c.run(2 * time.Second)
			c.wantCopies("within the limit", 0, 1)
			c.addPartitions(times(2, 1))
			c.finishCopies()
		}
		c.run(2 * time.Second)
		c.wantRebalancing("after three more plans", false)
		c.wantCounts(metadata.RoleReplica, 6, 4)
	})
}

func TestUrgentMovesIgnoreTheLimitOfRefinements(t *testing.T) {
	for reason, want := range map[planner.Reason]int{
		planner.ForDrain: 1, planner.ForRacks: 1, planner.ForDisk: 1, planner.ForReplicas: 0, planner.ForLeaders: 0,
	} {
		next := &plan{rebalancing: true, moves: []planner.Move{{Reason: reason}}}
		next.succeed(&plan{refinements: 3}, activity{})
		if len(next.moves) != want {
			t.Errorf("the plan keeps %d moves for %s, want %d", len(next.moves), reason, want)
		}
	}
}

func TestAFullDiskStartsARebalance(t *testing.T) {
	for _, tc := range []struct {
		name string
		free map[int32]int64
		auto *bool
		want bool
	}{
		{"85 % full", map[int32]int64{1: 150, 2: 900}, nil, false},
		{"86 % full", map[int32]int64{1: 140, 2: 900}, nil, true},
		{"cluster.balance.auto=false", map[int32]int64{1: 140, 2: 900}, new(false), false},
		{"no other disk has room", map[int32]int64{1: 140, 2: 140}, nil, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onCluster(t, 2, times(4, 1), func(t *testing.T, c *cluster) {
				c.free, c.size = tc.free, map[int32]int64{0: 100, 1: 100, 2: 100, 3: 100}
				c.balancer.opts.Auto = tc.auto
				c.run(time.Second)
				c.wantRebalancing("after the check", tc.want)
			})
		})
	}
}

func TestADiskGetsTimeToReleaseMovedReplicas(t *testing.T) {
	onCluster(t, 2, times(8, 1), func(t *testing.T, c *cluster) {
		c.free = map[int32]int64{1: 140, 2: 1000}
		for i := range int32(8) {
			c.size[i] = 100
		}
		c.converge()
		moved := c.img.BrokerPartitionCount(2, metadata.RoleReplica)
		if moved == 0 {
			t.Fatal("no replica has left the full disk")
		}

		c.run(time.Minute) // file.delete.delay.ms
		c.wantCopies("while the files remain", 0, 0)
		wantLines(t, c.status().GetAll().GetWaiting(), "not deleted yet")

		c.free = map[int32]int64{1: 140 + 100*int64(moved), 2: 1000 - 100*int64(moved)}
		c.run(15 * time.Second)
		c.wantRebalancing("after the files are deleted", false)
		c.wantCounts(metadata.RoleReplica, 4, 4)
	})
}

// beforeFirstMove calls f between the balancer's first decision to move and the controller's.
func (c *cluster) beforeFirstMove(f func() *clusterv1.Answer) {
	c.intercept = func(cmd *clusterv1.Command) *clusterv1.Answer {
		if cmd.GetAlterPartitionReassignments() == nil {
			return nil
		}
		c.intercept = nil
		return f()
	}
}

func TestAMoveDoesNotOverwriteAConcurrentReassignment(t *testing.T) {
	onCluster(t, 3, times(1, 1), func(t *testing.T, c *cluster) {
		c.drain(1)
		c.beforeFirstMove(func() *clusterv1.Answer {
			c.reassign(byOperator, 0, 3) // the planner prefers node 2
			return nil
		})
		c.run(time.Minute)
		if p := c.partitions()[0]; !slices.Equal(p.Target(), []int32{3}) || p.Balancing {
			t.Errorf("the balancer has replaced the operator's move: %+v", p)
		}
	})
}

func TestAMoveIsRepeatedAfterAChangeOfTheISR(t *testing.T) {
	onCluster(t, 3, times(2, 1, 2), func(t *testing.T, c *cluster) {
		c.drain(2)
		c.beforeFirstMove(func() *clusterv1.Answer {
			c.change(0, func(p *metadata.Partition) { p.ISR = []int32{1} })
			return nil
		})
		c.run(time.Second)
		c.wantCopies("after the next step", 0, 0, 2)
	})
}

func TestARejectedMoveIsReportedAndPlannedAgain(t *testing.T) {
	onCluster(t, 2, times(1, 1), func(t *testing.T, c *cluster) {
		c.drain(1)
		c.beforeFirstMove(func() *clusterv1.Answer {
			rejection := &clusterv1.AlterPartitionReassignmentsAnswer_Partition{
				Code: int32(metadata.CodeInvalidReplicaAssignment), Message: "too few replicas are in sync",
			}
			return &clusterv1.Answer{Kind: &clusterv1.Answer_AlterPartitionReassignments{
				AlterPartitionReassignments: &clusterv1.AlterPartitionReassignmentsAnswer{
					Topics: []*clusterv1.AlterPartitionReassignmentsAnswer_Topic{
						{Partitions: []*clusterv1.AlterPartitionReassignmentsAnswer_Partition{rejection}},
					},
				},
			}}
		})
		c.run(time.Second)
		c.wantCopies("after the rejection", 0, 0)
		wantLines(t, c.status().GetDrains().GetWaiting(), "too few replicas are in sync")

		c.run(2 * time.Second)
		c.wantCopies("after the next plan", 0, 1)
	})
}
