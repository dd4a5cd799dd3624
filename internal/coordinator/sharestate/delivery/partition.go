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
	Backoff       Backoff
	MaxWaiting    int           // share.partition.max.waiting.records
	Delay         time.Duration // share.delivery.delay.ms
	// BackoffSupported reports that the cluster allows a backoff, so a stored state may come from one that was removed.
	BackoffSupported bool
}

// Partition is the delivery state of a share partition. It is not safe for concurrent use. Times are
// durations since an instant of the caller's choice.
type Partition struct {
	// Rules may be changed between calls. Advance applies them to the records that wait.
	Rules Rules

	// Each offset below end is in a span, is in retries, or is complete. Later offsets were never delivered.
	spans   []span // ascending and disjoint
	retries retries
	end     int64

	delay    delay
	logStart int64
	writer   writer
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
	failed   bool  // the change is a failed delivery, which starts a backoff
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

// inBackoff marks a span whose records have moved to the retries, until normalize removes it.
const inBackoff State = -1

// settle gives a span the outcome of its delivery.
func (p *Partition) settle(now time.Duration, s *span) {
	failed := s.failed
	s.become(s.outcome)
	if failed && s.State == Available && p.Rules.Backoff.Initial > 0 {
		p.backOff(s, now)
	}
}

func (p *Partition) backOff(s *span, failedAt time.Duration) {
	p.retries.use(p.Rules.Backoff)
	p.retries.add(s.Batch, failedAt)
	s.State = inBackoff
}

// Load returns the partition that a snapshot describes. Offsets between its batches were never acknowledged,
// so they are available. The time of a failed delivery is not stored, so its backoff starts again.
//
// A backoff that was removed can leave more failed records than the lock limit allows. They become retries that are
// already due, so they return as the limit allows.
func Load(now time.Duration, s Snapshot, rules Rules) *Partition {
	unfinished := s.End() - s.StartOffset - s.Completed()
	asRetries := rules.Backoff.Initial > 0 || rules.BackoffSupported && unfinished > int64(rules.MaxLocks)
	p := &Partition{Rules: rules, end: s.StartOffset, delay: delay{dueBelow: s.DueBelow}, writer: writer{storedDue: s.DueBelow}}
	for _, b := range s.Batches {
		failedAt := now
		if b.Last < s.DueBelow {
			failedAt = longAgo
		}
		p.update(b.First, b.Last, func(s *span) {
			s.State, s.Deliveries = b.State, b.Deliveries
			s.exhausted = b.State == Archiving && b.Deliveries >= rules.DeliveryLimit // the cause is not stored
			if b.State == Available && b.Deliveries > 0 && asRetries {
				p.backOff(s, failedAt)
			}
		})
	}
	p.normalize()
	p.spans = slices.Clone(p.spans) // most batches of a large snapshot are complete, or have moved to the retries
	return p
}

// StartOffset returns the offset below which delivery is complete.
func (p *Partition) StartOffset() int64 {
	start := p.end
	if len(p.spans) > 0 {
		start = p.spans[0].First
	}
	if len(p.retries.list) > 0 {
		start = min(start, p.retries.list[0].First)
	}
	return start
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

// update calls change for spans that cover exactly the offsets from first to last, except for those below end
// that are in no span. The caller normalizes afterward.
func (p *Partition) update(first, last int64, change func(*span)) {
	if last >= p.end {
		p.spans = append(p.spans, span{Batch: Batch{First: p.end, Last: last}})
		p.end = last + 1
	}
	from, to := p.split(first), p.split(last+1)
	for i := from; i < to; i++ {
		change(&p.spans[i])
	}
}

// normalize merges neighbors that are alike. It removes complete spans unless they directly follow another span, so
// the records after one in backoff leave the lock limit as soon as they are complete.
func (p *Partition) normalize() {
	kept := p.spans[:0]
	for _, s := range p.spans {
		switch n := len(kept); {
		case s.State == inBackoff:
		case s.State.Terminal() && (n == 0 || kept[n-1].Last+1 < s.First):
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
	// retryBytes is the memory of a retry, and of its two batches in a write.
	retryBytes = 88
	// arrivalBytes is the memory of an arrival.
	arrivalBytes = 16
	// idleSpans is the capacity that a partition keeps without records in flight.
	idleSpans = 16
)

// Bytes estimates the memory for the records that are in flight or wait.
func (p *Partition) Bytes() int64 {
	return int64(cap(p.spans)*spanBytes+cap(p.delay.arrivals)*arrivalBytes) + p.BackoffBytes()
}

// BackoffBytes returns the part of Bytes that the records in backoff take.
func (p *Partition) BackoffBytes() int64 { return int64(cap(p.retries.list) * retryBytes) }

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
	for _, b := range p.retries.takeBelow(p.logStart) {
		b.State = Archived
		p.changed(b)
	}
	p.update(0, p.logStart-1, func(s *span) {
		if s.State == Available || s.held() && !p.Rules.DeadLetters {
			p.archive(s)
		}
	})
	p.normalize()
}

func (p *Partition) archive(s *span) {
	s.become(Archived)
	p.changed(s.Batch)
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
		if n > 0 {
			p.update(b.First, min(b.Last, b.First+n-1), p.archive)
		}
		n -= b.Len()
	}
	p.normalize()
}
