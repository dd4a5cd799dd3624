package delivery

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sort"
	"time"
)

// Backoff is how long a record waits after a failed delivery. The zero value does not wait.
type Backoff struct {
	Initial time.Duration // share.retry.backoff.ms
	Max     time.Duration // share.retry.backoff.max.ms; it does not shorten Initial
	Seed    uint64        // gives each partition a different jitter
}

// Wait returns the wait, without jitter, after a number of deliveries.
func (b Backoff) Wait(deliveries int16) time.Duration {
	wait := b.Initial
	for n := int16(1); n < deliveries && wait < b.Max; n++ {
		wait = min(2*wait, b.Max)
	}
	return wait
}

// Longest returns the wait with the greatest jitter.
func (b Backoff) Longest(deliveries int16) time.Duration {
	wait := b.Wait(deliveries)
	return wait + wait/10
}

// due returns when a record is available again. The jitter adds at most a tenth of the wait. Records that fail
// within a fiftieth of the wait get the same due time, so that one fetch can carry them.
func (b Backoff) due(failedAt time.Duration, deliveries int16) time.Duration {
	wait := b.Wait(deliveries)
	slot := wait / 50
	if slot == 0 || failedAt == longAgo {
		return failedAt + wait
	}
	index := failedAt / slot
	jitter := rand.NewPCG(b.Seed, uint64(index)).Uint64() % uint64(4*slot)
	return (index+1)*slot + wait + time.Duration(jitter)
}

// longAgo is the failure time of a loaded record that has already served its wait.
const longAgo time.Duration = -1 << 62

// retry is a range of records that wait for their next delivery.
type retry struct {
	Batch
	failedAt, due time.Duration
}

// retries holds the records in backoff. They are kept apart from the spans, so that the cost of a fetch or an
// acknowledgment does not grow with their number.
type retries struct {
	list    []retry // ascending and disjoint
	records int64
	backoff Backoff       // from which the due times were computed
	next    time.Duration // no record is due earlier
}

func (r *retries) add(b Batch, failedAt time.Duration) {
	added := retry{Batch: b, failedAt: failedAt, due: r.backoff.due(failedAt, b.Deliveries)}
	if len(r.list) == 0 || added.due < r.next {
		r.next = added.due
	}
	r.records += b.Len()
	i := sort.Search(len(r.list), func(i int) bool { return r.list[i].First > b.First })
	if i > 0 && r.list[i-1].continuedBy(b) && r.list[i-1].failedAt == failedAt {
		r.list[i-1].Last = b.Last
		return
	}
	r.list = slices.Insert(r.list, i, added)
}

// putBack adds records that have served their wait, and are due again at a time.
func (r *retries) putBack(batches []Batch, due time.Duration) {
	for _, b := range batches {
		if len(r.list) == 0 || due < r.next {
			r.next = due
		}
		r.records += b.Len()
		r.list = append(r.list, retry{Batch: b, failedAt: longAgo, due: due})
	}
	slices.SortFunc(r.list, func(a, b retry) int { return cmp.Compare(a.First, b.First) })
}

// pauseBelow makes the due records below an offset due again at a later time.
func (r *retries) pauseBelow(offset int64, now, until time.Duration) {
	for i := 0; i < len(r.list) && r.list[i].First < offset; i++ {
		if w := &r.list[i]; w.due <= now {
			w.failedAt, w.due = longAgo, until
		}
	}
}

// use applies a change of the settings to the records that already wait.
func (r *retries) use(b Backoff) {
	if b == r.backoff {
		return
	}
	r.backoff, r.next = b, longAgo
	for i := range r.list {
		r.list[i].due = b.due(r.list[i].failedAt, r.list[i].Deliveries)
	}
}

// takeDue removes and returns up to limit records that are due, lowest offsets first.
func (r *retries) takeDue(now time.Duration, limit int64) (due []Batch) {
	kept := r.list[:0]
	for _, w := range r.list {
		if w.due <= now && limit > 0 {
			b := w.Batch
			b.Last = min(b.Last, b.First+limit-1)
			due = append(due, b)
			limit -= b.Len()
			r.records -= b.Len()
			w.First = b.Last + 1
		}
		if w.Len() == 0 {
			continue
		}
		if len(kept) == 0 || w.due < r.next {
			r.next = w.due
		}
		kept = append(kept, w)
	}
	r.keep(kept)
	return due
}

// firstDue returns the lowest offset that is due, or false if none is.
func (r *retries) firstDue(now time.Duration) (offset int64, ok bool) {
	if now < r.next {
		return 0, false
	}
	i := slices.IndexFunc(r.list, func(w retry) bool { return w.due <= now })
	if i < 0 {
		return 0, false
	}
	return r.list[i].First, true
}

// takeBelow removes and returns the records below an offset.
func (r *retries) takeBelow(offset int64) (below []Batch) {
	whole := 0
	for i := 0; i < len(r.list) && r.list[i].First < offset; i++ {
		w := &r.list[i]
		b := w.Batch
		b.Last = min(b.Last, offset-1)
		below = append(below, b)
		r.records -= b.Len()
		w.First = b.Last + 1
		if w.Len() == 0 {
			whole++
		}
	}
	r.keep(slices.Delete(r.list, 0, whole))
	return below
}

// keep replaces the list, and releases memory that it no longer needs.
func (r *retries) keep(list []retry) {
	if cap(list) > idleSpans && len(list) < cap(list)/4 {
		list = append([]retry(nil), list...)
	}
	r.list = list
}
