package controller

import (
	"cmp"
	"slices"
)

// Node is a node that may get replicas.
type Node struct {
	ID   int32
	Rack string
	Down bool // the node cannot lead partitions now
	// Closed means that the node keeps its replicas but gets no new ones.
	Closed bool
}

// FactorPlan chooses replicas for partitions whose replication factor changes. It places additional replicas by
// the same rules as for new partitions (see extend). The sender of the reassignment request builds the plan,
// because the request must name the replicas.
type FactorPlan struct {
	nodes []node
	leads map[int32]int // by node, the number of partitions of which it is the preferred leader
	// topicLeads counts preferred leaderships per topic and node. It is needed because a node can lead all
	// partitions of a busy topic even if the totals in leads are balanced.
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

// Count adds an existing partition to the plan's totals. Count all partitions before the first Change.
func (p *FactorPlan) Count(topic string, replicas []int32) { p.count(topic, replicas, 1) }

func (p *FactorPlan) count(topic string, replicas []int32, by int) {
	count(p.nodes, replicas, by)
	if len(replicas) > 0 {
		p.leads[replicas[0]] += by
		p.topicLeads[topicOnNode{topic, replicas[0]}] += by
	}
}

// Change returns the new replica list of a partition that was passed to Count. The list has factor replicas, or
// fewer if too few nodes accept replicas. It keeps as many of the current replicas as possible, except those on
// nodes that are not in the plan. A partition that gains replicas may also get another preferred leader, to
// even out the leaders.
//
// replicas may be empty. A nonempty list is returned unchanged if it already has factor replicas, or if none of
// its nodes is in the plan.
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

// emptiest returns the best node for the first replica of a partition that has none. In order of priority, it
// prefers a node that accepts new replicas, is up, and has the fewest replicas.
func (p *FactorPlan) emptiest() int32 {
	number := map[bool]int{true: 1}
	return slices.MinFunc(p.nodes, func(a, b node) int {
		return cmp.Or(cmp.Compare(number[a.closed], number[b.closed]), cmp.Compare(number[a.down], number[b.down]), cmp.Compare(a.replicas, b.replicas))
	}).id
}

func (p *FactorPlan) find(id int32) int {
	return slices.IndexFunc(p.nodes, func(n node) bool { return n.id == id })
}

// dispensable returns the index of the replica to remove first. In order of priority, it prefers a replica that
// is on a node that is down, is out of sync, is on a node that accepts no new replicas, is not the preferred
// leader, shares its rack with the most replicas, and is on the node with the most replicas.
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

// balance chooses the preferred leader, and moves it to the front of replicas. It chooses the node that is the
// preferred leader of the fewest partitions of the topic, and breaks ties by the count over all topics. It
// never moves a node that is down to the front. The other replicas keep their order.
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
