package storage

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/record"
)

// TimestampOffset is a record found by its timestamp. Offset is -1 if there is none.
type TimestampOffset struct {
	Offset      int64
	Timestamp   int64
	LeaderEpoch int32
}

var noTimestamp = TimestampOffset{Offset: -1, Timestamp: -1, LeaderEpoch: -1}

// OffsetForTime returns the first record whose timestamp is ts or later.
func (l *Log) OffsetForTime(ts int64) (TimestampOffset, error) {
	return l.retryMoved(func(segments []*segment, start int64) (TimestampOffset, error) {
		wasted := 0
		for _, s := range segments {
			if err := s.indexTimesFor(ts); err != nil {
				return noTimestamp, err
			}
			greatest, err := s.greatestTimestamp()
			if err != nil {
				return noTimestamp, err
			}
			if greatest.ts < ts {
				continue
			}
			if found, err := s.offsetForTime(ts, start, &wasted); err != nil || found.Offset >= 0 {
				return found, err
			}
		}
		return noTimestamp, nil
	})
}

// MaxTimestampOffset returns the first record with the greatest timestamp of the log.
func (l *Log) MaxTimestampOffset() (TimestampOffset, error) {
	return l.retryMoved(func(segments []*segment, start int64) (TimestampOffset, error) {
		var best *segment
		most := timeEntry{ts: -1}
		for _, s := range slices.Backward(segments) { // the newest first: then the others are often older than its greatest timestamp, and skipped
			if err := s.indexTimesFor(most.ts); err != nil {
				return noTimestamp, err
			}
			greatest, err := s.greatestTimestamp()
			if err != nil {
				return noTimestamp, err
			}
			if greatest.ts >= 0 && s.base < start {
				if greatest, err = s.greatestFrom(start, greatest); err != nil {
					return noTimestamp, err
				}
			}
			if greatest.ts >= max(most.ts, 0) {
				most, best = greatest, s
			}
		}
		if best == nil {
			return noTimestamp, nil
		}
		return best.offsetForTime(most.ts, start, new(int))
	})
}

// retryMoved repeats a search if segments were truncated or dropped meanwhile.
func (l *Log) retryMoved(search func(segments []*segment, start int64) (TimestampOffset, error)) (TimestampOffset, error) {
	for {
		truncations, segments := l.tail.truncations.Load(), l.segments.Load()
		found, err := search(*segments, l.offsets.start.Load())
		switch {
		case err == nil:
			return found, nil
		case l.health.closed.Load():
			return noTimestamp, ErrClosed
		case l.tail.truncations.Load() == truncations && l.segments.Load() == segments:
			return noTimestamp, err
		}
	}
}

// The producer writes the greatest timestamp into the header. It may write a time that no record has, into every batch of a log and with 32 MiB in
// each: then a search for that time would unpack them all.
const (
	// openedAtOnce is how many batches all searches of a directory have open at the same time.
	openedAtOnce = 2
	// maxWasted is how many batches one search opens in vain. A log with right headers has one such batch, if its start is in the middle of a batch.
	maxWasted = 2
)

// searches bounds the memory of searches for timestamps, and ends them.
type searches struct {
	opens chan struct{}
	ended chan struct{}
	end   func()
}

func newSearches() searches {
	ended := make(chan struct{})
	return searches{opens: make(chan struct{}, openedAtOnce), ended: ended, end: sync.OnceFunc(func() { close(ended) })}
}

// EndSearches makes searches for timestamps fail with ErrClosed before they open another batch.
func (d *Directory) EndSearches() { d.searches.end() }

// begin waits until a batch may be opened. The caller calls done when it has read the batch.
func (s *searches) begin() error {
	select {
	case <-s.ended:
		return ErrClosed
	default:
	}
	select {
	case s.opens <- struct{}{}:
		return nil
	case <-s.ended:
		return ErrClosed
	}
}

func (s *searches) done() { <-s.opens }

// offsetForTime returns the segment's first record at or above start whose timestamp is ts or later. wasted counts the batches
// that the search has opened in vain.
func (s *segment) offsetForTime(ts, start int64, wasted *int) (TimestampOffset, error) {
	h, err := s.acquire()
	if err != nil {
		return noTimestamp, s.openFailed(err)
	}
	defer h.release()
	s.mu.Lock()
	size, end, view := s.size, s.end, s.index.view()
	s.mu.Unlock()
	from := max(start, s.base)
	if from >= end {
		return noTimestamp, nil
	}
	if e, ok := s.findTime(ts); ok {
		if at, err := s.checkTime(h, view, size, e); err != nil {
			s.rejectIndex(err)
		} else {
			from = max(from, at)
		}
	}
	w, b, err := s.seek(h, view, size, from)
	if err != nil {
		return noTimestamp, err
	}
	defer w.close()
	left := int64(unpackedBySearch)
	for ; err == nil; b, err = w.next() {
		greatest := greatestOf(b.header)
		if greatest < ts {
			if greatest, err = s.greatestIn(w, &b, &left); err != nil {
				return noTimestamp, err
			}
		}
		if greatest < ts {
			continue
		}
		if *wasted == maxWasted {
			return firstOf(b.header, start), nil
		}
		found, err := s.firstRecord(w, &b, ts, start)
		if err != nil || found.Offset >= 0 {
			return found, err
		}
		*wasted++
	}
	if errors.Is(err, io.EOF) {
		return noTimestamp, nil
	}
	return noTimestamp, s.damaged(w.pos, from, err)
}

// findTime returns the last entry of the time index with a timestamp at or below ts: the records before its batch are older. It
// reports false if there is none, or if the index cannot be read.
func (s *segment) findTime(ts int64) (timeEntry, bool) {
	s.mu.Lock()
	pending, n, broken := s.index.times, s.index.nTime, s.index.broken
	s.mu.Unlock()
	if broken {
		return timeEntry{}, false
	}
	for i := len(pending) - 1; i >= 0; i-- {
		if pending[i].ts <= ts {
			return pending[i], true
		}
	}
	if n == 0 {
		return timeEntry{}, false
	}
	f, err := s.log.dir.fs.Open(s.path(timeIndexSuffix))
	if err != nil {
		return timeEntry{}, false
	}
	defer f.Close()
	var found timeEntry
	low, high := 0, n // all below low are at or below ts, all from high on are above
	for low < high {
		mid := (low + high) / 2
		e, err := readTimeEntries(f, mid, 1)
		if err != nil {
			return timeEntry{}, false
		}
		if e[0].ts <= ts {
			found, low = e[0], mid+1
		} else {
			high = mid
		}
	}
	return found, low > 0
}

// checkTime checks an entry of the time index against the data, and returns the last offset of its batch.
func (s *segment) checkTime(f io.ReaderAt, v indexView, size int64, e timeEntry) (int64, error) {
	at := s.base + int64(e.rel)
	w, b, err := s.seek(f, v, size, at)
	if err != nil {
		return 0, fmt.Errorf("time index: offset %d: %w", at, err)
	}
	defer w.close()
	greatest, left := greatestOf(b.header), int64(unpackedBySearch)
	if greatest != e.ts {
		if greatest, err = s.greatestIn(w, &b, &left); err != nil {
			return 0, err
		}
	}
	if b.header.LastOffset() != at || greatest != e.ts {
		return 0, fmt.Errorf("time index: no batch ending with offset %d has timestamp %d", at, e.ts)
	}
	return at, nil
}

// greatestOf returns the greatest timestamp of a batch's records by its header, none if that cannot be right. A batch that
// compaction has emptied has no record, though its header has the producer's last timestamp.
func greatestOf(h record.Batch) int64 {
	if h.Count() == 0 || !h.Dated() {
		return record.NoTimestamp
	}
	return h.MaxTimestamp()
}

// timeOf returns about when a batch was made: its greatest timestamp, or else that of its first record; 0 if it has none.
func timeOf(h record.Batch) int64 {
	if h.Dated() {
		return h.MaxTimestamp()
	}
	return max(0, h.BaseTimestamp())
}

// firstOf answers a search with the first record of a batch that is not opened: a client that reads from there misses no
// record.
func firstOf(h record.Batch, start int64) TimestampOffset {
	return TimestampOffset{Offset: max(h.BaseOffset(), start), Timestamp: timeOf(h), LeaderEpoch: h.LeaderEpoch()}
}

// firstRecord returns the first record of a batch at or above start whose timestamp is ts or later. If the batch
// cannot be opened it is the first record.
func (s *segment) firstRecord(w *scanner, at *batchAt, ts, start int64) (TimestampOffset, error) {
	found, claimed := noTimestamp, firstOf(at.header, start)
	err := s.times(w, at, start, func(offset, t int64) bool {
		if t >= ts {
			found = TimestampOffset{Offset: offset, Timestamp: t, LeaderEpoch: claimed.LeaderEpoch}
		}
		return found.Offset < 0
	})
	if unopened(err) {
		return claimed, nil
	}
	return found, err
}

// unopened reports whether a batch cannot be opened, although it is what a producer has sent: it is too large for that, or broken.
func unopened(err error) bool {
	return errors.Is(err, record.ErrLimit) || errors.Is(err, record.ErrInvalidRecord)
}

// times opens a batch and calls visit with the offset and the timestamp of its records at and above start, until visit returns
// false.
func (s *segment) times(w *scanner, at *batchAt, start int64, visit func(offset, t int64) bool) error {
	if err := s.log.dir.searches.begin(); err != nil {
		return err
	}
	defer s.log.dir.searches.done()
	b, err := w.whole(at)
	if err != nil {
		return s.log.readFailed(s.path(logSuffix), err)
	}
	for r, err := range b.Records(record.MaxDecompressed) {
		if err != nil {
			return fmt.Errorf("storage: search for a timestamp in the batch at offset %d of %s: %w", b.BaseOffset(), s.log.id, err)
		}
		if offset := b.BaseOffset() + int64(r.OffsetDelta); offset >= start && !visit(offset, b.Timestamp(r)) {
			break
		}
	}
	return nil
}

// greatestTimestamp returns the greatest timestamp of the segment and the last offset of the first batch that has it. For a
// sealed segment that is the last entry of the time index. The first call checks the entry, and reads the headers of the
// batches behind it: none may have a greater one.
func (s *segment) greatestTimestamp() (timeEntry, error) {
	s.mu.Lock()
	known, greatest, nTime, size, view := s.index.maxKnown, s.index.maxTime, s.index.nTime, s.size, s.index.view()
	s.mu.Unlock()
	if known || size == 0 {
		return greatest, nil
	}
	greatest, err := s.lastTimeEntry(nTime, view, size)
	if err != nil {
		greatest = timeEntry{ts: record.NoTimestamp, rel: -1}
	}
	more, err := s.walkGreatest(s.base+int64(greatest.rel)+1, 0)
	if err != nil {
		return greatest, err
	}
	if more.ts > greatest.ts {
		s.rejectIndex(fmt.Errorf("time index: timestamp %d at offset %d is missing", more.ts, s.base+int64(more.rel)))
		greatest = more
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.index.maxKnown {
		s.index.maxKnown, s.index.maxTime = true, greatest
	}
	return s.index.maxTime, nil
}

// greatestFrom returns the greatest timestamp of the segment's records at and above start; greatest is that of all its records.
// The record with that one may lie below start, even in the batch that holds start. So that batch is opened, unless greatest
// lies behind it.
func (s *segment) greatestFrom(start int64, greatest timeEntry) (timeEntry, error) {
	at, behind := s.base+int64(greatest.rel), start
	left := timeEntry{ts: record.NoTimestamp}
	err := s.walk(start, start+1, func(b *batchAt, w *scanner) error {
		claimed := greatestOf(b.header)
		if behind = b.next(); at >= behind {
			return nil
		}
		left.rel = int32(behind - 1 - s.base)
		err := s.times(w, b, start, func(_, t int64) bool {
			left.ts = max(left.ts, t)
			return true
		})
		if unopened(err) {
			left.ts, err = claimed, nil
		}
		return err
	})
	if err != nil || at >= behind {
		return greatest, err
	}
	if greatest, err = s.walkGreatest(behind, unpackedBySearch); err != nil || greatest.ts > left.ts {
		return greatest, err
	}
	return left, nil
}

// lastTimeEntry reads the last entry of a sealed segment's time index and checks it against the data.
func (s *segment) lastTimeEntry(n int, v indexView, size int64) (timeEntry, error) {
	if n == 0 {
		return timeEntry{}, io.EOF
	}
	f, err := s.log.dir.fs.Open(s.path(timeIndexSuffix))
	if err != nil {
		return timeEntry{}, err
	}
	defer f.Close()
	last, err := readTimeEntries(f, n-1, 1)
	if err != nil {
		return timeEntry{}, err
	}
	h, err := s.acquire()
	if err != nil {
		return timeEntry{}, err
	}
	defer h.release()
	if _, err = s.checkTime(h, v, size, last[0]); err != nil {
		s.rejectIndex(err)
	}
	return last[0], err
}

// walkGreatest returns the greatest timestamp of the batches that end at or above start: of their headers, or of their records
// if the headers are in doubt, as long as left allows that (greatestIn).
func (s *segment) walkGreatest(start, left int64) (timeEntry, error) {
	greatest := timeEntry{ts: record.NoTimestamp}
	h, err := s.acquire()
	if err != nil {
		return greatest, s.openFailed(err)
	}
	defer h.release()
	s.mu.Lock()
	size, end, view := s.size, s.end, s.index.view()
	s.mu.Unlock()
	if start >= end {
		return greatest, nil
	}
	w, b, err := s.seek(h, view, size, start)
	if err != nil {
		return greatest, err
	}
	defer w.close()
	for ; err == nil; b, err = w.next() {
		ts, err := s.greatestIn(w, &b, &left)
		if err != nil {
			return greatest, err
		}
		if ts > greatest.ts {
			greatest = timeEntry{ts: ts, rel: int32(b.header.LastOffset() - s.base)}
		}
	}
	if !errors.Is(err, io.EOF) {
		return greatest, s.damaged(w.pos, s.base, err)
	}
	return greatest, nil
}
