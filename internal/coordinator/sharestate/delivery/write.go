package delivery

import (
	"slices"
	"time"
)

// minUpdatedBatches is the size from which a snapshot is amended by updates instead of being written again.
const minUpdatedBatches = 32

// Write is what a partition has to store.
type Write struct {
	Snapshot
	// Update reports that the snapshot has only the changes since the previous write; see Snapshot.Amend.
	Update bool
}

// writer decides between snapshots and updates. Records in backoff can make a snapshot a hundred times larger
// than the change that it stores.
type writer struct {
	// credit is how many more batches may be written as updates. It starts at the size of the last snapshot, so
	// snapshots cost no more than the updates between them.
	credit  int
	changes Snapshot // since the last write; kept only while there is credit

	// Snapshot.DueBelow of the next write, of the current one, and of the stored state.
	due, writingDue, storedDue int64
}

// changed records the new stored state of a range.
func (p *Partition) changed(b Batch) {
	p.dirty = true
	if p.writer.credit > 0 {
		p.writer.changes.overlay(b)
	}
}

// Dirty reports whether there are changes that no write contains.
func (p *Partition) Dirty() bool { return p.dirty }

// Touch makes the partition dirty without a change.
func (p *Partition) Touch() { p.dirty = true }

// BeginWrite returns the state to store, with all acknowledgements so far. EndWrite must follow before the next
// BeginWrite. Locks are not stored, so a delivery that a failover interrupts does not count.
func (p *Partition) BeginWrite() Write {
	for i := range p.spans {
		if s := &p.spans[i]; s.phase == staged {
			s.phase = writing
			p.changed(s.stored())
		}
	}
	w := &p.writer
	next := Write{Snapshot: w.changes, Update: true}
	next.StartOffset = p.storedStart()
	w.credit -= 1 + len(next.Batches)
	if w.credit <= 0 {
		next, w.credit = Write{Snapshot: p.snapshot()}, 0
		next.DueBelow = w.due
		if p.retries.records > 0 && len(next.Batches) >= minUpdatedBatches {
			w.credit = len(next.Batches)
		}
	}
	w.changes, w.due, w.writingDue, p.dirty = Snapshot{}, 0, next.DueBelow, false
	return next
}

// stored returns the span as the current write stores it.
func (s *span) stored() Batch {
	b := s.Batch
	switch {
	case s.held():
		b.State, b.Deliveries = Available, b.Deliveries-1
	case s.phase == writing:
		b.State = s.outcome
	}
	return b
}

// storedStart returns the start offset as the current write stores it.
func (p *Partition) storedStart() int64 {
	start := p.end
	if i := slices.IndexFunc(p.spans, func(s span) bool { return !s.stored().State.Terminal() }); i >= 0 {
		start = p.spans[i].First
	}
	if len(p.retries.list) > 0 {
		start = min(start, p.retries.list[0].First)
	}
	return start
}

// snapshot returns the complete state. Complete offsets that are in no span are stored as archived.
func (p *Partition) snapshot() Snapshot {
	snap := Snapshot{StartOffset: p.storedStart()}
	next := snap.StartOffset
	spans, retries := p.spans, p.retries.list
	for next < p.end {
		b := Batch{First: p.end, Last: p.end - 1}
		switch {
		case len(spans) > 0 && (len(retries) == 0 || spans[0].First < retries[0].First):
			b, spans = spans[0].stored(), spans[1:]
		case len(retries) > 0:
			b, retries = retries[0].Batch, retries[1:]
		}
		if b.Last < snap.StartOffset {
			continue
		}
		snap.add(Batch{First: next, Last: b.First - 1, State: Archived})
		snap.add(b)
		next = b.Last + 1
	}
	return snap
}

// add appends a batch, unless it is empty or was never delivered.
func (s *Snapshot) add(b Batch) {
	switch n := len(s.Batches); {
	case b.Len() == 0, b.State == Available && b.Deliveries == 0:
	case n > 0 && s.Batches[n-1].continuedBy(b):
		s.Batches[n-1].Last = b.Last
	default:
		s.Batches = append(s.Batches, b)
	}
}

// EndWrite applies the acknowledgements of the current write if it has committed. Otherwise their records keep
// their locks: the owner can repeat the acknowledgement, or the locks expire.
func (p *Partition) EndWrite(now time.Duration, committed bool) {
	p.writer.storedDue = p.writer.writingDue
	if !committed { // the stored state is unknown, so no update can build on it
		p.dirty, p.writer.credit, p.writer.storedDue = true, 0, 0
	}
	for i := range p.spans {
		switch s := &p.spans[i]; {
		case s.phase != writing:
		case committed:
			p.settle(now, s)
		case s.State == Archiving:
			s.phase = staged
		default:
			s.lock, s.exhausted = lock{owner: s.owner, deadline: s.deadline}, false
		}
	}
	p.archiveDeleted()
}
