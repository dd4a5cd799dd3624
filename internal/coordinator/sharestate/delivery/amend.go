package delivery

import (
	"cmp"
	"slices"
	"sort"
)

// Amend applies an update, which has the batches that have changed. Its start offset is NoOffset if that has not.
// Where batches overlap, the higher delivery count wins, and then the higher state, as in Kafka. Amend changes the
// batches in place.
func (s *Snapshot) Amend(update Snapshot) {
	if update.StartOffset != NoOffset {
		s.StartOffset = update.StartOffset
	}
	s.overlay(update.Batches...)
	s.Batches = skipBelow(s.StartOffset, s.Batches)
	if len(s.Batches) > 0 {
		s.Batches[0].First = max(s.Batches[0].First, s.StartOffset)
	}
	s.EpochBound, s.Epochs, s.DueBelow = update.EpochBound, update.Epochs, 0
}

// Condensed returns a copy of the batches in which complete neighbors are one archived batch. Updates keep their outcomes
// apart, which can double the size of the leader's snapshot. Only that size is sure to fit into a record.
func (s *Snapshot) Condensed() (batches []Batch) {
	for _, b := range s.Batches {
		if n := len(batches) - 1; n >= 0 && batches[n].State.Terminal() && b.State.Terminal() && batches[n].Last+1 == b.First {
			batches[n] = Batch{First: batches[n].First, Last: b.Last, State: Archived}
		} else {
			batches = append(batches, b)
		}
	}
	return batches
}

// CompletedAfter returns what Completed would return after Amend. It neither changes nor copies the snapshot.
func (s *Snapshot) CompletedAfter(update Snapshot) int64 {
	start := update.StartOffset
	if start == NoOffset {
		start = s.StartOffset
	}
	n := completedFrom(start, s.Batches)
	for _, b := range update.Batches {
		from, to := s.touching(b)
		before := s.Batches[from:to]
		n += completedFrom(start, merge(before, []Batch{b})) - completedFrom(start, before)
	}
	return n
}

// overlay merges ascending and disjoint batches with those that they overlap or touch. A merge can move all later
// batches of a large snapshot, so changes that are close together share one.
func (s *Snapshot) overlay(changes ...Batch) {
	const near = 256 // unchanged batches between two changes
	for len(changes) > 0 {
		from, to := s.touching(changes[0])
		n := 1
		for ; n < len(changes); n++ {
			nextFrom, nextTo := s.touching(changes[n])
			if nextFrom > to+near {
				break
			}
			to = nextTo
		}
		s.Batches = slices.Replace(s.Batches, from, to, merge(s.Batches[from:to], changes[:n])...)
		changes = changes[n:]
	}
}

// touching returns the indexes of the batches that b overlaps or touches.
func (s *Snapshot) touching(b Batch) (from, to int) {
	from = sort.Search(len(s.Batches), func(i int) bool { return s.Batches[i].Last+1 >= b.First })
	to = sort.Search(len(s.Batches), func(i int) bool { return s.Batches[i].First-1 > b.Last })
	return from, to
}

// merge overlays two ascending lists of disjoint batches.
func merge(a, b []Batch) (merged []Batch) {
	for from := int64(0); ; {
		a, b = skipBelow(from, a), skipBelow(from, b)
		heads := make([]Batch, 0, 2)
		heads = append(append(heads, a[:min(1, len(a))]...), b[:min(1, len(b))]...)
		if len(heads) == 0 {
			return merged
		}
		next := slices.MaxFunc(heads, func(x, y Batch) int {
			startsEarlier := cmp.Compare(max(from, y.First), max(from, x.First))
			return cmp.Or(startsEarlier, cmp.Compare(x.Deliveries, y.Deliveries), cmp.Compare(x.State, y.State))
		})
		next.First = max(from, next.First)
		for _, h := range heads {
			if h.First > next.First {
				next.Last = min(next.Last, h.First-1)
			} else {
				next.Last = min(next.Last, h.Last)
			}
		}
		if n := len(merged) - 1; n >= 0 && merged[n].continuedBy(next) {
			merged[n].Last = next.Last
		} else {
			merged = append(merged, next)
		}
		from = next.Last + 1
	}
}

func skipBelow(offset int64, batches []Batch) []Batch {
	for len(batches) > 0 && batches[0].Last < offset {
		batches = batches[1:]
	}
	return batches
}
