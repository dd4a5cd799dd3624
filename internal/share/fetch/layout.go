package fetch

import (
	"fmt"
	"sort"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

const (
	// After a batch below smallBatch, one read of readAhead bytes is cheaper than a read for each header.
	smallBatch = 2 << 10
	readAhead  = 32 << 10
	// maxExtents bounds one scan of a log that consists mostly of gaps.
	maxExtents = 1 << 14
	// maxAge exceeds every delay, and keeps the arithmetic on timestamps from overflowing.
	maxAge = 10 * 365 * 24 * time.Hour
	// undatedSpread is how much later than its header a batch's records may be, if the producer has left out the
	// greatest timestamp.
	undatedSpread = time.Minute
)

// layout describes a range of the log by its batch headers. Records are never opened.
type layout struct {
	extents []delivery.Extent // contiguous
	ends    []int             // the position after each extent
	// regular reports that the headers describe consecutive offsets without a gap.
	regular bool
	scanned int   // the size of their batches
	next    int64 // the offset after them

	buf   []byte
	bufAt int
}

var layouts = sync.Pool{New: func() any { return new(layout) }}

// scan describes the result of a read. It extends the window by the gaps in it, and includes those that follow.
// Missing offsets are a gap only if a later batch proves it; compaction keeps the last batch of a log.
func (l *layout) scan(r *replica.ReadResult, w window) error {
	l.extents, l.ends, l.buf, l.bufAt = l.extents[:0], l.ends[:0], l.buf[:0], 0
	l.regular, l.scanned = true, 0
	next, pos := w.first, 0
	add := func(last int64, gap bool, age time.Duration) {
		if last < next {
			return
		}
		l.regular = l.regular && !gap
		if gap && next <= w.last {
			w.last += last - next + 1
		}
		l.extents = append(l.extents, delivery.Extent{First: next, Last: last, Gap: gap, Age: age})
		l.ends = append(l.ends, pos)
		next = last + 1
	}
	aborts := abortFilter{pending: r.Aborted}
	for size := smallBatch; pos < r.Records.Len && len(l.extents) < maxExtents; {
		b, err := l.header(r.Records, pos, size < smallBatch)
		if err == nil && (b.LastOffset() < max(next, b.BaseOffset()) || b.LastOffset() >= r.Records.Next) {
			err = fmt.Errorf("%w: offsets %d to %d are out of sequence", record.ErrCorrupt, b.BaseOffset(), b.LastOffset())
		}
		if err != nil {
			if pos > 0 {
				l.regular = false // the batch before it may be the corrupt one
				break             // the next read starts at this batch, and reports the error
			}
			return fmt.Errorf("read the batch at offset %d: %w", next, err)
		}
		l.scanned, l.next = pos+b.Length(), b.LastOffset()+1
		if pos > 0 && b.BaseOffset() < next || l.scanned == r.Records.Len && b.LastOffset()+1 != r.Records.Next {
			l.regular = false
		}
		add(b.BaseOffset()-1, true, 0)
		gap := aborts.aborted(b) || b.IsControl() || b.Count() == 0
		if !gap && next > w.last {
			break
		}
		size = b.Length()
		pos += size
		add(b.LastOffset(), gap, batchAge(b, w.nowMillis))
	}
	return nil
}

// describes reports whether s, a later read from the same offset, has exactly the scanned batches.
func (l *layout) describes(s storage.Slice) bool {
	return l.regular && s.Len == l.scanned && s.Next == l.next
}

// batchAge returns the time since a batch's latest record, which is negative if the batch has no timestamp.
func batchAge(b record.Batch, nowMillis int64) time.Duration {
	stamp := max(b.MaxTimestamp(), b.BaseTimestamp())
	if b.Dated() {
		stamp = b.MaxTimestamp()
	}
	if stamp < 0 {
		return -maxAge
	}
	age := time.Duration(min(max(nowMillis-stamp, -maxAge.Milliseconds()), maxAge.Milliseconds())) * time.Millisecond
	if !b.Dated() {
		age -= undatedSpread
	}
	return age
}

// header returns the header of the batch at a position of s. Positions must ascend.
func (l *layout) header(s storage.Slice, pos int, ahead bool) (b record.Batch, err error) {
	rest := s.Len - pos
	if rest < record.HeaderSize {
		return nil, record.ErrIncomplete
	}
	if pos+record.HeaderSize > l.bufAt+len(l.buf) {
		s.Off, s.Len = s.Off+int64(pos), record.HeaderSize
		if ahead {
			s.Len = min(readAhead, rest)
		}
		if l.buf, err = s.ReadBytes(l.buf[:0]); err != nil {
			return nil, err
		}
		l.bufAt = pos
	}
	b = l.buf[pos-l.bufAt:]
	size, err := record.Size(b)
	if size > rest {
		err = record.ErrIncomplete
	}
	return b, err
}

// narrow returns the whole batches of the scanned slice that contain the offsets from first to last.
func (l *layout) narrow(s storage.Slice, first, last int64) storage.Slice {
	find := func(offset int64) int {
		return sort.Search(len(l.extents), func(i int) bool { return l.extents[i].Last >= offset })
	}
	from, end := 0, find(last)
	if i := find(first); i > 0 {
		from = l.ends[i-1]
	}
	s.Off, s.Len, s.Next = s.Off+int64(from), l.ends[end]-from, l.extents[end].Last+1
	return s
}

// abortFilter recognizes the batches of aborted transactions. ShareFetch has no field that would let the
// consumer do so.
type abortFilter struct {
	pending []record.AbortedTxn // ordered by first offset
	open    map[int64]bool      // by producer
}

// aborted must be called for every batch, in order.
func (f *abortFilter) aborted(b record.Batch) bool {
	for ; len(f.pending) > 0 && f.pending[0].First <= b.LastOffset(); f.pending = f.pending[1:] {
		if f.open == nil {
			f.open = map[int64]bool{}
		}
		f.open[f.pending[0].ProducerID] = true
	}
	if b.IsControl() {
		delete(f.open, b.ProducerID())
	}
	return b.IsTransactional() && f.open[b.ProducerID()]
}
