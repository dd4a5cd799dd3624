package planner

import "math"

// leaderGap returns how many more partitions of a topic one node leads than another that receives replicas. A
// gap of 1 may be reported in place of 0.
func (s *state) leaderGap(t *topic) int32 {
	most := t.mostLeaders()
	if most < 2 { // a shortcut for most topics of a large cluster
		return most
	}
	least := most
	for i := range s.nodes {
		if s.nodes[i].receives() {
			least = min(least, t.on(int32(i)).leaders)
		}
	}
	return most - least
}

func (t *topic) mostLeaders() (most int32) {
	for _, sh := range t.shares {
		most = max(most, sh.leaders)
	}
	return most
}

// evenTopicLeaders evens out the preferred leaders of each topic. It only reorders replicas.
func (s *state) evenTopicLeaders(topics []*topic) (changed bool) {
	anywhere := func(*partition, int32) bool { return true }
	for i, t := range topics {
		if s.leaderGap(t) > 1 && s.handOver(topics[i:i+1], func(n int32) int { return int(t.on(n).leaders) }, anywhere) {
			changed = true
		}
	}
	return changed
}

// evenLeaders evens out the total numbers of preferred leaders, without making the leaders of any topic less
// balanced.
func (s *state) evenLeaders(topics []*topic) bool {
	most, least := 0, math.MaxInt
	for i := range s.nodes {
		most = max(most, s.nodes[i].leaders)
		if s.nodes[i].receives() {
			least = min(least, s.nodes[i].leaders)
		}
	}
	return most-2 >= least && s.handOver(topics, func(n int32) int { return s.nodes[n].leaders }, func(p *partition, to int32) bool {
		return p.topic.on(p.on[0]).leaders > p.topic.on(to).leaders
	})
}

// handOver shifts leaderships from the most loaded nodes to nodes with a load at least two lower. Two such nodes
// may share no partition, so a leadership can travel along a chain of nodes, each of which passes one on.
func (s *state) handOver(topics []*topic, load func(node int32) int, allowed func(p *partition, to int32) bool) (changed bool) {
	g := s.leaderGraph(topics, allowed)
	stuck := make([]bool, len(s.nodes))
	for {
		from := s.bestNode(func(i int32, _ *node) (rank, bool) { return rank{-int64(load(i))}, !stuck[i] && len(g.next[i]) > 0 })
		if from < 0 {
			return changed
		}
		chain := g.search(from, load, stuck)
		for _, link := range chain {
			s.prefer(link.partition, link.to)
			s.link(g, link.partition)
			changed = true
		}
	}
}

// leaderGraph has an edge from each node to the followers of the partitions that it leads.
type leaderGraph struct {
	next [][]int32 // the nodes to which a node has an edge
	// edges has the partitions of each edge at from*len(next)+to. Entries that have become invalid are dropped
	// when a search finds them. An edge is listed in next if its slice is not nil.
	edges   [][]*partition
	allowed func(p *partition, to int32) bool
}

// link is the handover of one leadership.
type link struct {
	partition *partition
	to        int32
}

// leaderGraph returns the graph of some topics. It reuses the memory of the previous graph.
func (s *state) leaderGraph(topics []*topic, allowed func(*partition, int32) bool) *leaderGraph {
	if s.graph == nil {
		s.graph = &leaderGraph{next: make([][]int32, len(s.nodes)), edges: make([][]*partition, len(s.nodes)*len(s.nodes))}
	}
	g := s.graph
	for from, next := range g.next {
		for _, to := range next {
			*g.edge(int32(from), to) = nil
		}
		g.next[from] = next[:0]
	}
	g.allowed = allowed
	for _, t := range topics {
		for i := range t.partitions {
			if p := &t.partitions[i]; !p.Pinned && p.shortage == 0 {
				s.link(g, p)
			}
		}
	}
	return g
}

func (g *leaderGraph) edge(from, to int32) *[]*partition {
	return &g.edges[int(from)*len(g.next)+int(to)]
}

// link adds the edges of a partition to the followers that can lead.
func (s *state) link(g *leaderGraph, p *partition) {
	from := p.on[0]
	for _, to := range p.on[1:] {
		if s.nodes[to].Down {
			continue
		}
		edge := g.edge(from, to)
		if *edge == nil {
			g.next[from] = append(g.next[from], to)
		}
		*edge = append(*edge, p)
	}
}

// usable returns a partition whose leadership can pass along an edge, or nil.
func (g *leaderGraph) usable(from, to int32) *partition {
	for edge := g.edge(from, to); len(*edge) > 0; *edge = (*edge)[:len(*edge)-1] {
		if p := (*edge)[len(*edge)-1]; p.on[0] == from && g.allowed(p, to) {
			return p
		}
	}
	return nil
}

// search returns a shortest chain from a most loaded node to one whose load is at least two lower. If there is
// none, no node that it has reached has one either, and it marks them all as stuck.
func (g *leaderGraph) search(start int32, load func(int32) int, stuck []bool) (chain []link) {
	via := make([]*partition, len(g.next))
	reached := []int32{start}
	for i := 0; i < len(reached); i++ {
		end, least := int32(-1), load(start)-1
		for _, to := range g.next[reached[i]] {
			if to == start || via[to] != nil || stuck[to] {
				continue
			}
			via[to] = g.usable(reached[i], to)
			if via[to] == nil {
				continue
			}
			reached = append(reached, to)
			if load(to) < least {
				end, least = to, load(to)
			}
		}
		if end >= 0 {
			for ; end != start; end = via[end].on[0] {
				chain = append(chain, link{via[end], end})
			}
			return chain
		}
	}
	for _, n := range reached {
		stuck[n] = true
	}
	return nil
}
