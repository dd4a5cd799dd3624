package planner

import (
	"math/rand/v2"
	"slices"
)

// state is the cluster while it is being planned. Nodes are referred to by their index in nodes.
type state struct {
	nodes  []node
	topics []*topic
	racks  int
	graph  *leaderGraph
}

type node struct {
	Node
	limits
	rack     int
	replicas int
	leaders  int
	bytes    int64
	// held has the unpinned partitions with a replica here. It is built on first use, and may include partitions
	// that have moved away since.
	held   []*partition
	cursor int // where the next search of held starts
}

// receives reports whether the node is a destination for moves other than those of a drain.
func (n *node) receives() bool { return n.Mode == Open && !n.Down }

type topic struct {
	name       string
	partitions []partition
	shares     []share // sorted by node; only nodes that have had a replica, so that small topics stay small
	moved      bool
}

// share counts the replicas and preferred leaders of one topic on one node.
type share struct{ node, replicas, leaders int32 }

type partition struct {
	Partition
	topic    *topic
	on       []int32 // the planned replicas, as node indexes
	reason   Reason  // the reason of its most urgent step; 0 if it has not changed
	shortage Shortage
	room     [3]int32 // backing array of the field on for the usual replication factors, which saves a cache miss
}

func newState(c Cluster) *state {
	s := &state{nodes: make([]node, len(c.Nodes)), topics: make([]*topic, len(c.Topics))}
	index := make(map[int32]int32, len(c.Nodes))
	racks := map[string]int{}
	for i, n := range c.Nodes {
		if _, ok := racks[n.Rack]; !ok {
			racks[n.Rack] = len(racks)
		}
		n.Disks = slices.Clone(n.Disks)
		s.nodes[i], index[n.ID] = node{Node: n, rack: racks[n.Rack]}, int32(i)
	}
	s.racks = len(racks)
	for i, in := range c.Topics {
		t := &topic{name: in.Name, partitions: make([]partition, len(in.Partitions))}
		for j := range in.Partitions {
			p := &t.partitions[j]
			p.Partition, p.topic, p.on = in.Partitions[j], t, p.room[:0]
			p.Disks = slices.Clone(p.Disks)
			for slot, id := range p.Replicas {
				p.on = append(p.on, index[id])
				s.count(p, slot, 1)
			}
		}
		s.topics[i] = t
	}
	s.setLimits()
	return s
}

// count adds a replica to the totals of its node and topic, or subtracts it if by is -1.
func (s *state) count(p *partition, slot, by int) {
	n := &s.nodes[p.on[slot]]
	at, found := p.topic.find(p.on[slot])
	if !found {
		p.topic.shares = slices.Insert(p.topic.shares, at, share{node: p.on[slot]})
	}
	n.replicas += by
	n.bytes += int64(by) * p.Size
	p.topic.shares[at].replicas += int32(by)
	if slot == 0 {
		n.leaders += by
		p.topic.shares[at].leaders += int32(by)
	}
}

func (t *topic) find(node int32) (int, bool) {
	return slices.BinarySearchFunc(t.shares, node, func(s share, node int32) int { return int(s.node - node) })
}

// on returns the share of a node.
func (t *topic) on(node int32) share {
	if at, found := t.find(node); found {
		return t.shares[at]
	}
	return share{}
}

// move replaces the replica of p on one node with a replica on another, at the same position in the replica
// list.
func (s *state) move(p *partition, from, to int32, why Reason) {
	slot := slices.Index(p.on, from)
	s.count(p, slot, -1)
	p.on[slot] = to
	s.count(p, slot, 1)
	s.nodes[from].release(p)
	dst := &s.nodes[to]
	dst.Used += p.Size
	dst.Disks.Take(p.Size)
	if dst.held != nil && !p.Pinned {
		dst.held = append(dst.held, p)
	}
	p.changed(why)
}

// prefer makes a replica the preferred leader. The other replicas keep their order.
func (s *state) prefer(p *partition, leader int32) {
	slot := slices.Index(p.on, leader)
	s.count(p, 0, -1)
	s.count(p, slot, -1)
	copy(p.on[1:slot+1], p.on[:slot])
	p.on[0] = leader
	s.count(p, 0, 1)
	s.count(p, 1, 1)
	p.changed(ForLeaders)
}

func (p *partition) changed(why Reason) {
	if p.reason == 0 || why < p.reason {
		p.reason = why
	}
	p.topic.moved = true
}

// mayMove reports whether a replica can move for the sake of balance: the rack spread does not suffer, and the
// destination's disk stays clear of its limit.
func (s *state) mayMove(p *partition, from, to int32) bool {
	return !slices.Contains(p.on, to) && s.rackGain(p, from, to) >= 0 && s.nodes[to].fits(p.Size, s.nodes[to].fill)
}

// held returns the unpinned partitions of a node, and possibly some that have moved away.
func (s *state) held(node int32) []*partition {
	if s.nodes[node].held == nil {
		s.indexReplicas()
	}
	return s.nodes[node].held
}

func (s *state) indexReplicas() {
	for i := range s.nodes {
		s.nodes[i].held = make([]*partition, 0, s.nodes[i].replicas)
	}
	for p := range s.partitions {
		for _, n := range p.on {
			if !p.Pinned {
				s.nodes[n].held = append(s.nodes[n].held, p)
			}
		}
	}
	// Searches look at a part of a list, which must be a fair sample of the topics. The seed is fixed.
	random := rand.New(rand.NewPCG(1, 1))
	for i := range s.nodes {
		held := s.nodes[i].held
		random.Shuffle(len(held), func(a, b int) { held[a], held[b] = held[b], held[a] })
	}
}

// partitions iterates over all partitions.
func (s *state) partitions(yield func(*partition) bool) {
	for _, t := range s.topics {
		for i := range t.partitions {
			if !yield(&t.partitions[i]) {
				return
			}
		}
	}
}

func (s *state) ids(nodes []int32) []int32 {
	ids := make([]int32, len(nodes))
	for i, n := range nodes {
		ids[i] = s.nodes[n].ID
	}
	return ids
}

func (s *state) loads() []Load {
	loads := make([]Load, len(s.nodes))
	for i := range s.nodes {
		n := &s.nodes[i]
		loads[i] = Load{Node: n.ID, Replicas: n.replicas, Leaders: n.leaders, Bytes: n.bytes, Full: !n.fits(0, n.fill)}
	}
	return loads
}

// rank orders the candidates for a step. The lowest is the best.
type rank [5]int64

// bestNode returns the node with the lowest rank among those that are eligible, or -1.
func (s *state) bestNode(rate func(node int32, n *node) (r rank, eligible bool)) int32 {
	best, lowest := int32(-1), rank{}
	for i := range s.nodes {
		if r, ok := rate(int32(i), &s.nodes[i]); ok && (best < 0 || slices.Compare(r[:], lowest[:]) < 0) {
			best, lowest = int32(i), r
		}
	}
	return best
}

// penalty returns a rank component that sorts a candidate after the others if the condition is true.
func penalty(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}
