package moves

import (
	"cmp"
	"math"
	"slices"
)

const (
	// crowded is the share of a disk above which replicas move away, well before writes are rejected at 95%.
	crowded = 0.85
	// uneven is the difference in use between two disks above which they are balanced.
	uneven = 0.10
	// minGain is the least difference for which a crowded disk is relieved.
	minGain = 0.02
	// ceiling is the share of a disk that no move exceeds.
	ceiling = 0.90
)

// disk is the input to plan about one online directory.
type disk struct {
	total, free int64   // zeros if unknown
	count       int     // of all its logs
	logs        []int64 // the size of each log that can move now
	inodes      inodes
	drained     bool // all logs must leave
	accepts     bool // logs may move here
	slow        bool // its flushes would lengthen the pause of a move, and all later writes
}

// inodes has the inodes of a disk. The zero value means that they are unlimited.
type inodes struct {
	total, free int64
	logs        []int64 // how many each of disk.logs needs
}

// crowded reports whether the disk is running out of inodes, or would be after it has gained some files.
func (n *inodes) crowded(gained int64) bool {
	return n.total > 0 && float64(n.total-n.free+gained) > crowded*float64(n.total)
}

// hasInodes reports whether the disk can take the files of another disk's log without needing relief itself.
func (d *disk) hasInodes(from *disk, log int) bool {
	return d.inodes.total == 0 || !d.inodes.crowded(from.inodes.logs[log])
}

// use returns the used share of the disk after it has gained some bytes, or 0 if its size is unknown.
func (d *disk) use(gained int64) float64 {
	if d.total == 0 {
		return 0
	}
	return float64(d.total-d.free+gained) / float64(d.total)
}

// choice has indexes into the disks, and into the logs of the disk from.
type choice struct{ from, log, to int }

// plan chooses the next move. The relief of crowded disks comes first, then draining, and then, with balance, even
// use. The destination is the emptiest disk that has room, because the emptiest of all may be too small for any log. A slow
// disk is the last choice, and gets no logs for the sake of even use.
func plan(disks []disk, balance bool) (choice, bool) {
	order := make([]int, len(disks))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(disks[a].use(0), disks[b].use(0)), cmp.Compare(disks[a].count, disks[b].count))
	})
	quick := slices.DeleteFunc(slices.Clone(order), func(i int) bool { return !disks[i].accepts || disks[i].slow })
	slow := slices.DeleteFunc(slices.Clone(order), func(i int) bool { return !disks[i].accepts || !disks[i].slow })
	targets := slices.Concat(quick, slow)
	if c, ok := level(disks, order, targets, crowded, minGain); ok {
		return c, true
	}
	for from := range disks {
		if c, ok := freeInodes(disks, from, targets); ok {
			return c, true
		}
	}
	for from := range disks {
		if c, ok := drain(disks, from, targets); ok {
			return c, true
		}
	}
	if !balance {
		return choice{}, false
	}
	return level(disks, order, quick, 0, uneven)
}

// level returns a move from a disk whose use is above minUse to one that is emptier by more than minGap.
func level(disks []disk, order, targets []int, minUse, minGap float64) (choice, bool) {
	for _, from := range slices.Backward(order) {
		for _, to := range targets {
			use := disks[from].use(0)
			if disks[to].total == 0 || use <= minUse || use-disks[to].use(0) <= minGap {
				continue
			}
			if log := bestToMove(&disks[from], &disks[to]); log >= 0 {
				return choice{from, log, to}, true
			}
		}
	}
	return choice{}, false
}

// freeInodes returns a move of the log with the most files that crowds no other disk, if a disk is running out of inodes.
func freeInodes(disks []disk, from int, targets []int) (best choice, found bool) {
	d := &disks[from]
	if !d.inodes.crowded(0) {
		return best, false
	}
	for log, files := range d.inodes.logs {
		at := slices.IndexFunc(targets, func(to int) bool { return disks[to].use(d.logs[log]) <= crowded && disks[to].hasInodes(d, log) })
		if at >= 0 && (!found || files > d.inodes.logs[best.log]) {
			best, found = choice{from, log, targets[at]}, true
		}
	}
	return best, found
}

// drain returns a move of the largest log that fits elsewhere, if a disk is drained.
func drain(disks []disk, from int, targets []int) (best choice, found bool) {
	if !disks[from].drained {
		return best, false
	}
	logs := disks[from].logs
	for log, size := range logs {
		at := slices.IndexFunc(targets, func(to int) bool { return disks[to].use(size) <= ceiling && disks[to].hasInodes(&disks[from], log) })
		if at >= 0 && (!found || size > logs[best.log]) {
			best, found = choice{from, log, targets[at]}, true
		}
	}
	return best, found
}

// bestToMove returns the log whose move leaves the fuller of two disks emptiest, or -1 if no move helps. A move must
// close the gap by at least half of the log's size, or end the crowding of both disks, so that a growing log does not move
// back and forth.
func bestToMove(from, to *disk) int {
	best, least := -1, math.Inf(1)
	for log, size := range from.logs {
		after := max(from.use(-size), to.use(size))
		relieves := from.use(0) > crowded && after <= crowded
		if size > 0 && (after <= from.use(-size/2) || relieves) && to.use(size) <= ceiling && to.hasInodes(from, log) && after < least {
			best, least = log, after
		}
	}
	return best
}
