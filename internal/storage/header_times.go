package storage

import (
	"errors"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// A leader corrects the greatest timestamp in the header of a batch before it appends it (record.Batch.CheckTimes). Segments that earlier
// versions wrote have what the client had put there: no timestamp, that of the last record, or of another one. So before retention deletes
// by time, and before a search by time, some headers are read of a segment that this process has not begun. If one of them is wrong, or a
// follower has copied such a batch since, the time index of the segment is rebuilt from the records, once.

// Flags of logSegment.headerTimes.
const (
	timesLookedAt = 1 << iota // headers were read, to see if their times are wrong
	timesDoubted              // one was wrong
	timesIndexed              // the time index is right
	timesMissing              // there are records without a timestamp
	timesUnread               // the records could not be read for the time index
)

// Limits of the bytes that are unpacked for the timestamps of records: a batch of 32 KiB can hold 32 MiB.
const (
	unpackedBySearch   = 2 * record.MaxDecompressed
	unpackedByteOfFile = 32 // when an index is built: for each byte of the segment, beside unpackedBySearch
)

// headersLookedAt is how many headers of a segment are read, evenly spread. More would slow a search in many large segments,
// and a client that none of these shows has written little there.
const headersLookedAt = 256

// doubtsTimes reports whether headers of the segment have a time that cannot be right.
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

// misdated reports whether the greatest timestamp in a header cannot be that of the records, though they may have some.
func misdated(h record.Batch) bool { return h.Count() > 0 && !h.Dated() && !undated(h) }

// undated reports whether a header says that no record has a timestamp.
func undated(h record.Batch) bool { return h.BaseTimestamp() < 0 && h.MaxTimestamp() < 0 }

// indexTimesFor corrects the time index for a search for records of time ts or later. It does so if the headers are in doubt
// and the segment was written to at that time or later; else it has no such records. Records that cannot be read are searched by their headers.
func (s *logSegment) indexTimesFor(ts int64) error {
	if s.headerTimes.Load()&(timesIndexed|timesUnread) != 0 || s.written()+clockTolerance.Milliseconds() < ts || !s.doubtsTimes() {
		return nil
	}
	if err := s.indexTimes(); errors.Is(err, ErrClosed) {
		return err
	}
	return nil
}

// indexTimes rebuilds the time index from the records, unless that has been done. To read them can take many seconds, in which the log can be
// trimmed, truncated and deleted.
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

// remakeIndex is rebuildIndex for a caller without maint, which it takes when the segment has been read. After a truncation meanwhile it reads again.
func (s *logSegment) remakeIndex() error {
	l := s.log
	for {
		s.headerTimes.Or(timesLookedAt | timesDoubted) // a truncation takes that back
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

// written returns when the segment was last written to, and the present time if that is not known.
func (s *logSegment) written() int64 {
	info, err := s.log.dir.fs.Stat(s.path(logSuffix))
	if err != nil {
		return s.log.dir.clock.NowMillis()
	}
	return info.ModTime.UnixMilli()
}

// greatestIn returns the greatest timestamp of a batch's records. It reads them if the segment's headers are in doubt, and else
// takes the header's. left is how many bytes may still be unpacked for that; at 0 it takes the header's.
func (s *logSegment) greatestIn(w *segment.Scanner, b *segment.Batch, left *int64) (int64, error) {
	h := b.Header
	if *left <= 0 || s.headerTimes.Load()&timesDoubted == 0 || h.Count() == 0 || h.TimestampType() == record.LogAppendTime || undated(h) {
		return greatestOf(h), nil
	}
	b.Header = slices.Clone(h) // the scanner uses its buffer again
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
