package controller

import (
	"cmp"
	"slices"
)

// Node is a node that may get replicas.
type Node struct {
	ID   int32
	Rack string
	Down bool // it cannot lead now
	// Closed nodes keep their replicas and get no more.
	Closed bool
}

// FactorPlan chooses replicas for partitions that get another replication factor, by the rules for new partitions. Whoever asks the controller for the
// reassignments makes it, because such a request names the replicas.
type FactorPlan struct {
	nodes []node
	leads map[int32]int // of how many partitions each node is the preferred leader
	// topicLeads is the same by topic. Even totals can hide one node that leads all of a busy topic.
	topicLeads map[topicOnNode]int
}

type topicOnNode struct {
	topic string
	node  int32
}

// NewFactorPlan returns a plan for a cluster with these nodes.
func NewFactorPlan(nodes []Node) *FactorPlan {
	p := &FactorPlan{leads: map[int32]int{}, topicLeads: map[topicOnNode]int{}}
	for _, n := range nodes {
		p.nodes = append(p.nodes, node{id: n.ID, rack: n.Rack, down: n.Down, closed: n.Closed})
	}
	slices.SortFunc(p.nodes, func(a, b node) int { return cmp.Compare(a.id, b.id) })
	return p
}

// Count takes account of a partition of the cluster. All are to be counted before the first Change.
func (p *FactorPlan) Count(topic string, replicas []int32) { p.count(topic, replicas, 1) }

func (p *FactorPlan) count(topic string, replicas []int32, by int) {
	count(p.nodes, replicas, by)
	if len(replicas) > 0 {
		p.leads[replicas[0]] += by
		p.topicLeads[topicOnNode{topic, replicas[0]}] += by
	}
}

// Change returns the replicas of a counted partition that is to have as many as factor says, or fewer if too few nodes accept replicas. Those that it has
// stay as far as possible; there may be none. One that gets more may also get another preferred leader, so that all nodes lead alike.
func (p *FactorPlan) Change(topic string, replicas, isr []int32, factor int) []int32 {
	list := without(replicas, func(b int32) bool { return p.find(b) < 0 })
	switch {
	case len(replicas) == 0:
		list = []int32{p.emptiest()}
	case factor == len(replicas) || len(list) == 0:
		return replicas
	}
	p.count(topic, replicas, -1)
	list = slices.Clone(list)
	for len(list) > factor {
		at := p.dispensable(list, isr)
		list = slices.Delete(list, at, at+1)
	}
	if len(list) < factor {
		list = extend(p.nodes, list, p.find(list[0]), 0, factor)
		p.balance(topic, list)
	}
	p.count(topic, list, 1)
	return list
}

// emptiest returns the node with the fewest replicas, an available one if there is any.
func (p *FactorPlan) emptiest() int32 {
	number := map[bool]int{true: 1}
	return slices.MinFunc(p.nodes, func(a, b node) int {
		return cmp.Or(cmp.Compare(number[a.closed], number[b.closed]), cmp.Compare(number[a.down], number[b.down]), cmp.Compare(a.replicas, b.replicas))
	}).id
}

func (p *FactorPlan) find(id int32) int {
	return slices.IndexFunc(p.nodes, func(n node) bool { return n.id == id })
}

// dispensable returns the index of the replica to give up first: one on a node that is down, else one that is not in sync, else one on a closed node, else not the preferred leader,
// but one in a rack and on a node with many replicas.
func (p *FactorPlan) dispensable(replicas, isr []int32) int {
	racks := map[string]int{}
	for _, b := range replicas {
		racks[p.nodes[p.find(b)].rack]++
	}
	number := map[bool]int{true: 1}
	worst, most := 0, []int{}
	for i, b := range replicas {
		n := &p.nodes[p.find(b)]
		rank := []int{number[n.down], number[!slices.Contains(isr, b)], number[n.closed], number[i > 0], racks[n.rack], n.replicas, i}
		if slices.Compare(rank, most) > 0 {
			worst, most = i, rank
		}
	}
	return worst
}

// balance puts the replica first whose node is the preferred leader of the fewest partitions, of the topic and then in total. The others keep their order.
func (p *FactorPlan) balance(topic string, replicas []int32) {
	load := func(b int32) []int { return []int{p.topicLeads[topicOnNode{topic, b}], p.leads[b]} }
	best := 0
	for i, b := range replicas {
		if !p.nodes[p.find(b)].down && slices.Compare(load(b), load(replicas[best])) < 0 {
			best = i
		}
	}
	first := replicas[best]
	copy(replicas[1:best+1], replicas[:best])
	replicas[0] = first
}
