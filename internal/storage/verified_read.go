package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// Clients cannot detect a corrupt base offset or leader epoch, and some do not verify CRCs. So a read verifies its
// batches, unless this process has written or verified them recently. That keeps the cost away from consumers that
// keep up, whose records come from the page cache.

// trustPeriod is the interval between calls of trust.age, which ends the exemption of older batches from
// verification. Reads skip the verification of a batch for at most two periods after it was written or verified.
const trustPeriod = 5 * time.Minute

// trustedRanges is how many verified offset ranges a log keeps, about one per consumer position.
const trustedRanges = 16

// trust holds the offsets of a log that reads need not verify.
type trust struct {
	written  atomic.Int64                  // records at or above this offset were written recently, and need no verification
	aging    atomic.Int64                  // the log end at the start of this period
	verified atomic.Pointer[[]offsetRange] // disjoint; the most recently extended one is last
}

type offsetRange struct{ from, to int64 }

// age starts a new trustPeriod. The records written before the period that just ended need verification again,
// and so do all verified ranges.
func (t *trust) age(end int64) {
	t.written.Store(min(t.aging.Swap(end), end))
	t.verified.Store(nil)
}

// reset makes all records below end need verification.
func (t *trust) reset(end int64) {
	t.aging.Store(end)
	t.age(end)
}

// add records verified offsets, so that several consumers of the same records share the cost.
func (t *trust) add(from, to int64) {
	var ranges []offsetRange
	old := t.verified.Load()
	if old != nil {
		for _, r := range *old {
			if from <= r.to && r.from <= to {
				from, to = min(from, r.from), max(to, r.to)
			} else {
				ranges = append(ranges, r)
			}
		}
	}
	ranges = append(ranges[max(0, len(ranges)+1-trustedRanges):], offsetRange{from, to})
	t.verified.CompareAndSwap(old, &ranges) // a lost update only repeats a verification
}

// until returns the first offset at or above from that needs verification, or math.MaxInt64 if there is none.
func (t *trust) until(from int64) int64 {
	if ranges := t.verified.Load(); ranges != nil {
		for _, r := range *ranges {
			if r.from <= from && from < r.to {
				from = r.to
			}
		}
	}
	if from < t.written.Load() {
		return from
	}
	return math.MaxInt64
}

// runAging periodically marks old writes as needing verification, until ctx ends.
func (d *Directory) runAging(ctx context.Context) {
	for clock.Sleep(ctx, trustPeriod) == nil {
		for _, l := range d.Logs() {
			l.health.trust.age(l.End())
		}
	}
}

// readTrusted is the fast path of Log.Read, for a read that starts at a recently written or verified batch. It
// verifies only the part of the result that is not recent. It reports false, and the caller falls back to
// ReadVerified, if the first batch is not recent, the log has a corrupt or unreadable range, the read or the
// verification fails, or the result is empty although minOne requires a batch.
func (l *Log) readTrusted(from, below int64, maxBytes int, minOne bool) (Slice, bool) {
	if l.health.unreadable.Load() != nil || l.health.corrupt.all() != nil {
		return Slice{}, false
	}
	limit := l.health.trust.until(from)
	if limit == from {
		return Slice{}, false
	}
	s, err := l.read(*l.segments.Load(), from, below, maxBytes, minOne)
	if err != nil || s.Next > limit && !l.verifyRest(&s, limit) || s.Len == 0 && minOne && from < min(below, l.End()) {
		s.Release()
		return Slice{}, false
	}
	return s, true
}

// verifyRest verifies a slice from an offset on, and reports whether that part is intact. A slice can start
// with verified batches and continue with unverified ones when a consumer's reads overlap, as those of share
// groups do.
func (l *Log) verifyRest(s *Slice, from int64) bool {
	rest, err := s.segment.readVerified(from, s.Next, s.Len, false)
	defer rest.Release()
	if err != nil || rest.Off+int64(rest.Len) != s.Off+int64(s.Len) {
		return false
	}
	l.health.trust.add(from, rest.Next)
	return true
}

// readVerified is like Log.read, but verifies the batches. It fails if from lies in a corrupt range. Otherwise
// the slice ends before the next such range.
func (l *Log) readVerified(segments []*logSegment, from, below int64, maxBytes int, minOne bool) (Slice, error) {
	start, end := l.LocalStart(), l.End()
	if from < start || from > end {
		return Slice{}, &OutOfRangeError{Offset: from, Start: start, End: end}
	}
	if below = min(below, end); from >= below {
		return Slice{}, nil
	}
	return segments[findSegment(segments, from)].readVerified(from, below, maxBytes, minOne)
}

func (s *logSegment) readVerified(from, below int64, maxBytes int, minOne bool) (Slice, error) {
	truncations := s.log.tail.truncations.Load()
	v, done, err := s.verifier()
	if bad, ok := errors.AsType[*segment.RangeError](err); ok {
		return Slice{}, s.corruptionAt(bad, truncations).err()
	}
	if err != nil {
		return Slice{}, err
	}
	defer done()
	maxFirst := int64(maxBytes)
	if minOne {
		maxFirst = math.MaxInt64
	}
	v.LimitReadAhead(0)
	b, err := s.seekVerified(v, from, maxFirst, truncations)
	if errors.Is(err, io.EOF) || err == nil && b.Size > maxFirst {
		return Slice{}, nil
	}
	if err != nil {
		return Slice{}, err
	}
	first, last := b.Pos, mark{offset: b.NextOffset(), pos: b.End()}
	limit := first + min(int64(maxBytes), math.MaxInt32)
	v.LimitReadAhead(limit)
	for last.offset < below && last.pos < limit {
		if size, _ := v.Peek(); last.pos+size > limit {
			break
		}
		b, err := s.nextVerified(v, truncations)
		if err != nil || b.NextOffset() > below || b.End() > limit {
			break
		}
		last = mark{offset: b.NextOffset(), pos: b.End()}
	}
	slice, _, err := s.slice(first, last, below)
	return slice, err
}

// corruptionAt returns the known range that equals bad, or else records bad.
func (s *logSegment) corruptionAt(bad *segment.RangeError, truncations uint64) *Corruption {
	if c := s.log.health.corrupt.before(s, bad.From); c != nil && c.From == bad.From && c.To == bad.To {
		return c
	}
	return s.noteCorruption(bad, truncations)
}

// nextVerified is v.Next, except that it records corrupt ranges and does not read known ones again.
func (s *logSegment) nextVerified(v *segment.Verifier, truncations uint64) (segment.Batch, error) {
	if c := s.log.health.corrupt.before(s, v.Offset()); c != nil && v.Offset() < c.To {
		v.MoveTo(c.EndPos, c.To)
		return segment.Batch{}, c.err()
	}
	b, err := v.Next()
	if err == nil && b.Header.Count() == 0 {
		s.log.cleaning.empty.Store(true)
	}
	if err == nil || errors.Is(err, io.EOF) {
		return b, err
	}
	if bad, ok := errors.AsType[*segment.RangeError](err); ok {
		return b, s.noteCorruption(bad, truncations).err()
	}
	return b, s.log.readFailed(s.path(logSuffix), err)
}

// seekVerified returns the first batch that ends at or above an offset, or io.EOF if there is none. It may also
// return io.EOF if that batch exceeds maxSize, and it fails if the offset lies in a corrupt range. If the index
// proves wrong or incomplete, and the scan reaches the batch without meeting corrupt data, it rejects the
// index.
func (s *logSegment) seekVerified(v *segment.Verifier, offset, maxSize int64, truncations uint64) (segment.Batch, error) {
	known := s.log.health.corrupt.before(s, offset)
	if known != nil {
		if offset < known.To {
			return segment.Batch{}, known.err()
		}
		v.MoveTo(known.EndPos, known.To)
	}
	indexErr := s.approach(v, offset)
	began, walked, intact := v.Pos(), int64(0), true
	for {
		if size, next := v.Peek(); next > offset && size > maxSize {
			return segment.Batch{}, io.EOF
		}
		b, err := s.nextVerified(v, truncations)
		if _, corrupt := errors.AsType[*segment.RangeError](err); corrupt && v.Offset() <= offset {
			intact = false
			continue
		}
		if err == nil && v.Offset() <= offset {
			walked = b.Pos - began
			continue
		}
		if walked > max(indexGap, 8*int64(s.log.options.Load().IndexIntervalBytes)) {
			indexErr = fmt.Errorf("no index entry within %d bytes before offset %d", walked, offset)
		}
		if err == nil && intact && indexErr != nil {
			s.rejectIndex(indexErr)
		}
		return b, err
	}
}

// approach uses the offset index to move v forward, to just after an indexed batch that ends below offset. It
// tries the closest few entries, last first, and leaves v in place if the data confirms none of them. The error
// means that the index is unreadable or has a wrong entry; v is usable regardless.
func (s *logSegment) approach(v *segment.Verifier, offset int64) (indexErr error) {
	const tries = 8
	s.mu.Lock()
	view := s.index.view()
	s.mu.Unlock()
	for range tries {
		e, err := s.findEntry(view, func(e segment.OffsetEntry) bool { return s.base+int64(e.Rel) < offset })
		if err != nil {
			return fmt.Errorf("read index: %w", err)
		}
		if !e.Indexed || v.Pos() > 0 && int64(e.Pos) < v.Pos() {
			break
		}
		moved, matches := v.MoveAfter(e.OffsetEntry)
		if moved {
			break
		}
		if !matches {
			indexErr = s.misplaced(e.OffsetEntry)
		}
		offset = s.base + int64(e.Rel)
	}
	return indexErr
}

// verifier opens the segment for verification. If its file is missing, the error is a *segment.RangeError.
func (s *logSegment) verifier() (v *segment.Verifier, done func(), err error) {
	size, end := s.extent()
	h, err := s.acquire()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, &segment.RangeError{From: s.base, To: end, EndPos: size, Err: err}
	}
	if err != nil {
		return nil, nil, s.openFailed(err)
	}
	v = segment.Reader{Base: s.base, File: h, Size: size}.Verify(segment.Expected{End: end, Sparse: s.sparse(), EpochAt: s.log.certainEpochAt})
	return v, func() { v.Close(); h.release() }, nil
}

// Sparse reports whether the log may have offset gaps between batches, because it is or was compacted here or on
// another replica, or has segments imported from Kafka.
func (l *Log) Sparse() bool { return l.compacted() || l.hasImported() }

func (s *logSegment) sparse() bool { return s.log.compacted() || s.imported() }

func (l *Log) compacted() bool { return l.cleaning.point.Load() >= 0 || l.options.Load().Compacted }

// certainEpochAt is EpochAt, but returns -1 where the list of epochs may be incomplete: below the local start,
// and from the recovery point on in a log that recovery could not open.
func (l *Log) certainEpochAt(offset int64) int32 {
	if offset < l.LocalStart() || l.recovered.unopened != nil && offset >= l.recovered.unopened.point.offset {
		return -1
	}
	return l.EpochAt(offset)
}
