package storage

import (
	"errors"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// A leader corrects the maximum timestamp in a batch header before it appends the batch
// (record.Batch.CheckTimes). Segments written by earlier versions still have the client's value, which may be
// missing or belong to any record. Unless a segment's time index is known to be correct, a timestamp lookup
// therefore samples its headers first (indexTimesFor). If a sampled header is wrong, or a follower has copied a
// batch with a wrong header, the lookup rebuilds the time index from the records. Retention may rebuild it
// without sampling; see logSegment.newest.

// Flags of logSegment.headerTimes.
const (
	timesLookedAt = 1 << iota // the headers need no further sampling; timesDoubted holds the result
	timesDoubted              // a header has or may have a wrong timestamp, so indexing reads the records
	timesIndexed              // the time index is known to be correct
	timesMissing              // a batch with records has no usable timestamp
	timesUnread               // the records could not be read for the time index
)

// Limits on the bytes that are decompressed to read record timestamps. A batch of 32 KiB can expand to 32 MiB.
const (
	unpackedBySearch   = 2 * record.MaxDecompressed
	unpackedByteOfFile = 32 // per byte of the segment, in addition to unpackedBySearch, when an index is built
)

// headersLookedAt is roughly how many evenly spaced headers are sampled per segment. More would slow down a
// lookup across many large segments. A client with wrong headers that the sample misses has probably written
// little to the segment.
const headersLookedAt = 256

// doubtsTimes reports whether the segment has the flag timesDoubted. Unless timesLookedAt is set, it first
// samples the headers, and sets timesDoubted if one is misdated. If the segment cannot be read, it sets no flag
// and reports false.
func (s *logSegment) doubtsTimes() bool {
	if known := s.headerTimes.Load(); known&timesLookedAt != 0 {
		return known&timesDoubted != 0
	}
	_, end := s.extent()
	step := max(1, (end-s.base)/headersLookedAt)
	found := int32(timesLookedAt)
	for at := s.base; at < end && found&timesDoubted == 0; {
		next := at + step
		err := s.walk(at, at+1, func(b *segment.Batch, _ *segment.Scanner) error {
			if misdated(b.Header) {
				found |= timesDoubted
			}
			next = max(next, b.NextOffset())
			return nil
		})
		if err != nil {
			return false
		}
		at = next
	}
	s.headerTimes.Or(found)
	return found&timesDoubted != 0
}

// misdated reports whether a batch has records that may have timestamps, but the maximum timestamp in its header
// is missing or cannot be trusted (see record.Batch.Dated).
func misdated(h record.Batch) bool { return h.Count() > 0 && !h.Dated() && !undated(h) }

// undated reports whether a header says that no record has a timestamp.
func undated(h record.Batch) bool { return h.BaseTimestamp() < 0 && h.MaxTimestamp() < 0 }

// indexTimesFor calls indexTimes before a lookup of ts, if doubtsTimes reports true. It skips a segment that
// was last written more than clockTolerance before ts, which is assumed to have no matching records. After a
// failed rebuild, lookups use the headers and do not try again, so the only error that it returns is ErrClosed.
func (s *logSegment) indexTimesFor(ts int64) error {
	if s.headerTimes.Load()&(timesIndexed|timesUnread) != 0 || s.written()+clockTolerance.Milliseconds() < ts || !s.doubtsTimes() {
		return nil
	}
	if err := s.indexTimes(); errors.Is(err, ErrClosed) {
		return err
	}
	return nil
}

// indexTimes rebuilds the time index from the records, unless the index is known to be correct. Reading the
// records can take many seconds, so it does not hold maint meanwhile (see remakeIndex).
func (s *logSegment) indexTimes() error {
	l := s.log
	l.indexing.Lock()
	defer l.indexing.Unlock()
	if s.headerTimes.Load()&timesIndexed != 0 {
		return nil
	}
	err := s.remakeIndex()
	switch {
	case errors.Is(err, ErrClosed):
	case err != nil:
		if s.headerTimes.Or(timesUnread)&timesUnread == 0 {
			l.dir.logger.Warn("cannot rebuild time index from records; timestamp lookups use batch headers and retention uses the last write time", "segment", s.path(logSuffix), "error", err)
		}
	default:
		l.dir.logger.Info("rebuilt time index from records because batch header timestamps may be wrong", "segment", s.path(logSuffix))
	}
	return err
}

// remakeIndex sets timesDoubted and rebuilds the segment's indexes from the records. Unlike rebuildIndex, it
// acquires maint itself, and only after reading the segment. It starts over if the log was truncated in
// between.
func (s *logSegment) remakeIndex() error {
	l := s.log
	for {
		s.headerTimes.Or(timesLookedAt | timesDoubted) // set in each attempt, because a truncation clears these flags
		truncations := l.tail.truncations.Load()
		x, err := s.makeIndex()
		l.maint.Lock()
		same := l.tail.truncations.Load() == truncations && s.headerTimes.Load()&timesDoubted != 0
		if same && err == nil {
			err = s.replaceIndex(x)
		}
		l.maint.Unlock()
		if same || errors.Is(err, ErrClosed) {
			return err
		}
	}
}

// written returns the segment's modification time, or the current time if that is unknown.
func (s *logSegment) written() int64 {
	info, err := s.log.dir.fs.Stat(s.path(logSuffix))
	if err != nil {
		return s.log.dir.clock.NowMillis()
	}
	return info.ModTime.UnixMilli()
}

// greatestIn returns the greatest timestamp of a batch. It reads the records only if the segment has the flag
// timesDoubted and *left, the remaining budget of decompressed bytes, is positive. If it does not read the
// records or cannot decode them, the result comes from the header.
func (s *logSegment) greatestIn(w *segment.Scanner, b *segment.Batch, left *int64) (int64, error) {
	h := b.Header
	if *left <= 0 || s.headerTimes.Load()&timesDoubted == 0 || h.Count() == 0 || h.TimestampType() == record.LogAppendTime || undated(h) {
		return greatestOf(h), nil
	}
	b.Header = slices.Clone(h) // copy the header, because the scanner reuses its buffer
	if err := s.log.dir.searches.begin(); err != nil {
		return 0, err
	}
	defer s.log.dir.searches.done()
	whole, err := w.Whole(b)
	if err != nil {
		return 0, s.log.readFailed(s.path(logSuffix), err)
	}
	p, err := whole.Open(int(min(*left, record.MaxDecompressed)))
	if err != nil {
		*left -= record.MaxDecompressed
		return timeOf(b.Header), nil
	}
	*left -= int64(len(p))
	_, greatest, err := whole.Times(p)
	if err != nil {
		return timeOf(b.Header), nil
	}
	return greatest, nil
}
