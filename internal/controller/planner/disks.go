package planner

import (
	"cmp"
	"slices"
)

// If a disk's usage exceeds highShare, replicas move off it until the usage is down to fillShare, and balancing
// fills no disk beyond fillShare. The gap keeps a growing disk from triggering a move for every few bytes. In a
// cluster that is nearly full as a whole, both shares follow the average, so that the fullest disks are still
// relieved.
const (
	fillShare, fillAboveAverage = 0.75, 0.025
	highShare, highAboveAverage = 0.85, 0.05
)

// limits are numbers of used bytes, with fill <= high <= hard.
type limits struct{ fill, high, hard int64 }

// HardLimit returns the usage beyond which not even a drain fills a disk. It leaves twice the space at which a
// broker starts to reject writes.
func HardLimit(capacity int64) int64 { return capacity - min(capacity/10, 10<<30) }

// NearLimit reports whether a disk is full enough that a rebalance may relieve it.
func NearLimit(used, capacity int64) bool {
	return capacity > 0 && float64(used) > highShare*float64(capacity)
}

// setLimits derives the limits from the average usage. No move changes the average, so the limits are the same
// before and after a plan.
func (s *state) setLimits() {
	var used, capacity int64
	for i := range s.nodes {
		n := &s.nodes[i]
		if n.Capacity == 0 {
			n.Used = n.bytes
		}
		used, capacity = used+n.Used, capacity+n.Capacity
	}
	average := float64(used) / float64(max(capacity, 1))
	for i := range s.nodes {
		n := &s.nodes[i]
		n.hard = HardLimit(n.Capacity)
		limit := func(share float64) int64 { return min(int64(min(share, 1)*float64(n.Capacity)), n.hard) }
		n.fill, n.high = limit(max(fillShare, average+fillAboveAverage)), limit(max(highShare, average+highAboveAverage))
	}
}

// Rooms has the bytes that each disk of a node has left below its HardLimit. It is empty for a node with one disk.
type Rooms []int64

// Fit reports whether one of the disks has room for a whole replica.
func (r Rooms) Fit(size int64) bool { return len(r) == 0 || size <= max(slices.Max(r), 0) }

// Take adds a replica to the disk with the most room, which the node would choose too.
func (r Rooms) Take(size int64) {
	if len(r) > 0 {
		r[slices.Index(r, slices.Max(r))] -= size
	}
}

// fits reports whether the node can store a replica of a size, and its usage then stays within limit. A disk of unknown
// capacity always fits.
func (n *node) fits(size, limit int64) bool {
	return n.Capacity == 0 || n.Used+size <= limit && n.Rooms.Fit(size)
}

// relieveDisks moves the largest replicas off each disk that is near its limit, to the emptiest disks.
func (s *state) relieveDisks() (changed bool) {
	for i := range s.nodes {
		from, src := int32(i), &s.nodes[i]
		if src.fits(0, src.high) {
			continue
		}
		largest := slices.Clone(s.held(from))
		slices.SortStableFunc(largest, func(a, b *partition) int { return cmp.Compare(b.Size, a.Size) })
		for _, p := range largest {
			if p.Size == 0 || src.fits(0, src.fill) {
				break
			}
			if !slices.Contains(p.on, from) {
				continue
			}
			to := s.bestNode(func(i int32, n *node) (rank, bool) {
				if !n.receives() || n.Capacity == 0 || !s.mayMove(p, from, i) {
					return rank{}, false
				}
				percent := 100 * float64(n.Used+p.Size) / float64(n.Capacity)
				return rank{int64(percent), int64(n.replicas)}, true
			})
			if to >= 0 {
				s.move(p, from, to, ForDisk)
				changed = true
			}
		}
	}
	return changed
}
