package storage

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// TimestampOffset is a record found by its timestamp. Offset is -1 if there is none.
type TimestampOffset struct {
	Offset      int64
	Timestamp   int64
	LeaderEpoch int32
}

var noTimestamp = TimestampOffset{Offset: -1, Timestamp: -1, LeaderEpoch: -1}

// OffsetForTime returns the first local record whose timestamp is ts or later; Offset is -1 if there is none.
// If a batch cannot be decoded, or too many batch headers claim a match that their records lack (see
// maxWasted), the result is the start of a batch and may be an earlier record.
func (l *Log) OffsetForTime(ts int64) (TimestampOffset, error) {
	return l.retryMoved(func(segments []*logSegment, start int64) (TimestampOffset, error) {
		wasted := 0
		for _, s := range segments {
			if err := s.indexTimesFor(ts); err != nil {
				return noTimestamp, err
			}
			greatest, err := s.greatestTimestamp()
			if err != nil {
				return noTimestamp, err
			}
			if greatest.Timestamp < ts {
				continue
			}
			if found, err := s.offsetForTime(ts, start, &wasted); err != nil || found.Offset >= 0 {
				return found, err
			}
		}
		return noTimestamp, nil
	})
}

// MaxTimestampOffset returns the first record with the greatest timestamp among the log's local records. Like
// OffsetForTime, it may fall back to the start of a batch. Offset is -1 if no record has a timestamp.
func (l *Log) MaxTimestampOffset() (TimestampOffset, error) {
	return l.retryMoved(func(segments []*logSegment, start int64) (TimestampOffset, error) {
		var best *logSegment
		most := segment.TimeEntry{Timestamp: -1}
		for _, s := range slices.Backward(segments) { // newest first: older segments then often predate the maximum, and need no index rebuild
			if err := s.indexTimesFor(most.Timestamp); err != nil {
				return noTimestamp, err
			}
			greatest, err := s.greatestTimestamp()
			if err != nil {
				return noTimestamp, err
			}
			if greatest.Timestamp >= 0 && s.base < start {
				if greatest, err = s.greatestFrom(start, greatest); err != nil {
					return noTimestamp, err
				}
			}
			if greatest.Timestamp >= max(most.Timestamp, 0) {
				most, best = greatest, s
			}
		}
		if best == nil {
			return noTimestamp, nil
		}
		return best.offsetForTime(most.Timestamp, start, new(int))
	})
}

// retryMoved runs a search, and repeats it if it fails while the log was truncated or its segment list changed.
// If the search fails and the log is closed, it returns ErrClosed instead.
func (l *Log) retryMoved(search func(segments []*logSegment, start int64) (TimestampOffset, error)) (TimestampOffset, error) {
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

// A header may claim a timestamp that none of its records has. If every batch of a log did, and each expanded
// to 32 MiB, a lookup of that timestamp would decompress them all. These limits prevent that.
const (
	// openedAtOnce is how many batches of a directory may be decompressed concurrently to read their
	// timestamps.
	openedAtOnce = 2
	// maxWasted is how many batches one lookup may search with firstRecord without finding a match. With
	// correct headers, that happens at most once: in the batch that holds the local start.
	maxWasted = 2
)

// searches bounds the memory that timestamp lookups and time index rebuilds use to decompress batches, and
// cancels them at shutdown.
type searches struct {
	opens chan struct{}
	ended chan struct{}
	end   func()
}

func newSearches() searches {
	ended := make(chan struct{})
	return searches{opens: make(chan struct{}, openedAtOnce), ended: ended, end: sync.OnceFunc(func() { close(ended) })}
}

// EndSearches makes timestamp lookups fail with ErrClosed before they decompress another batch.
func (d *Directory) EndSearches() { d.searches.end() }

// begin waits until the caller may decompress a batch, or returns ErrClosed after EndSearches. If it returns
// nil, the caller must call done when it has read the batch.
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

// offsetForTime is Log.OffsetForTime for the segment's records at or above the offset start. wasted counts the
// calls of firstRecord that found no match, across all segments of the lookup; see maxWasted.
func (s *logSegment) offsetForTime(ts, start int64, wasted *int) (TimestampOffset, error) {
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
	defer w.Close()
	left := int64(unpackedBySearch)
	for ; err == nil; b, err = w.Next() {
		greatest := greatestOf(b.Header)
		if greatest < ts {
			if greatest, err = s.greatestIn(w, &b, &left); err != nil {
				return noTimestamp, err
			}
		}
		if greatest < ts {
			continue
		}
		if *wasted == maxWasted {
			return firstOf(b.Header, start), nil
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
	return noTimestamp, s.dataError(w.Pos, from, err)
}

// findTime returns the last entry of the time index with a timestamp at or below ts. A lookup can start at that
// entry's batch, because all earlier records are older than ts. findTime reports false if there is no such
// entry, or if the index is marked as broken or cannot be read.
func (s *logSegment) findTime(ts int64) (segment.TimeEntry, bool) {
	s.mu.Lock()
	pending, n, broken := s.index.times, s.index.nTime, s.index.broken
	s.mu.Unlock()
	if broken {
		return segment.TimeEntry{}, false
	}
	for i := len(pending) - 1; i >= 0; i-- {
		if pending[i].Timestamp <= ts {
			return pending[i], true
		}
	}
	if n == 0 {
		return segment.TimeEntry{}, false
	}
	f, err := s.log.dir.fs.Open(s.path(timeIndexSuffix))
	if err != nil {
		return segment.TimeEntry{}, false
	}
	defer f.Close()
	var found segment.TimeEntry
	low, high := 0, n // the entries below low are not later than ts, and the entries from high on are later
	for low < high {
		mid := (low + high) / 2
		e, err := segment.ReadTimeEntries(f, mid, 1)
		if err != nil {
			return segment.TimeEntry{}, false
		}
		if e[0].Timestamp <= ts {
			found, low = e[0], mid+1
		} else {
			high = mid
		}
	}
	return found, low > 0
}

// checkTime checks an entry of the time index against the data, and returns the entry's absolute offset.
func (s *logSegment) checkTime(f io.ReaderAt, v indexView, size int64, e segment.TimeEntry) (int64, error) {
	at := s.base + int64(e.Rel)
	w, b, err := s.seek(f, v, size, at)
	if err != nil {
		return 0, fmt.Errorf("time index: offset %d: %w", at, err)
	}
	defer w.Close()
	greatest, left := greatestOf(b.Header), int64(unpackedBySearch)
	if greatest != e.Timestamp {
		if greatest, err = s.greatestIn(w, &b, &left); err != nil {
			return 0, err
		}
	}
	// In an index that Kafka 3 wrote, the entry may have the offset of the record with the timestamp.
	if b.Header.LastOffset() != at && !(s.imported() && b.Header.BaseOffset() <= at) || greatest != e.Timestamp {
		return 0, fmt.Errorf("time index: no batch ending with offset %d has timestamp %d", at, e.Timestamp)
	}
	return at, nil
}

// greatestOf returns the greatest timestamp in a batch's header, or record.NoTimestamp if that value is missing
// or cannot be trusted (see record.Batch.Dated). It also returns record.NoTimestamp for a batch that compaction
// has emptied, whose header still has the producer's last timestamp.
func greatestOf(h record.Batch) int64 {
	if h.Count() == 0 || !h.Dated() {
		return record.NoTimestamp
	}
	return h.MaxTimestamp()
}

// timeOf returns a batch's approximate time from its header: the greatest timestamp if that can be trusted (see
// record.Batch.Dated), or else the base timestamp, or 0 if that is missing too.
func timeOf(h record.Batch) int64 {
	if h.Dated() {
		return h.MaxTimestamp()
	}
	return max(0, h.BaseTimestamp())
}

// firstOf returns a lookup result from a batch's header alone: its first offset at or above start, and its
// approximate time. A client that reads from there misses no matching record of the batch.
func firstOf(h record.Batch, start int64) TimestampOffset {
	return TimestampOffset{Offset: max(h.BaseOffset(), start), Timestamp: timeOf(h), LeaderEpoch: h.LeaderEpoch()}
}

// firstRecord returns a batch's first record at or above start whose timestamp is ts or later. If the batch
// cannot be decoded, it falls back to firstOf.
func (s *logSegment) firstRecord(w *segment.Scanner, at *segment.Batch, ts, start int64) (TimestampOffset, error) {
	found, claimed := noTimestamp, firstOf(at.Header, start)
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

// unopened reports whether err means that a batch was read, but its records are malformed or exceed the
// decompression limit.
func unopened(err error) bool {
	return errors.Is(err, record.ErrLimit) || errors.Is(err, record.ErrInvalidRecord)
}

// times decodes a batch and calls visit with the offset and the timestamp of each record at or above start,
// until visit returns false.
func (s *logSegment) times(w *segment.Scanner, at *segment.Batch, start int64, visit func(offset, t int64) bool) error {
	if err := s.log.dir.searches.begin(); err != nil {
		return err
	}
	defer s.log.dir.searches.done()
	b, err := w.Whole(at)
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

// greatestTimestamp returns the segment's greatest timestamp, and the relative last offset of the first batch
// that has it. If that is not known yet, it verifies the last entry of the time index, scans the later batch
// headers for a greater timestamp, and caches the result. Without a valid entry, it scans all headers.
func (s *logSegment) greatestTimestamp() (segment.TimeEntry, error) {
	s.mu.Lock()
	if !s.index.maxKnown && s.size > 0 {
		s.mu.Unlock()
		s.log.scanning.Lock()
		defer s.log.scanning.Unlock()
		s.mu.Lock()
	}
	known, greatest, nTime, size, view := s.index.maxKnown, s.index.maxTime, s.index.nTime, s.size, s.index.view()
	s.mu.Unlock()
	if known || size == 0 {
		return greatest, nil
	}
	greatest, err := s.lastTimeEntry(nTime, view, size)
	if err != nil {
		greatest = segment.TimeEntry{Timestamp: record.NoTimestamp, Rel: -1}
	}
	more, err := s.walkGreatest(s.base+int64(greatest.Rel)+1, 0)
	if err != nil {
		return greatest, err
	}
	if more.Timestamp > greatest.Timestamp {
		s.rejectIndex(fmt.Errorf("time index: timestamp %d at offset %d is missing", more.Timestamp, s.base+int64(more.Rel)))
		greatest = more
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.index.maxKnown {
		s.index.maxKnown, s.index.maxTime = true, greatest
	}
	return s.index.maxTime, nil
}

// greatestFrom returns the greatest timestamp of the segment's records at and above start. greatest is the
// result for the whole segment. Its record may lie below start, even within the batch that holds start, so that
// batch is decoded unless greatest lies after it.
func (s *logSegment) greatestFrom(start int64, greatest segment.TimeEntry) (segment.TimeEntry, error) {
	at, behind := s.base+int64(greatest.Rel), start
	left := segment.TimeEntry{Timestamp: record.NoTimestamp}
	err := s.walk(start, start+1, func(b *segment.Batch, w *segment.Scanner) error {
		claimed := greatestOf(b.Header)
		behind = b.NextOffset()
		if at >= behind {
			return nil
		}
		left.Rel = int32(behind - 1 - s.base)
		err := s.times(w, b, start, func(_, t int64) bool {
			left.Timestamp = max(left.Timestamp, t)
			return true
		})
		if unopened(err) {
			left.Timestamp, err = claimed, nil
		}
		return err
	})
	if err != nil || at >= behind {
		return greatest, err
	}
	if greatest, err = s.walkGreatest(behind, unpackedBySearch); err != nil || greatest.Timestamp > left.Timestamp {
		return greatest, err
	}
	return left, nil
}

// lastTimeEntry reads the last of the n entries in the time index file, and checks it against the data. If the
// check fails, it rejects the index. It returns io.EOF if n is 0.
func (s *logSegment) lastTimeEntry(n int, v indexView, size int64) (segment.TimeEntry, error) {
	if n == 0 {
		return segment.TimeEntry{}, io.EOF
	}
	f, err := s.log.dir.fs.Open(s.path(timeIndexSuffix))
	if err != nil {
		return segment.TimeEntry{}, err
	}
	defer f.Close()
	last, err := segment.ReadTimeEntries(f, n-1, 1)
	if err != nil {
		return segment.TimeEntry{}, err
	}
	h, err := s.acquire()
	if err != nil {
		return segment.TimeEntry{}, err
	}
	defer h.release()
	if _, err = s.checkTime(h, v, size, last[0]); err != nil {
		s.rejectIndex(err)
	}
	return last[0], err
}

// walkGreatest returns the greatest timestamp of the batches that end at or above start. left is the budget of
// bytes that greatestIn may decompress; with 0, only the headers are read.
func (s *logSegment) walkGreatest(start, left int64) (segment.TimeEntry, error) {
	greatest := segment.TimeEntry{Timestamp: record.NoTimestamp}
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
	defer w.Close()
	for ; err == nil; b, err = w.Next() {
		ts, err := s.greatestIn(w, &b, &left)
		if err != nil {
			return greatest, err
		}
		if ts > greatest.Timestamp {
			greatest = segment.TimeEntry{Timestamp: ts, Rel: int32(b.Header.LastOffset() - s.base)}
		}
	}
	if !errors.Is(err, io.EOF) {
		return greatest, s.dataError(w.Pos, s.base, err)
	}
	return greatest, nil
}
