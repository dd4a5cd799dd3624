package delivery

import "time"

// maxOvershoot is how far a record batch may exceed the lock limit before it is delivered in parts. It bounds
// the size of a snapshot.
const maxOvershoot = 10_000

// Extent is a range of the log: one record batch, or offsets with nothing to deliver.
type Extent struct {
	First, Last int64
	Gap         bool // compacted away, a transaction marker, or aborted
	// Age is the time since the batch's greatest timestamp. It is negative if that is in the future or missing.
	Age time.Duration
}

// Demand is what a consumer requests from a partition.
type Demand struct {
	Owner      Owner
	MaxRecords int
	// Strict makes MaxRecords and the lock limit exact (KIP-1206). Otherwise the last record batch is completed.
	Strict bool
	// BatchSize is the length at which an acquired range ends with its record batch. Strict overrides it.
	BatchSize int
}

// Acquisition is the result of Acquire.
type Acquisition struct {
	Ranges  []Batch // ascending
	Records int
	// Suspect reports that the records are near the delivery limit. A response should have only one such
	// acquisition.
	Suspect bool
}

// gap reports whether the span had nothing to deliver.
func (s *span) gap() bool { return s.State == Archived && s.Deliveries == 0 }

// room returns how many more records may enter delivery. As in Kafka, a complete record counts until the start
// offset has passed it, unless only records in backoff keep that from happening. Gaps do not count.
func (p *Partition) room() int64 {
	if p.full() {
		return 0
	}
	room := int64(p.Rules.MaxLocks)
	for i := range p.spans {
		if s := &p.spans[i]; !s.gap() {
			room -= s.Len()
		}
	}
	return room
}

// Wanted returns the range of the log that has the next n available records, if it has no unknown gaps. It
// reports false if the limits and the delay allow none. A response has the whole range, so the range ends early
// rather than include more than n offsets that have left the spans.
func (p *Partition) Wanted(n int) (first, last int64, ok bool) {
	left, passed, previousEnd := int64(n), int64(0), int64(0)
	add := func(from, count int64) {
		if ok {
			passed += from - previousEnd
		}
		count = min(count, left)
		if count <= 0 || passed > int64(n) {
			return
		}
		if !ok {
			first, ok = from, true
		}
		last, left = from+count-1, left-count
	}
	for i := range p.spans {
		s, available := &p.spans[i], int64(0)
		if s.State == Available {
			available = s.Len()
		}
		add(s.First, available)
		previousEnd = s.Last + 1
	}
	if !p.delay.blocked {
		add(p.end, p.room())
	}
	return first, last, ok
}

// LastDelivery reports whether the available record at an offset has one delivery left, and whether Acquire then takes
// no other record with it.
func (p *Partition) LastDelivery(offset int64) (last, alone bool) {
	i := p.find(offset)
	last = i < len(p.spans) && p.spans[i].Deliveries >= p.Rules.DeliveryLimit-1
	return last, last && p.Rules.suspect(p.spans[i].Deliveries)
}

// suspect reports whether a record is near the delivery limit. The threshold is Kafka's.
func (r Rules) suspect(deliveries int16) bool { return deliveries >= max(2, (r.DeliveryLimit+1)/2) }

// Acquire locks available records in a contiguous part of the log, and archives the gaps that it passes.
func (p *Partition) Acquire(now time.Duration, d Demand, log []Extent) Acquisition {
	p.writer.due = 0 // a record may fail again before the next write
	a := acquirer{p: p, now: now, Demand: d, room: p.room(), lock: lock{owner: d.Owner, deadline: now + p.Rules.LockDuration}}
	for _, e := range log {
		if e.Gap {
			p.update(e.First, e.Last, func(s *span) {
				if s.State == Available {
					p.archive(s)
				}
			})
		} else if a.Records >= a.MaxRecords || !a.takeBatch(e) {
			break
		}
	}
	p.normalize()
	return a.Acquisition
}

// acquirer is the state of one call of Acquire.
type acquirer struct {
	Demand
	Acquisition
	p    *Partition
	now  time.Duration
	room int64
	lock lock
}

// takeBatch locks the available records of a record batch. It reports false if a limit stopped it.
func (a *acquirer) takeBatch(e Extent) bool {
	p := a.p
	for next := e.First; next <= e.Last; {
		run, fresh := Batch{First: max(next, p.end), Last: e.Last}, true
		if i := p.find(next); i < len(p.spans) {
			run, fresh = p.spans[i].Batch, false
		}
		if run.First > next {
			next = run.First
			continue
		}
		run.First = next
		if run.State != Available {
			next = run.Last + 1
			continue
		}
		n := min(a.allowance(run, fresh), e.Last-next+1)
		if n <= 0 || fresh && !p.delay.admit(a.now, p.Rules.Delay, e) {
			return false
		}
		if fresh {
			a.room -= n
		}
		a.take(Batch{First: next, Last: next + n - 1, State: Acquired, Deliveries: run.Deliveries + 1}, next == e.First)
		next += n
	}
	return true
}

// allowance returns how many records may be taken from the start of an available run. A fresh run is beyond
// all spans, so it needs room under the lock limit.
func (a *acquirer) allowance(run Batch, fresh bool) int64 {
	// From half the delivery limit on, each attempt takes half of the records that failed together, and the last
	// attempt takes one. This separates a poison record from its neighbors.
	switch suspect := a.p.Rules.suspect(run.Deliveries); {
	case suspect && a.Records == 0:
		a.Suspect, a.Strict = true, true
		a.MaxRecords = int(min(int64(a.MaxRecords), (a.p.failedWith(run)+1)/2))
		if run.Deliveries >= a.p.Rules.DeliveryLimit-1 {
			a.MaxRecords = 1
		}
	case (suspect || a.Suspect) && run.Deliveries+1 != a.Ranges[0].Deliveries:
		return 0
	}
	n := run.Len()
	if a.Strict {
		n = min(n, int64(a.MaxRecords-a.Records))
	}
	switch {
	case !fresh:
		return n
	case a.Strict || a.room <= 0:
		return min(n, a.room)
	default:
		return min(n, a.room+maxOvershoot)
	}
}

// failedWith returns the number of available records that have failed together with a run, including the run. Records
// that return from a backoff together count even if others lie between them.
func (p *Partition) failedWith(run Batch) (records int64) {
	if p.Rules.Backoff.Initial == 0 {
		return run.Len()
	}
	for i := range p.spans {
		if s := &p.spans[i]; s.State == Available && s.Deliveries == run.Deliveries {
			records += s.Len()
		}
	}
	return records
}

func (a *acquirer) take(b Batch, startsBatch bool) {
	a.p.update(b.First, b.Last, func(s *span) { s.State, s.Deliveries, s.lock = Acquired, b.Deliveries, a.lock })
	a.Records += int(b.Len())
	if n := len(a.Ranges); n > 0 {
		previous := &a.Ranges[n-1]
		if full := startsBatch && !a.Strict && previous.Len() >= int64(a.BatchSize); !full && previous.continuedBy(b) {
			previous.Last = b.Last
			return
		}
	}
	a.Ranges = append(a.Ranges, b)
}
