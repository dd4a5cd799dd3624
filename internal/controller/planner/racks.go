package planner

import "slices"

// inRack counts the replicas in a rack.
func (s *state) inRack(replicas []int32, rack int) (count int) {
	for _, n := range replicas {
		if s.nodes[n].rack == rack {
			count++
		}
	}
	return count
}

// crowding counts the pairs of replicas that share a rack. It is lowest when the replicas are spread evenly.
func (s *state) crowding(replicas []int32) (pairs int) {
	for i, n := range replicas {
		pairs += s.inRack(replicas[:i], s.nodes[n].rack)
	}
	return pairs
}

// rackGain returns by how much the move of a replica lowers the crowding of p.
func (s *state) rackGain(p *partition, from, to int32) int {
	src, dst := s.nodes[from].rack, s.nodes[to].rack
	if src == dst {
		return 0
	}
	return s.inRack(p.on, src) - 1 - s.inRack(p.on, dst)
}

// enterableRacks returns a function that reports whether a node now has any replica that could move to another rack
// without harm to the spread.
func (s *state) enterableRacks() func(node int32, rack int) bool {
	barred, total := make([]int, len(s.nodes)*s.racks), make([]int, len(s.nodes))
	for p := range s.partitions {
		for _, from := range p.on {
			total[from]++
			for i, other := range p.on {
				if rack := s.nodes[other].rack; s.inRack(p.on[:i], rack) == 0 && s.rackGain(p, from, other) < 0 {
					barred[int(from)*s.racks+rack]++
				}
			}
		}
	}
	return func(node int32, rack int) bool { return barred[int(node)*s.racks+rack] < total[node] }
}

// spreadRacks moves replicas out of racks that have more of their partition than necessary.
func (s *state) spreadRacks() (changed bool) {
	if s.racks < 2 {
		return false
	}
	for p := range s.partitions {
		for !p.Pinned && s.crowding(p.on) > 0 && s.spreadOnce(p) {
			changed = true
		}
	}
	return changed
}

// spreadOnce moves the replica on the fullest node of the most crowded rack, if there is a better rack.
func (s *state) spreadOnce(p *partition) bool {
	from := slices.MaxFunc(p.on, func(a, b int32) int {
		if more := s.inRack(p.on, s.nodes[a].rack) - s.inRack(p.on, s.nodes[b].rack); more != 0 {
			return more
		}
		return s.nodes[a].replicas - s.nodes[b].replicas
	})
	to := s.bestNode(func(i int32, n *node) (rank, bool) {
		gain := s.rackGain(p, from, i)
		if gain <= 0 || !n.receives() || slices.Contains(p.on, i) || !n.fits(p.Size, n.hard) {
			return rank{}, false
		}
		return rank{-int64(gain), penalty(!n.fits(p.Size, n.fill)), int64(n.replicas), int64(p.topic.on(i).replicas)}, true
	})
	if to >= 0 {
		s.move(p, from, to, ForRacks)
	}
	return to >= 0
}
