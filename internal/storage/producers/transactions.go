package producers

import (
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
)

// none is the first offset of the earliest transaction when there is no transaction.
const none = math.MaxInt64

// Transactions tracks the transactions that hold back the last stable offset: those that are open, and those
// whose marker is not below the high watermark. It has a separate lock, so a fetch never waits for an append. No
// operation scans the open transactions, and a log without transactions takes no lock.
type Transactions struct {
	unstable  atomic.Int64 // the lowest first offset in holds and open
	markerEnd atomic.Int64 // see MarkerEnd

	mu    sync.Mutex
	open  []openTxn // by first offset; the first one has not ended
	ended int       // elements of open that wait to be removed
	holds []hold    // by marker offset
}

type openTxn struct {
	first int64
	since int64 // wall clock in milliseconds
	ended bool
}

// hold keeps the last stable offset at the offset in the field first until the high watermark has passed the
// marker. Only the end of the earliest open transaction needs one: an earlier open transaction covers all
// others.
type hold struct{ first, marker int64 }

// maxReplayedHolds bounds the holds of a state that is rebuilt from a log whose high watermark is unknown.
const maxReplayedHolds = 4096

func newTransactions() *Transactions {
	t := new(Transactions)
	t.unstable.Store(none)
	return t
}

// LastStable returns the last stable offset at a high watermark.
func (t *Transactions) LastStable(watermark int64) int64 {
	if watermark <= t.unstable.Load() {
		return watermark
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := t.passedLocked(watermark); i < len(t.holds) {
		return min(watermark, t.holds[i].first)
	}
	return min(watermark, t.firstOpenLocked())
}

// Release forgets the transactions whose markers are below the high watermark.
func (t *Transactions) Release(watermark int64) {
	if watermark <= t.unstable.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.passedLocked(watermark); n > 0 {
		t.holds = t.holds[n:]
		t.publishLocked()
	}
}

// MarkerEnd returns the offset after the last marker, or 0 if no marker is known.
func (t *Transactions) MarkerEnd() int64 { return t.markerEnd.Load() }

// Oldest returns the first offset of the earliest open transaction, and the wall clock at which this state learned of it.
// Record timestamps would not do, because producers choose them.
func (t *Transactions) Oldest() (first, since int64, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.open) == 0 {
		return 0, 0, false
	}
	return t.open[0].first, t.open[0].since, true
}

// passedLocked returns the number of holds whose markers are below a high watermark.
func (t *Transactions) passedLocked(watermark int64) int {
	return sort.Search(len(t.holds), func(i int) bool { return t.holds[i].marker >= watermark })
}

func (t *Transactions) firstOpenLocked() int64 {
	if len(t.open) == 0 {
		return none
	}
	return t.open[0].first
}

func (t *Transactions) publishLocked() {
	if len(t.holds) > 0 {
		t.unstable.Store(t.holds[0].first)
	} else {
		t.unstable.Store(t.firstOpenLocked())
	}
}

// count returns the number of open transactions.
func (t *Transactions) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.open) - t.ended
}

// begin adds a transaction that starts after all others.
func (t *Transactions) begin(first, now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open = append(t.open, openTxn{first: first, since: now})
	t.publishLocked()
}

// touch restarts the age of all open transactions.
func (t *Transactions) touch(now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.open {
		t.open[i].since = now
	}
}

// end removes a transaction, and returns the last stable offset that applies once its marker is committed.
func (t *Transactions) end(first, marker int64) (stable int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := sort.Search(len(t.open), func(i int) bool { return t.open[i].first >= first })
	if i < len(t.open) && !t.open[i].ended {
		t.open[i].ended = true
		t.ended++
	}
	if i == 0 {
		t.holds = append(t.holds, hold{first, marker})
	}
	for len(t.open) > 0 && t.open[0].ended {
		t.open, t.ended = t.open[1:], t.ended-1
	}
	if t.ended > len(t.open)/2 {
		t.open, t.ended = slices.DeleteFunc(t.open, func(o openTxn) bool { return o.ended }), 0
	}
	t.publishLocked()
	return min(marker+1, t.firstOpenLocked())
}

// limitHolds merges the newest hold into its predecessor if there are too many. That can only lower the last
// stable offset, and only until the high watermark passes the replayed markers.
func (t *Transactions) limitHolds() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := len(t.holds); n > maxReplayedHolds {
		t.holds[n-2].marker = t.holds[n-1].marker
		t.holds = t.holds[:n-1]
	}
}

func (t *Transactions) copyHolds() []hold {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.holds)
}
