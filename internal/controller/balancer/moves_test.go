package balancer

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/controller/planner"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func move(index int32, reason planner.Reason, to ...int32) planner.Move {
	return planner.Move{Topic: topicName, Partition: index, From: []int32{1, 2}, To: to, Size: 100, Reason: reason}
}

func TestWhenAMoveStarts(t *testing.T) {
	const starts, waits, dropped = "starts", "waits", "is dropped"
	pin := func(c *cluster) { c.change(0, func(p *metadata.Partition) { p.Pinned = true }) }
	for _, tc := range []struct {
		name  string
		state func(*cluster)
		// The outcomes of a move of partition 0 from node 2 to node 3, by its reason.
		balance, disk, drain string
	}{
		{"a healthy cluster", func(*cluster) {}, starts, starts, starts},
		{"another node is down", func(c *cluster) { c.stop(4) }, waits, waits, waits},
		{"a cordoned node is down", func(c *cluster) {
			c.stop(4)
			c.cordon(4)
		}, starts, starts, starts},
		{"the replica to replace is down", func(c *cluster) { c.stop(2) }, waits, starts, starts},
		{"the destination is down", func(c *cluster) {
			c.stop(2)
			c.stop(3)
		}, waits, waits, waits},
		{"the destination is slow", func(c *cluster) { c.setStorage(3, clusterv1.Storage_STORAGE_SUSPECT) }, waits, waits, waits},
		{"the destination is full", func(c *cluster) { c.setStorage(3, clusterv1.Storage_STORAGE_FULL) }, waits, waits, waits},
		{"the copy just fits", func(c *cluster) { c.free[3] = 200 }, starts, starts, starts},
		{"the copy needs the reserve", func(c *cluster) { c.free[3] = 199 }, waits, waits, waits},
		{"an operator's copy needs the space", func(c *cluster) {
			c.free[3], c.size[1] = 200, 1
			c.reassign(byOperator, 1, 1, 3)
		}, waits, waits, waits},
		{"another partition is below its min ISR", func(c *cluster) { c.belowMinISR(1) }, waits, waits, starts},
		{"the move restores the min ISR", func(c *cluster) { c.belowMinISR(0) }, waits, starts, starts},
		{"the partition has no leader", func(c *cluster) {
			c.change(0, func(p *metadata.Partition) { p.Leader, p.LeaderEpoch, p.ISR = metadata.NoLeader, 1, nil })
		}, waits, waits, waits},
		{"the partition is pinned", pin, dropped, dropped, starts},
		{"the partition has other replicas by now", func(c *cluster) { c.reassign(byBalancer, 0, 1, 4) }, dropped, dropped, dropped},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onCluster(t, 4, times(2, 1, 2), func(t *testing.T, c *cluster) {
				c.rebalance()
				tc.state(c)
				for reason, want := range map[planner.Reason]string{
					planner.ForReplicas: tc.balance, planner.ForDisk: tc.disk, planner.ForDrain: tc.drain,
				} {
					got := dropped
					switch start, wait := c.due(move(0, reason, 1, 3)); {
					case len(start) > 0:
						got = starts
					case len(wait) > 0:
						got = waits
					}
					if got != want {
						t.Errorf("a move for %s %s, want that it %s", reason, got, want)
					}
				}
			})
		})
	}
}

func (c *cluster) due(moves ...planner.Move) (start, wait []planner.Move) {
	now := survey(c.img)
	return now.due(c.img, headroomOf(now, c.balancer.measureCopies(c.t.Context(), c.img, now)), moves)
}

func TestMovesOfOneStepShareTheFreeSpace(t *testing.T) {
	onCluster(t, 3, times(3, 1, 2), func(t *testing.T, c *cluster) {
		c.free[3] = 350
		start, wait := c.due(move(0, planner.ForDrain, 1, 3), move(1, planner.ForDrain, 1, 3), move(2, planner.ForDrain, 1, 3))
		if len(start) != 2 || len(wait) != 1 {
			t.Errorf("%d moves start and %d wait, want 2 and 1", len(start), len(wait))
		}
	})
}

func TestLeadersChangeInSmallStepsBeforeTheCopies(t *testing.T) {
	onCluster(t, 3, times(31, 1, 2), func(t *testing.T, c *cluster) {
		moves := []planner.Move{move(0, planner.ForDrain, 1, 3)}
		for i := range int32(30) {
			moves = append(moves, move(1+i, planner.ForLeaders, 2, 1))
		}
		start, wait := c.due(moves...)
		if copies, _ := copiesOf(start); len(start) != 25 || copies != 0 {
			t.Errorf("the first step starts %d moves with %d copies, want 25 with none", len(start), copies)
		}
		if start, wait = c.due(wait...); len(start) != 6 || len(wait) != 0 {
			t.Errorf("the second step starts %d moves and leaves %d, want 6 and none", len(start), len(wait))
		}
	})
}

func TestOnlyADrainRedirectsAReassignment(t *testing.T) {
	onCluster(t, 4, times(1, 1), func(t *testing.T, c *cluster) {
		c.reassign(byOperator, 0, 1, 2)
		c.change(0, func(p *metadata.Partition) { p.Pinned = false })
		if start, _ := c.due(move(0, planner.ForReplicas, 1, 3)); len(start) != 0 {
			t.Error("a rebalance redirects a reassignment in progress")
		}
		c.drain(2)
		if start, _ := c.due(move(0, planner.ForDrain, 1, 3)); len(start) != 1 {
			t.Error("a drain waits for a copy to the draining node")
		}
	})
}
