package moves

import (
	"cmp"
	"maps"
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
	// emptyGap is that difference for empty logs. It lets them reach any disk below the ceiling before writes are rejected.
	emptyGap = 0.04
	// negligible is the share of a disk below which all logs that could relieve it count as empty.
	negligible = 0.005
	// ceiling is the share of a disk that no move exceeds.
	ceiling = 0.90
	// critical is the share of a disk above which its relief comes first, and may crowd the destination or pause a mirrored log.
	critical = ceiling + minGain
	// quickShare is the share of a critical disk that its next move should free. Larger logs take long, and smaller ones free little.
	quickShare = 0.001
	// nearReserve is the share of a disk that mirrored logs have left when the disk is relieved for them.
	nearReserve = 0.01
)

// disk is the input to plan about one online directory.
type disk struct {
	id          [16]byte
	total, free int64   // zeros if unknown
	held        int64   // the part of free that uploads still keep
	incoming    int64   // the part of free that unfinished moves still need
	count       int     // of all its logs
	logs        []int64 // the size of each log that can move now
	inodes      inodes
	drained     bool // all logs must leave
	accepts     bool // logs may move here
	slow        bool // its flushes would lengthen the pause of a move, and all later writes
	failed      bool // it has recently caused a move to fail
	paused      bool // it has just done so, and gets no logs for now

	canceled map[int]cancellation // the logs whose moves have recently failed
	pinned   map[int]bool         // the logs whose placement an operator has chosen
	mirrors  mirrors
	full     bool // it rejects all writes
	lacking  bool // it rejects at least those of replicated partitions
	atQuota  bool // it rejects writes despite free space
	hasQuota bool // it has recently done so
}

// mirrors describes the mirrored logs of a disk, which stop at a reserve of free space.
type mirrors struct {
	reserve       int64
	any, untiered bool         // the disk has such logs; tiered ones free their own space
	logs          map[int]bool // which of disk.logs are mirrored
}

// crowded reports whether the disk is running out of space or inodes.
func (d *disk) crowded() bool { return d.use(0) > crowded || d.inodes.crowded(0) }

// needsRescue reports whether the disk rejects writes, or soon will.
func (d *disk) needsRescue() bool { return d.full || d.use(0) > critical }

// starved reports whether writes stop, or soon will, at a limit that the use of the disk does not show.
func (d *disk) starved() bool {
	return d.atQuota || d.mirrors.untiered && !d.crowded() && d.aboveReserve(0) < nearReserve
}

// aboveReserve returns the share of the disk that mirrored logs can still use after it has gained some bytes.
func (d *disk) aboveReserve(gained int64) float64 {
	if d.total == 0 {
		return 1
	}
	return float64(d.free-gained-d.mirrors.reserve) / float64(d.total)
}

// sparesMirrors reports whether the disk can take another disk's log without starving a mirrored log.
func (d *disk) sparesMirrors(from *disk, log int) bool {
	return !d.mirrors.any && !from.mirrors.logs[log] || d.aboveReserve(from.logs[log]+d.held) >= nearReserve+minGain
}

// pauses reports whether another disk's log is mirrored, and could not grow on this disk.
func (d *disk) pauses(from *disk, log int) bool {
	return from.mirrors.logs[log] && d.aboveReserve(from.logs[log]+d.held) < 0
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

// suits reports whether the disk has the inodes for another disk's log, and no failure suggests that the move would fail again.
func (d *disk) suits(from *disk, log int) bool {
	c := from.canceled[log]
	return !c.unreadable && !slices.Contains(c.targets, d.id) && d.hasInodes(from, log)
}

// use returns the used share of the disk after it has gained some bytes, or 0 if its size is unknown.
func (d *disk) use(gained int64) float64 {
	if d.total == 0 {
		return 0
	}
	return float64(d.total-d.free+gained) / float64(d.total)
}

// useWith returns the used share of the disk with another log. That log needs its space before any upload has ended.
func (d *disk) useWith(size int64) float64 { return d.use(size + d.held) }

// choice has indexes into the disks, and into the logs of the disk from.
type choice struct{ from, log, to int }

// plan chooses the next move. The relief of crowded and starved disks comes first, then draining, and then, with balance,
// even use. The destination is the emptiest disk that has room, because the emptiest of all may be too small for any log. A
// disk that is slow, has a quota or has failed a move is the last choice, and gets no logs for the sake of even use. Relief and
// drains take the room of an unfinished move, or repeat a failed move, only if they have no other one. Unreadable logs come last
// of all, because their retries may never end.
func plan(disks []disk, balance bool) (choice, bool) {
	order := make([]int, len(disks))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(disks[a].use(0), disks[b].use(0)), cmp.Compare(disks[a].count, disks[b].count))
	})
	afterMoves := slices.SortedStableFunc(slices.Values(order), func(a, b int) int {
		return cmp.Compare(disks[a].use(disks[a].incoming), disks[b].use(disks[b].incoming))
	})
	var preferred, avoided []int
	for _, i := range afterMoves {
		switch d := &disks[i]; {
		case !d.accepts, d.paused:
		case d.slow, d.hasQuota, d.failed:
			avoided = append(avoided, i)
		default:
			preferred = append(preferred, i)
		}
	}
	spread(disks, preferred)
	targets := slices.Concat(preferred, avoided)
	booked, readable := slices.Clone(disks), withRetries(disks, false)
	for i := range booked {
		booked[i].held += booked[i].incoming
	}
	for _, next := range []step{unblock, resume, rescue, relieve, drainAny} {
		for _, attempt := range [][]disk{booked, disks, readable} {
			if c, ok := next(attempt, order, targets); ok {
				return c, true
			}
		}
	}
	if balance {
		if c, ok := level(disks, order, preferred, false); ok {
			return c, true
		}
	}
	all := withRetries(disks, true)
	if c, ok := relieve(all, order, targets); ok {
		return c, true
	}
	return drainAny(all, order, targets)
}

// spread reorders the leading disks that are nearly as empty as the first by their number of logs. Small logs hardly change the
// use of a disk, so one disk would otherwise get all of them, and all their later writes.
func spread(disks []disk, byUse []int) {
	use := func(at int) float64 { return disks[byUse[at]].use(disks[byUse[at]].incoming) }
	n := 0
	for n < len(byUse) && use(n)-use(0) <= minGain {
		n++
	}
	slices.SortStableFunc(byUse[:n], func(a, b int) int { return cmp.Compare(disks[a].count, disks[b].count) })
}

// step returns a move for one purpose. It gets the indexes of all disks by use, and those of the destinations by preference.
type step func(disks []disk, order, targets []int) (choice, bool)

// withRetries returns a copy of the disks that allows the moves that have failed: with unreadable all of them, and otherwise
// those that failed because of their destinations.
func withRetries(disks []disk, unreadable bool) []disk {
	disks = slices.Clone(disks)
	for i := range disks {
		disks[i].canceled = maps.Clone(disks[i].canceled)
		maps.DeleteFunc(disks[i].canceled, func(_ int, c cancellation) bool { return unreadable || !c.unreadable })
	}
	return disks
}

// drainAny returns a move from the first drained disk that has one.
func drainAny(disks []disk, _, targets []int) (choice, bool) {
	for from := range disks {
		if c, ok := drain(disks, from, targets); ok {
			return c, true
		}
	}
	return choice{}, false
}

// unblock is relieve for the disks that reject writes. A lack of inodes or quota would otherwise wait for every crowded disk.
func unblock(disks []disk, order, targets []int) (choice, bool) {
	return relieveSoonest(disks, order, targets, func(d *disk) bool { return d.full })
}

// resume is relieve for the disks that reject the writes of replicated partitions. Such a disk may never become full.
func resume(disks []disk, order, targets []int) (choice, bool) {
	return relieveSoonest(disks, order, targets, func(d *disk) bool { return d.lacking })
}

// rescue is relieve for the disks that will soon reject writes.
func rescue(disks []disk, order, targets []int) (choice, bool) {
	return relieveSoonest(disks, order, targets, (*disk).needsRescue)
}

// relieveSoonest returns the move that relieves the fullest of the selected disks, unless a move from another one frees some
// space sooner and leaves it its room.
func relieveSoonest(disks []disk, order, targets []int, selected func(*disk) bool) (best choice, found bool) {
	size := func(c choice) int64 { return disks[c.from].logs[c.log] }
	var first choice
	for _, from := range slices.Backward(order) {
		if !selected(&disks[from]) {
			continue
		}
		switch c, ok := relieve(withLogsOf(disks, from), order, targets); {
		case !ok:
		case !found:
			first, best, found = c, c, true
		case disks[from].quicker(size(c), size(best)) && (c.to != first.to || disks[c.to].useWith(size(c)+size(first)) <= ceiling):
			best = c
		}
	}
	return best, found
}

// withLogsOf returns a copy of the disks in which only the logs of one can move.
func withLogsOf(disks []disk, from int) []disk {
	disks = slices.Clone(disks)
	for i := range disks {
		if i != from {
			disks[i].logs, disks[i].inodes.logs = nil, nil
		}
	}
	return disks
}

// relieve returns a move from a crowded or starved disk.
func relieve(disks []disk, order, targets []int) (choice, bool) {
	if c, ok := level(disks, order, targets, true); ok {
		return c, true
	}
	for from := range disks {
		if c, ok := freeInodes(disks, from, targets); ok {
			return c, true
		}
		if c, ok := feed(disks, from, targets); ok {
			return c, true
		}
	}
	return moveEmpty(disks, order, targets)
}

// moveEmpty returns a move of an empty log from a disk that may soon reject its records. The move evens out nothing, so without
// a wide gap, all empty logs would move back and forth between two disks whose use fluctuates.
func moveEmpty(disks []disk, order, targets []int) (choice, bool) {
	for _, from := range slices.Backward(order) {
		d := &disks[from]
		if d.use(0) <= crowded {
			break
		}
		for log, size := range d.logs {
			if size > 0 {
				continue
			}
			for _, to := range targets {
				use := disks[to].useWith(0)
				if use <= ceiling && d.use(0)-use > emptyGap && disks[to].suits(d, log) && !disks[to].pauses(d, log) {
					return choice{from, log, to}, true
				}
			}
		}
	}
	return choice{}, false
}

// level returns a move to an emptier disk: with urgent from a crowded one, and otherwise for even use.
func level(disks []disk, order, targets []int, urgent bool) (choice, bool) {
	minUse, minGap := 0.0, uneven
	if urgent {
		minUse, minGap = crowded, minGain
	}
	for _, from := range slices.Backward(order) {
		for _, to := range targets {
			use := disks[from].use(0)
			if disks[to].total == 0 || use <= minUse || use-disks[to].use(0) <= minGap {
				continue
			}
			if log := bestToMove(&disks[from], &disks[to], urgent); log >= 0 {
				if urgent && use > critical {
					log = quickest(&disks[from], &disks[to], log)
				}
				return choice{from, log, to}, true
			}
		}
	}
	return choice{}, false
}

// quicker reports whether one size is closer than another to quickShare of the disk.
func (d *disk) quicker(size, than int64) bool {
	distance := func(size int64) float64 { return math.Abs(math.Log(float64(size) / (quickShare * float64(d.total)))) }
	return distance(size) < distance(than)
}

// quickest returns the log that frees some space soonest and leaves room for the log best, or else best. A move frees nothing
// until it ends, so a full disk would reject writes during the whole copy of a large log.
func quickest(from, to *disk, best int) int {
	quick := best
	for log, size := range from.logs {
		fits := to.useWith(size+from.logs[best]) <= ceiling && to.suits(from, log) && !to.pauses(from, log)
		if fits && from.quicker(size, from.logs[quick]) {
			quick = log
		}
	}
	return quick
}

// freeInodes returns a move of the log with the most files that crowds no other disk, if a disk is running out of inodes.
func freeInodes(disks []disk, from int, targets []int) (best choice, found bool) {
	d := &disks[from]
	if !d.inodes.crowded(0) {
		return best, false
	}
	for log, files := range d.inodes.logs {
		at := slices.IndexFunc(targets, func(to int) bool { return disks[to].useWith(d.logs[log]) <= crowded && disks[to].suits(d, log) })
		if at >= 0 && (!found || files > d.inodes.logs[best.log]) {
			best, found = choice{from, log, targets[at]}, true
		}
	}
	return best, found
}

// feed returns a move that frees space on a starved disk, and leaves the destination neither crowded nor starved. It takes the
// log that is closest to a quarter of the bytes, because a larger one takes longer, and may exceed an unknown quota.
// Empty logs come last. They free nothing, but could not accept records there.
func feed(disks []disk, from int, targets []int) (best choice, found bool) {
	d := &disks[from]
	if !d.starved() {
		return best, false
	}
	var bytes int64
	for _, size := range d.logs {
		bytes += size
	}
	distance := func(log int) float64 { return math.Abs(math.Log(4 * float64(d.logs[log]) / float64(bytes))) }
	for log, size := range d.logs {
		at := slices.IndexFunc(targets, func(i int) bool {
			to := &disks[i]
			return i != from && !to.hasQuota && to.useWith(size) <= crowded && to.suits(d, log) && to.sparesMirrors(d, log)
		})
		if at >= 0 && (!found || distance(log) < distance(best.log)) {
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
		at := slices.IndexFunc(targets, func(to int) bool { return disks[to].useWith(size) <= ceiling && disks[to].suits(&disks[from], log) })
		if at >= 0 && (!found || size > logs[best.log]) {
			best, found = choice{from, log, targets[at]}, true
		}
	}
	return best, found
}

// bestToMove returns the log whose move leaves the fuller of two disks emptiest, or -1 if no move helps. Unless the source
// is critical, a move must close the gap by at least half of the log's size, or end the crowding of both disks, so that a growing
// log does not move back and forth. Only an urgent move may take a pinned log, or starve a mirrored one.
func bestToMove(from, to *disk, urgent bool) int {
	best, least := -1, math.Inf(1)
	var movable int64
	for log, size := range from.logs {
		if !urgent && (from.pinned[log] || !to.sparesMirrors(from, log)) {
			continue
		}
		after := max(from.use(-size), to.useWith(size))
		relieves := from.use(0) > crowded && after <= crowded
		helps := (after <= from.use(-size/2) || relieves) && !to.pauses(from, log)
		if size > 0 && (helps || from.use(0) > critical) && to.useWith(size) <= ceiling && to.suits(from, log) {
			movable += size
			if after < least {
				best, least = log, after
			}
		}
	}
	if float64(movable) < negligible*float64(from.total) && from.use(0)-to.useWith(0) <= emptyGap {
		return -1
	}
	return best
}
