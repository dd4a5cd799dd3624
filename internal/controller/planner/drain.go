package planner

import (
	"cmp"
	"slices"
)

// drain moves the replicas off the draining nodes, and records the shortage of each partition that cannot move.
func (s *state) drain() (changed bool) {
	if !slices.ContainsFunc(s.nodes, func(n node) bool { return n.Mode == Draining && n.replicas > 0 }) {
		return false
	}
	var due []*partition
	for p := range s.partitions {
		if slices.ContainsFunc(p.on, s.draining) {
			due = append(due, p)
		}
	}
	// Small partitions fill the gaps that large ones leave.
	slices.SortStableFunc(due, func(a, b *partition) int { return cmp.Compare(b.Size, a.Size) })
	for _, p := range due {
		var target []int32
		target, p.shortage = s.replacements(p, p.Size)
		if p.shortage != 0 {
			continue
		}
		for slot, to := range target {
			if from := p.on[slot]; from != to {
				s.move(p, from, to, ForDrain)
			}
		}
		changed = true
	}
	return changed
}

func (s *state) draining(node int32) bool { return s.nodes[node].Mode == Draining }

// anySize makes replacements ignore the disks.
const anySize = -1

// replacements returns the replicas of p with those on draining nodes replaced, or why there are none.
func (s *state) replacements(p *partition, size int64) ([]int32, Shortage) {
	target := slices.Clone(p.on)
	kept := slices.DeleteFunc(slices.Clone(p.on), s.draining)
	var shortage Shortage
	for slot, from := range p.on {
		if !s.draining(from) {
			continue
		}
		to := s.bestNode(func(i int32, n *node) (rank, bool) {
			if n.Mode != Open || slices.Contains(kept, i) || size != anySize && !n.fits(size, n.hard) {
				return rank{}, false
			}
			return rank{
				int64(s.inRack(kept, n.rack)), penalty(n.Down || n.Impaired), penalty(!n.fits(p.Size, n.fill)),
				int64(n.replicas), int64(p.topic.on(i).replicas),
			}, true
		})
		if to < 0 {
			shortage = TooFewNodes
			break
		}
		target[slot], kept = to, append(kept, to)
	}
	if shortage == 0 && s.crowding(target) > s.crowding(p.on) {
		shortage = TooFewRacks
	}
	if shortage != 0 && size != anySize {
		_, regardless := s.replacements(p, anySize)
		shortage = cmp.Or(regardless, TooLittleDisk)
	}
	return target, shortage
}
