// Package planner computes the reassignments that drain nodes and balance a cluster. It is pure: the same Cluster
// always yields the same Plan.
//
// # Goals
//
// In order of priority:
//
//  1. No replica is on a draining node (drain.go).
//  2. The replicas of each partition are spread over the racks (racks.go).
//  3. No disk is near its limit (disks.go, several_disks.go).
//  4. Nodes have equal numbers of replicas (replicas.go).
//  5. Nodes lead equal numbers of partitions, of each topic and in total (leaders.go).
//
// # Convergence
//
// Every step strictly improves one goal and worsens no earlier one, so planning terminates. It ends only when no
// step is left, and whether a step exists depends on the cluster alone, not on the steps that led there. A plan for
// the result of a plan is therefore empty, unless it can use space that the first one has freed on a node with several disks.
// All steps of one partition are merged into one Move.
package planner

import (
	"cmp"
	"slices"
)

// Cluster is the input of the planner.
type Cluster struct {
	// Nodes must include every node that has a replica.
	Nodes  []Node
	Topics []Topic
}

// Mode is what the planner may do with a node.
type Mode uint8

const (
	// Open nodes receive replicas.
	Open Mode = iota
	// Closed nodes may keep their replicas and receive none.
	Closed
	// Draining nodes lose all their replicas.
	Draining
)

// Node is a broker that can hold replicas.
type Node struct {
	ID   int32
	Rack string // nodes without a rack count as one rack
	Mode Mode
	// Down nodes receive a replica only if a drain has no equally good live destination.
	Down bool
	// Impaired nodes have a slow or full disk. A drain avoids them like nodes that are down.
	Impaired bool
	// Used and Capacity are the bytes of the node's volume. A Capacity of 0 means that neither is known.
	Used, Capacity int64
	Disks          Disks
}

// Topic has its partitions in the order of their indexes.
type Topic struct {
	Name       string
	Partitions []Partition
}

// Partition is the placement of a partition.
type Partition struct {
	Replicas []int32 // the preferred leader first
	Size     int64   // bytes of one replica
	// Disks has the index of each replica's disk in Node.Disks, or -1 if it is unknown. It may be nil if all are.
	Disks []int
	// Pinned partitions were placed by an operator. Only a drain moves them.
	Pinned bool
}

// Reason is the goal that a move serves. Lower values are more urgent.
type Reason uint8

// The reasons, one for each goal.
const (
	ForDrain Reason = iota + 1
	ForRacks
	ForDisk
	ForReplicas
	ForLeaders
)

func (r Reason) String() string {
	return [...]string{"", "drain", "racks", "disk", "replicas", "leaders"}[r]
}

// Move is the reassignment of one partition. From and To have the same length.
type Move struct {
	Topic     string
	Partition int32
	From, To  []int32
	Size      int64 // bytes of one replica
	Reason    Reason
}

// Added returns the nodes that must copy the partition. There are none if only the preferred leader changes.
func (m Move) Added() (nodes []int32) {
	for _, id := range m.To {
		if !slices.Contains(m.From, id) {
			nodes = append(nodes, id)
		}
	}
	return nodes
}

// Shortage is what the remaining nodes lack to take over a partition.
type Shortage uint8

// The shortages that block a drain.
const (
	TooFewNodes Shortage = iota + 1
	TooFewRacks
	TooLittleDisk
)

// Blocked is a partition that cannot leave a draining node.
type Blocked struct {
	Topic     string
	Partition int32
	Replicas  []int32
	Shortage  Shortage
}

// Load is what a node holds.
type Load struct {
	Node     int32
	Replicas int
	Leaders  int   // partitions of which the node is the preferred leader
	Bytes    int64 // total size of the node's replicas
	// Full means that the disk is too full for the planner to add replicas for the sake of balance.
	Full bool
}

// Plan is the output of the planner.
type Plan struct {
	Moves   []Move // the most urgent first
	Blocked []Blocked
	// Before and After are in the order of Cluster.Nodes.
	Before, After []Load
}

// Drain moves all replicas off the draining nodes and copies nothing else. It also evens out the preferred leaders
// of the topics that it touches.
func Drain(c Cluster) Plan {
	s := newState(c)
	before := s.loads()
	s.drain()
	touched := slices.DeleteFunc(slices.Clone(s.topics), func(t *topic) bool { return !t.moved })
	for s.evenTopicLeaders(touched) || s.evenLeaders(touched) {
	}
	return s.plan(before)
}

// Rebalance pursues all goals.
func Rebalance(c Cluster) Plan {
	s := newState(c)
	before := s.loads()
	// A later goal is pursued only while no earlier one can be improved.
	for s.drain() || s.spreadRacks() || s.relieveDisks() || s.evenReplicas() ||
		s.evenTopicLeaders(s.topics) || s.spreadTopics() || s.evenLeaders(s.topics) {
	}
	return s.plan(before)
}

func (s *state) plan(before []Load) Plan {
	plan := Plan{Before: before, After: s.loads()}
	for _, t := range s.topics {
		for i := range t.partitions {
			p := &t.partitions[i]
			if p.shortage != 0 {
				plan.Blocked = append(plan.Blocked, Blocked{t.name, int32(i), p.Replicas, p.shortage})
			}
			if p.reason == 0 {
				continue
			}
			m := Move{Topic: t.name, Partition: int32(i), From: p.Replicas, To: s.ids(p.on), Size: p.Size, Reason: p.reason}
			if len(m.Added()) == 0 {
				if m.To[0] == m.From[0] { // the steps have canceled out
					continue
				}
				m.Reason = ForLeaders
			}
			plan.Moves = append(plan.Moves, m)
		}
	}
	slices.SortStableFunc(plan.Moves, func(a, b Move) int { return cmp.Compare(a.Reason, b.Reason) })
	return plan
}
