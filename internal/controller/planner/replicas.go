package planner

import "slices"

const (
	// sample is how many movable replicas a search compares. A bound keeps the planning time linear.
	sample = 64
	// rackTolerance is the percentage by which the replica counts of two nodes in different racks may differ.
	// Without it, a new node in one rack would set off moves between the old nodes of all racks.
	rackTolerance = 10
)

// evenReplicas moves replicas from the nodes with the most to the nodes with the fewest.
//
// If the racks differ in size, a topic with a replica in every rack loads the nodes of small racks more. Making
// up for that would pile the remaining topics into the large racks, so a move between racks never makes a topic
// less even.
func (s *state) evenReplicas() bool {
	var enters func(node int32, rack int) bool
	return s.level(func(n int32) int { return s.nodes[n].replicas }, func(from, to int32) bool {
		src, dst := &s.nodes[from], &s.nodes[to]
		if src.rack != dst.rack {
			if 100*src.replicas <= (100+rackTolerance)*dst.replicas {
				return false
			}
			if enters == nil {
				enters = s.enterableRacks()
			}
			if !enters(from, dst.rack) { // spares a search for each node of that rack
				return false
			}
		}
		p := s.pick(from, to, src.rack != dst.rack)
		if p != nil {
			s.move(p, from, to, ForReplicas)
		}
		return p != nil
	})
}

// level calls shift for pairs of nodes whose loads differ by two or more, until it has failed for each such pair.
// The least loaded destination and the most loaded source come first, so that no node gives a replica away only to
// receive one later. shift changes the loads of its two nodes only.
func (s *state) level(load func(node int32) int, shift func(from, to int32) bool) (changed bool) {
	var sources, destinations []int32
	loads := make([]int, len(s.nodes))
	for i := range int32(len(s.nodes)) {
		loads[i] = load(i)
		if !s.draining(i) {
			sources = append(sources, i)
		}
		if s.nodes[i].receives() {
			destinations = append(destinations, i)
		}
	}
	untried := make([][]int32, len(s.nodes)) // by destination, the sources that have not failed yet
	byLoad := func(a, b int32) int { return loads[a] - loads[b] }
	for len(destinations) > 0 {
		to := slices.MinFunc(destinations, byLoad)
		if untried[to] == nil {
			untried[to] = slices.Clone(sources)
		}
		from := slices.MaxFunc(untried[to], byLoad) // never empty: it includes the destination
		switch {
		case loads[from] < loads[to]+2:
			destinations = remove(destinations, to)
		case shift(from, to):
			loads[from], loads[to], changed = load(from), load(to), true
		default:
			untried[to] = remove(untried[to], from)
		}
	}
	return changed
}

func remove(nodes []int32, node int32) []int32 {
	at := slices.Index(nodes, node)
	return slices.Delete(nodes, at, at+1)
}

// pick returns the partition whose replica should move between two nodes, or nil if none can. It prefers the
// topic in which the source's replica count exceeds the destination's the most. If onlyExcess is set, it skips
// topics without such an excess.
func (s *state) pick(from, to int32, onlyExcess bool) (best *partition) {
	held, src := s.held(from), &s.nodes[from]
	var bestScore int32
	for seen, found := 0, 0; seen < len(held) && found < sample; seen++ {
		src.cursor = (src.cursor + 1) % len(held)
		p := held[src.cursor]
		if !slices.Contains(p.on, from) || !s.mayMove(p, from, to) {
			continue
		}
		score := p.topic.on(from).replicas - p.topic.on(to).replicas
		if score <= 0 && onlyExcess {
			continue
		}
		if score > 0 && !slices.Contains(p.Replicas, src.ID) {
			return p // the plan has only just put the replica there, so moving it on copies nothing more
		}
		found++
		if best == nil || score > bestScore {
			best, bestScore = p, score
		}
	}
	return best
}

// spreadTopics evens out the replicas of each topic whose leaders are uneven because some nodes have too few of its
// replicas. Other topics are left alone, since these moves copy data.
func (s *state) spreadTopics() (changed bool) {
	noPartner := map[[2]int32]bool{}
	for _, t := range s.topics {
		if s.leaderGap(t) > tolerated(t) && s.spreadTopic(t, noPartner) {
			changed = true
		}
	}
	return changed
}

// tolerated returns the largest leader gap of a topic that is not worth copying data for. Without replication,
// closing a gap of 2 costs two copies, and a new node would set off many of those.
func tolerated(t *topic) int32 {
	if len(t.partitions) > 0 && len(t.partitions[0].on) == 1 {
		return 2
	}
	return 1
}

// spreadTopic moves replicas of a topic to the nodes that lead too few of its partitions. If a move would
// unbalance the totals of the two nodes, a replica of another topic moves the other way. noPartner has the pairs
// of nodes for which there is no such replica.
func (s *state) spreadTopic(t *topic, noPartner map[[2]int32]bool) bool {
	held := map[int32][]*partition{}
	for i := range t.partitions {
		if p := &t.partitions[i]; !p.Pinned {
			for _, n := range p.on {
				held[n] = append(held[n], p)
			}
		}
	}
	enough := t.mostLeaders() - tolerated(t)
	return len(held) > 0 && s.level(func(n int32) int { return int(t.on(n).replicas) }, func(from, to int32) bool {
		if t.on(to).leaders >= enough {
			return false
		}
		list := held[from]
		at := slices.IndexFunc(list, func(p *partition) bool { return s.mayMove(p, from, to) })
		if at < 0 {
			return false
		}
		if s.nodes[from].replicas <= s.nodes[to].replicas {
			var partner *partition
			if s.nodes[from].receives() && !noPartner[[2]int32{from, to}] {
				partner = s.pick(to, from, true)
			}
			if partner == nil {
				noPartner[[2]int32{from, to}] = true
				return false
			}
			s.move(partner, to, from, ForLeaders)
		}
		s.move(list[at], from, to, ForLeaders)
		held[to] = append(held[to], list[at])
		list[at], held[from] = list[len(list)-1], list[:len(list)-1]
		return true
	})
}
