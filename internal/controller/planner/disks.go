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

// fits reports whether the node can store a replica of a size, and its usage then stays within limit. If it has several disks,
// so must the usage of one of them. A disk of unknown capacity always fits.
func (n *node) fits(size, limit int64) bool {
	return n.Capacity == 0 || n.Used+size <= limit && n.Disks.fit(size, n.shareOf(limit))
}

func (n *node) shareOf(limit int64) float64 { return float64(limit) / float64(n.Capacity) }

// relieveDisks moves the largest replicas off each disk that is near its limit, to the emptiest disks.
func (s *state) relieveDisks() (changed bool) {
	for i := range s.nodes {
		from, src := int32(i), &s.nodes[i]
		for at := range src.Disks {
			changed = s.relieveOneOfSeveral(from, &src.Disks[at]) || changed
		}
		if !src.fits(0, src.high) {
			counted := s.largestFirst(from, func(d *Disk) bool { return d == nil || !d.Cordoned })
			changed = s.shed(from, counted, func() bool { return src.fits(0, src.fill) }) || changed
		}
	}
	return changed
}

// largestFirst returns the partitions that would free space on some of a node's disks. An unknown disk is nil.
func (s *state) largestFirst(node int32, wanted func(*Disk) bool) []*partition {
	list := slices.DeleteFunc(slices.Clone(s.held(node)), func(p *partition) bool { return p.Size == 0 || !wanted(s.nodes[node].diskOf(p)) })
	slices.SortStableFunc(list, func(a, b *partition) int { return cmp.Compare(b.Size, a.Size) })
	return list
}

// shed moves replicas to the emptiest nodes until their node is relieved.
func (s *state) shed(from int32, candidates []*partition, relieved func() bool) (changed bool) {
	for _, p := range candidates {
		if relieved() {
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
	return changed
}
