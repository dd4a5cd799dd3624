package delivery

import (
	"slices"
	"sort"
	"time"
)

// Owner identifies the holder of a lock.
type Owner uint64

// Rules are the group's settings that govern delivery.
type Rules struct {
	DeliveryLimit int16         // share.delivery.count.limit
	MaxLocks      int           // share.partition.max.record.locks
	LockDuration  time.Duration // share.record.lock.duration.ms
	Renewal       bool          // share.renew.acknowledge.enable
	DeadLetters   bool          // the group has a dead-letter topic
}

// Partition is the delivery state of a share partition. It is not safe for concurrent use. Times are
// durations since an instant of the caller's choice.
type Partition struct {
	// Rules may be changed between calls.
	Rules Rules

	start    int64
	spans    []span // contiguous from start; all later offsets are available and were never delivered
	logStart int64
	dirty    bool
}

// span is a range of offsets that are alike in every respect.
type span struct {
	Batch
	lock           // zero unless the state is Acquired, or Archiving and not yet stored
	exhausted bool // it is, or will be, Archiving because of the delivery limit
}

type lock struct {
	owner    Owner
	deadline time.Duration
	phase    phase
	outcome  State // after the change has committed
}

// phase is the progress of a change that waits for its commit.
type phase int8

const (
	settled phase = iota
	staged        // waits for the next write
	writing       // is in the current write
)

// held reports whether the span is locked and not yet acknowledged.
func (s *span) held() bool { return s.State == Acquired && s.phase == settled }

// become sets the state and removes the lock.
func (s *span) become(state State) {
	s.State, s.lock, s.exhausted = state, lock{}, s.exhausted && state == Archiving
}

// Load returns the partition that a snapshot describes. Offsets between its batches were never acknowledged,
// so they are available.
func Load(s Snapshot, rules Rules) *Partition {
	p := &Partition{Rules: rules, start: s.StartOffset}
	for _, b := range s.Batches {
		p.update(b.First, b.Last, func(s *span) {
			s.State, s.Deliveries = b.State, b.Deliveries
			s.exhausted = b.State == Archiving && b.Deliveries >= rules.DeliveryLimit // the cause is not stored
		})
	}
	p.normalize()
	return p
}

// StartOffset returns the offset below which delivery is complete.
func (p *Partition) StartOffset() int64 { return p.start }

// end returns the offset after the last span.
func (p *Partition) end() int64 {
	if len(p.spans) == 0 {
		return p.start
	}
	return p.spans[len(p.spans)-1].Last + 1
}

// find returns the index of the first span that ends at or after offset.
func (p *Partition) find(offset int64) int {
	return sort.Search(len(p.spans), func(i int) bool { return p.spans[i].Last >= offset })
}

// split makes offset the first of a span, and returns that span's index.
func (p *Partition) split(offset int64) int {
	i := p.find(offset)
	if i == len(p.spans) || p.spans[i].First >= offset {
		return i
	}
	p.spans = slices.Insert(p.spans, i+1, p.spans[i])
	p.spans[i].Last, p.spans[i+1].First = offset-1, offset
	return i + 1
}

// update calls change for spans that cover exactly the offsets from first to last, except for those below the
// start offset. The caller normalizes afterward.
func (p *Partition) update(first, last int64, change func(*span)) {
	if first = max(first, p.start); first > last {
		return
	}
	if end := p.end(); last >= end {
		p.spans = append(p.spans, span{Batch: Batch{First: end, Last: last}})
	}
	from, to := p.split(first), p.split(last+1)
	for i := from; i < to; i++ {
		change(&p.spans[i])
	}
}

// normalize advances the start offset and merges neighbors that are alike.
func (p *Partition) normalize() {
	kept := p.spans[:0]
	for _, s := range p.spans {
		switch n := len(kept); {
		case n == 0 && s.State.Terminal():
			p.start = s.Last + 1
		case n > 0 && kept[n-1].continuedBy(s.Batch) && kept[n-1].lock == s.lock && kept[n-1].exhausted == s.exhausted:
			kept[n-1].Last = s.Last
		default:
			kept = append(kept, s)
		}
	}
	if p.spans = kept; len(kept) == 0 && cap(kept) > idleSpans {
		p.spans = nil
	}
}

const (
	// spanBytes is the memory of a span, and of its batch in a write.
	spanBytes = 80
	// idleSpans is the capacity that a partition keeps without records in flight.
	idleSpans = 16
)

// Bytes estimates the memory for the records in flight.
func (p *Partition) Bytes() int64 { return int64(cap(p.spans)) * spanBytes }

// Dirty reports whether there are changes that no write contains.
func (p *Partition) Dirty() bool { return p.dirty }

// BeginWrite returns the state to store, with all acknowledgements so far. EndWrite must follow before the next
// BeginWrite. Locks are not stored, so a delivery that a failover interrupts does not count.
func (p *Partition) BeginWrite() Snapshot {
	p.dirty = false
	snap := Snapshot{StartOffset: p.start}
	for i := range p.spans {
		s := &p.spans[i]
		b := s.Batch
		switch {
		case s.held():
			b.State, b.Deliveries = Available, b.Deliveries-1
		case s.phase == staged:
			b.State, s.phase = s.outcome, writing
		}
		switch n := len(snap.Batches); {
		case b.First == snap.StartOffset && b.State.Terminal():
			snap.StartOffset = b.Last + 1
		case b.State == Available && b.Deliveries == 0:
		case n > 0 && snap.Batches[n-1].continuedBy(b):
			snap.Batches[n-1].Last = b.Last
		default:
			snap.Batches = append(snap.Batches, b)
		}
	}
	return snap
}

// EndWrite applies the acknowledgements of the current write if it has committed. Otherwise their records keep
// their locks: the owner can repeat the acknowledgement, or the locks expire.
func (p *Partition) EndWrite(committed bool) {
	p.dirty = p.dirty || !committed
	for i := range p.spans {
		switch s := &p.spans[i]; {
		case s.phase != writing:
		case committed:
			s.become(s.outcome)
		case s.State == Archiving:
			s.phase = staged
		default:
			s.lock, s.exhausted = lock{owner: s.owner, deadline: s.deadline}, false
		}
	}
	p.archiveDeleted()
}

// Trim archives the records below the log start offset, and reports whether that offset has advanced. It spares
// records that are owed to the dead-letter topic, and locked ones that a consumer can still send there.
func (p *Partition) Trim(logStart int64) bool {
	if logStart <= p.logStart {
		return false
	}
	p.logStart = logStart
	p.archiveDeleted()
	return true
}

func (p *Partition) archiveDeleted() {
	p.update(p.start, p.logStart-1, func(s *span) {
		if s.State == Available || s.held() && !p.Rules.DeadLetters {
			p.archive(s)
		}
	})
	p.normalize()
}

func (p *Partition) archive(s *span) {
	s.become(Archived)
	p.dirty = true
}

// DeadLetters are records that are owed to the dead-letter topic for the same cause.
type DeadLetters struct {
	Batches   []Batch
	Exhausted bool // they reached the delivery limit; otherwise a consumer rejected them
}

// DeadLetters returns up to limit records in the state Archiving, starting with the first. It omits those whose state
// is not yet committed, because another leader could still deliver them.
func (p *Partition) DeadLetters(limit int64) (d DeadLetters) {
	for i := 0; i < len(p.spans) && limit > 0; i++ {
		if s := &p.spans[i]; s.State == Archiving && s.phase == settled && (d.Batches == nil || s.exhausted == d.Exhausted) {
			b := s.Batch
			b.Last = min(b.Last, b.First+limit-1)
			d.Batches, d.Exhausted, limit = append(d.Batches, b), s.exhausted, limit-b.Len()
		}
	}
	return d
}

// Archive completes the first n records of d.
func (p *Partition) Archive(d DeadLetters, n int64) {
	for _, b := range d.Batches {
		p.update(b.First, min(b.Last, b.First+n-1), p.archive)
		n -= b.Len()
	}
	p.normalize()
}
