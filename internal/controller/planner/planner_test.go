package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestPlans(t *testing.T) {
	in := func(racks string, change func(n []Node)) (nodes []Node) {
		for i, rack := range racks {
			nodes = append(nodes, Node{ID: int32(i + 1), Rack: string(rack), Capacity: 1000})
		}
		change(nodes)
		return nodes
	}
	drainFirst := func(n []Node) { n[0].Mode = Draining }
	for _, c := range []struct {
		name       string
		plan       func(Cluster) Plan
		nodes      []Node
		partitions string
		want       string
	}{
		{"a drain stays in the rack", Drain, in("abcba", drainFirst), "123", "0 drain [5 2 3]"},
		{"a drain moves a pinned partition", Drain, in("aaa", drainFirst), "12!", "0 drain [3 2]"},
		{"a drain does not balance", Drain, in("aaaa", drainFirst), "2 2 2 2", ""},
		{"a drain prefers a live node", Drain, in("aaa", func(n []Node) { n[0].Mode, n[1].Down = Draining, true }), "1", "0 drain [3]"},
		{"rack spread comes before liveness", Drain, in("abab", func(n []Node) { n[0].Mode, n[2].Down = Draining, true }), "12", "0 drain [3 2]"},
		{"too few nodes", Drain, in("aaaa", func(n []Node) { n[0].Mode, n[3].Mode = Draining, Closed }), "123", "0 blocked 1"},
		{"too few racks", Drain, in("abcb", drainFirst), "123", "0 blocked 2"},
		{"too little disk", Drain, in("aa", func(n []Node) { n[0].Mode, n[1].Used = Draining, 300 }), "1:200 1:500", "1 drain [2], 0 blocked 3"},
		{"too little disk in the right rack", Drain, in("abab", func(n []Node) { n[0].Mode, n[2].Used = Draining, 900 }), "12:1", "0 blocked 3"},
		{
			"each replica needs room on one disk", Drain, in("aa", func(n []Node) { n[0].Mode, n[1].Disks = Draining, slices.Repeat(Disks{{Capacity: 500}}, 2) }),
			"1:300 1:300 1:200", "0 drain [2], 1 drain [2], 2 blocked 3",
		},
		{"a rebalance needs it too", Rebalance, in("aa", func(n []Node) { n[1].Disks = slices.Repeat(Disks{{Capacity: 333}}, 3) }), "1:350 1:350", ""},
		{"racks are spread", Rebalance, in("aab", func([]Node) {}), "12", "0 racks [3 2]"},
		{"pinned partitions stay", Rebalance, in("aab", func([]Node) {}), "12! 12! 12!", ""},
		{"a closed node is not refilled", Rebalance, in("aa", func(n []Node) { n[1].Mode = Closed }), "1 1 1 1", ""},
		{"a full disk is relieved", Rebalance, in("aa", func(n []Node) { n[0].Used = 900 }), "1:10 1:300 2:0", "1 disk [2]"},
		{"a disk below the trigger is not", Rebalance, in("aa", func(n []Node) { n[0].Used = 840 }), "1:10 1:300 2:0", ""},
		{"free disk comes before replicas", Rebalance, in("aa", func(n []Node) { n[1].Used = 750 }), "1:1 1:1 1:1", ""},
		{"equally full disks are balanced", Rebalance, in("aa", func(n []Node) { n[0].Used, n[1].Used = 850, 850 }), "1!:1 1:1", "1 replicas [2]"},
		{"leaders pass along a chain", Rebalance, in("aaa", func([]Node) {}), "12 13! 13! 23 21! 32!", "0 leaders [2 1], 3 leaders [3 2]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			plan := c.plan(Cluster{Nodes: c.nodes, Topics: []Topic{topicOf("t", c.partitions)}})
			var got []string
			for _, m := range plan.Moves {
				got = append(got, fmt.Sprint(m.Partition, " ", m.Reason, " ", m.To))
			}
			for _, b := range plan.Blocked {
				got = append(got, fmt.Sprint(b.Partition, " blocked ", b.Shortage))
			}
			if got := strings.Join(got, ", "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// The totals are even, but each topic is on one node.
func TestTopicsAreSwappedForTheirLeaders(t *testing.T) {
	c := Cluster{Nodes: evenNodes(2, 1), Topics: []Topic{topicOf("a", "1 1 1 1"), topicOf("b", "2 2 2 2")}}
	moves := Rebalance(c).Moves
	checkLeaders(t, apply(c, moves))
	if copies(moves) != 4 {
		t.Errorf("want 4 copies: %+v", moves)
	}
}

func TestDrainKeepsTheLeadersOfEachTopicEven(t *testing.T) {
	c := Cluster{Nodes: evenNodes(4, 1)}
	c.Nodes[2].Mode = Draining
	for _, name := range []string{"a", "b", "c"} {
		c.Topics = append(c.Topics, topicOf(name, strings.Repeat("123 231 312 ", 4)))
	}
	checkLeaders(t, apply(c, Drain(c).Moves))
}
