package delivery

import (
	"cmp"
	"slices"
	"time"
)

// Waits describes the records of a partition that are not due yet.
type Waits struct {
	Records int64
	// Next and Last are the times until the first and the last of them are due.
	Next, Last time.Duration
	// Full reports that Rules.MaxWaiting holds back records that were never delivered.
	Full bool
}

// Add counts records that are due between two times from now.
func (w *Waits) Add(records int64, next, last time.Duration) {
	if w.Records == 0 || next < w.Next {
		w.Next = next
	}
	w.Records += records
	w.Last = max(w.Last, last)
}

// Observe records the end of the log, from which the delay learns when records have arrived.
func (p *Partition) Observe(now time.Duration, logEnd int64) {
	if p.Rules.Delay > 0 {
		p.delay.observe(now, p.Rules.Delay, logEnd)
	}
}

// Advance makes the records available that are due under the current rules, as far as the lock limit allows. It
// reports whether there were any.
func (p *Partition) Advance(now time.Duration) (released bool) {
	p.delay.use(now, p.Rules.Delay)
	if p.delay.blocked && (now >= p.delay.since+p.Rules.Delay || p.Rules.Delay == 0) {
		p.delay.blocked, released = false, true
	}
	p.retries.use(p.Rules.Backoff)
	if p.retries.records == 0 || now < p.retries.next || p.retryRoom() <= 0 {
		return released
	}
	released = p.admitDue(now) || released
	// Fetches take the lowest offsets first. Available records at higher offsets than a retry that lacks room would
	// use up the lock limit until all such retries had passed through the rest of it.
	if first, ok := p.retries.firstDue(now); ok && p.withdraw(now, func(s span) bool { return s.State == Available && s.First > first }) {
		p.admitDue(now)
	}
	return released
}

// admitDue makes the lowest due retries available, as far as there is room. It reports whether there were any.
func (p *Partition) admitDue(now time.Duration) bool {
	due := p.retries.takeDue(now, p.retryRoom())
	for _, b := range due {
		p.spans = append(p.spans, span{Batch: b})
	}
	slices.SortFunc(p.spans, func(a, b span) int { return cmp.Compare(a.First, b.First) })
	p.normalize()
	return len(due) > 0
}

// withdraw moves the available spans that match to the retries, where they are due at a time. It reports whether
// there were any.
func (p *Partition) withdraw(due time.Duration, match func(span) bool) bool {
	var withdrawn []Batch
	for i := range p.spans {
		if s := &p.spans[i]; match(*s) {
			withdrawn, s.State = append(withdrawn, s.Batch), inBackoff
		}
	}
	if len(withdrawn) == 0 {
		return false
	}
	p.retries.putBack(withdrawn, due)
	p.normalize()
	return true
}

// retryRoom returns how many records may return from their backoff. They take precedence over first deliveries,
// because complete records do not count against them.
func (p *Partition) retryRoom() int64 {
	room := int64(p.Rules.MaxLocks)
	for i := range p.spans {
		if s := &p.spans[i]; !s.State.Terminal() {
			room -= s.Len()
		}
	}
	return room
}

// Postpone lets other records overtake the due retries below an offset, which cannot be read now. Those return to their
// backoff for a pause. It reports false, and changes nothing, unless a record from that offset to logEnd can be
// delivered instead.
func (p *Partition) Postpone(now, pause time.Duration, below, logEnd int64) bool {
	unreadable := func(s span) bool { return s.First < below && s.State == Available && s.Deliveries > 0 }
	if p.Rules.Backoff.Initial == 0 || !slices.ContainsFunc(p.spans, unreadable) || !p.offersFrom(now, below, logEnd) {
		return false
	}
	p.retries.pauseBelow(below, now, now+pause)
	return p.withdraw(now+pause, unreadable)
}

// offersFrom reports whether a record from an offset to logEnd is due, be it new or a retry.
func (p *Partition) offersFrom(now time.Duration, offset, logEnd int64) bool {
	return offset <= p.end && p.end < logEnd && !p.delay.blocked && !p.full() ||
		slices.ContainsFunc(p.spans, func(s span) bool { return s.First >= offset && s.State == Available }) ||
		slices.ContainsFunc(p.retries.list, func(r retry) bool { return r.First >= offset && r.due <= now })
}

// NextDue returns when Advance must be called, or false if no time has to pass for it.
func (p *Partition) NextDue() (at time.Duration, ok bool) {
	if p.delay.blocked {
		at, ok = p.delay.since+p.Rules.Delay, true
	}
	if p.retries.records > 0 && (!ok || p.retries.next < at) && p.retryRoom() > 0 {
		at, ok = p.retries.next, true
	}
	return at, ok
}

// Retrying reports whether the available record at an offset has returned from a backoff.
func (p *Partition) Retrying(offset int64) bool {
	if p.Rules.Backoff.Initial == 0 {
		return false
	}
	i := p.find(offset)
	return i < len(p.spans) && p.spans[i].Deliveries > 0
}

// InBackoff returns the number of records in backoff, including those that are due but have no room yet.
func (p *Partition) InBackoff() int64 { return p.retries.records }

// full reports whether the records in backoff have reached their limit.
func (p *Partition) full() bool {
	return p.retries.records > 0 && p.retries.records >= int64(p.Rules.MaxWaiting)
}

// Full reports whether Rules.MaxWaiting holds back records of a log with the given end. Retries in flight count, or
// each round of them would interrupt the report, and reset its alert.
func (p *Partition) Full(logEnd int64) bool {
	failing := p.retries.records
	for i := range p.spans {
		if s := &p.spans[i]; s.State == Available && s.Deliveries > 0 || s.State == Acquired && s.Deliveries > 1 {
			failing += s.Len()
		}
	}
	return p.Rules.Backoff.Initial > 0 && failing >= int64(p.Rules.MaxWaiting) && p.end < logEnd
}

// Retries describes the records in backoff.
func (p *Partition) Retries(now time.Duration) (w Waits) {
	for _, r := range p.retries.list {
		if r.due > now {
			w.Add(r.Len(), r.due-now, r.due-now)
		}
	}
	return w
}

// WaitingBelow returns how many records Trim would remove from their backoff, or before their delayed delivery.
func (p *Partition) WaitingBelow(logStart int64) (records int64) {
	for i := 0; i < len(p.retries.list) && p.retries.list[i].First < logStart; i++ {
		r := &p.retries.list[i]
		records += min(r.Last+1, logStart) - r.First
	}
	if p.Rules.Delay > 0 {
		records += max(logStart-p.end, 0)
	}
	return records
}

// Undelivered returns the offset from which on no record was delivered, and how long the delay is known to hold
// back that offset.
func (p *Partition) Undelivered(now time.Duration) (offset int64, wait time.Duration) {
	if p.delay.blocked {
		wait = max(p.delay.since+p.Rules.Delay-now, 0)
	}
	return p.end, wait
}

// SinceArrival returns the time since the last record arrived, or 0 if that is unknown.
func (p *Partition) SinceArrival(now time.Duration) time.Duration {
	if n := len(p.delay.arrivals); n > 0 {
		return max(now-p.delay.arrivals[n-1].at, 0)
	}
	return 0
}

// Suspend prepares a partition without consumers for being unloaded. It returns how long the partition must stay
// loaded. After that, it may require another write.
//
// Load restarts the waits. A consumer that runs only briefly would therefore never see their end, unless the
// partition stays loaded until then, and stores that they are over.
func (p *Partition) Suspend(now time.Duration) (remaining time.Duration) {
	remaining = p.Retries(now).Last
	if p.delay.byArrival {
		_, delayed := p.Undelivered(now)
		remaining = max(remaining, delayed)
	}
	if remaining > 0 {
		return remaining
	}
	var below int64
	failed := func(s span) bool { return s.State == Available && s.Deliveries > 0 }
	if p.Rules.Backoff.Initial > 0 && (p.retries.records > 0 || slices.ContainsFunc(p.spans, failed)) {
		below = p.end
	}
	if served := p.delay.servedBelow(now, p.Rules.Delay); p.Rules.Delay > 0 && served > p.end {
		below = served
	}
	if below > p.writer.storedDue {
		p.writer.due, p.writer.credit, p.dirty = below, 0, true
	}
	return 0
}
