package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// Corruption is a range of a log that is corrupt or missing. It lies within one segment.
type Corruption struct {
	segment.RangeError
	// Lost is set once a repair has found that no replica has the range.
	Lost bool

	segment *logSegment
}

// ReadFailed reports whether the cause is an I/O error, so that the records may be intact.
func (c *Corruption) ReadFailed() bool {
	return !segment.IsCorrupt(c.Err) && !errors.Is(c.Err, fs.ErrNotExist)
}

// err returns the error for a read in the range. For corrupt or missing data, the error is or wraps a
// CorruptionError. It matches ErrStorage, which clients retry, if the cause is an I/O error, or if a repair is
// still expected: DirectoryOptions.OnCorruption is set and the range is not Lost.
func (c *Corruption) err() error {
	if c.ReadFailed() {
		return fmt.Errorf("%w: %s: %w", ErrStorage, c.segment.path(logSuffix), &c.RangeError)
	}
	err := &CorruptionError{Path: c.segment.path(logSuffix), Position: c.Pos, Offset: c.From, Err: &c.RangeError}
	if c.Lost || c.segment.log.dir.onCorruption == nil {
		return err
	}
	return fmt.Errorf("%w: %w", ErrStorage, err)
}

// corruptions is the list of a log's known corrupt ranges. The list is kept only in memory: reads and the scrub
// find the ranges again after a restart.
type corruptions struct {
	mu   sync.Mutex                   // serializes updates
	list atomic.Pointer[[]Corruption] // ascending; nil if empty
}

func (c *corruptions) all() []Corruption {
	if list := c.list.Load(); list != nil {
		return *list
	}
	return nil
}

// replace removes the ranges that overlap the offset range [from, to), and adds the given ranges. It reports
// whether it removed any.
func (c *corruptions) replace(from, to int64, with ...Corruption) (removed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := slices.DeleteFunc(slices.Clone(c.all()), func(x Corruption) bool { return x.From < to && from < x.To })
	removed = len(list) < len(c.all())
	list = append(list, with...)
	if len(list) == 0 {
		c.list.Store(nil)
		return removed
	}
	slices.SortFunc(list, func(a, b Corruption) int { return cmp.Compare(a.From, b.From) })
	c.list.Store(&list)
	return removed
}

// before returns the last known range that starts at or below an offset. It returns nil if there is none, or if
// that range is not in segment s.
func (c *corruptions) before(s *logSegment, offset int64) *Corruption {
	list := c.all()
	i, _ := slices.BinarySearchFunc(list, offset+1, func(x Corruption, at int64) int { return cmp.Compare(x.From, at) })
	if i == 0 || list[i-1].segment != s {
		return nil
	}
	return &list[i-1]
}

// Corruptions returns the known corrupt ranges in ascending order.
func (l *Log) Corruptions() []Corruption {
	if files := l.health.files.Load(); files != nil {
		return files.Corruptions()
	}
	return slices.DeleteFunc(slices.Clone(l.health.corrupt.all()), func(c Corruption) bool { return c.To <= l.LocalStart() })
}

// Repairs returns how many corrupt ranges were replaced since the log was opened.
func (l *Log) Repairs() int64 { return l.health.repairs.Load() }

// inheritCorruptions rereads the corrupt ranges of the Log that l replaces. Recovery does not find them, so their report and
// their repair would otherwise end until the next scrub.
func (l *Log) inheritCorruptions(old *Log) {
	if l.Err() != nil {
		return
	}
	for _, c := range old.health.corrupt.all() {
		if err := l.check(max(c.From, l.LocalStart()), 1); err != nil { // the read records the range
			l.dir.logger.Debug("records are still unreadable in reopened log", "log", l.id.String(), "error", err)
		}
	}
}

// requestRepair verifies the segment up to its first corrupt range, which the read records. A move needs it, because it
// reads files instead of records.
func (s *logSegment) requestRepair() {
	l := s.log
	_, end := s.extent()
	if l.health.corrupt.before(s, end-1) != nil {
		return
	}
	for from := max(s.base, l.LocalStart()); from < end; {
		slice, err := l.ReadVerified(from, end, copyBytes, true)
		if err != nil || slice.Len == 0 {
			return
		}
		from = slice.Next
		slice.Release()
	}
}

// noteCorruption returns bad as a Corruption, and records it in the log's list. If the log is open and the
// range overlaps no known one, it also requests a repair. It records nothing if the range lies below the local
// start, or if the log was truncated since the caller read the count given as truncations.
func (s *logSegment) noteCorruption(bad *segment.RangeError, truncations uint64) *Corruption {
	l, c := s.log, &Corruption{RangeError: *bad, segment: s}
	if l.tail.truncations.Load() != truncations || c.To <= l.LocalStart() {
		return c
	}
	if known := l.health.corrupt.replace(c.From, c.To, *c); known || l.health.closed.Load() {
		return c
	}
	l.dir.metrics.corruptions.Inc()
	l.cannotRead(max(c.From, l.LocalStart()), 1, c.err())
	l.dir.reads.enqueue(l)
	if l.dir.onCorruption != nil {
		l.dir.onCorruption()
	}
	return c
}

// findCorruptions verifies the segment from a batch boundary up to an offset, and returns the corrupt ranges
// that it finds.
func (s *logSegment) findCorruptions(from mark, to int64) (found []Corruption, err error) {
	v, done, err := s.verifier()
	if bad, ok := errors.AsType[*segment.RangeError](err); ok {
		return []Corruption{{RangeError: *bad, segment: s}}, nil
	}
	if err != nil {
		return nil, err
	}
	defer done()
	for v.MoveTo(from.pos, from.offset); v.Offset() < to; {
		_, err := v.Next()
		if bad, ok := errors.AsType[*segment.RangeError](err); ok {
			found = append(found, Corruption{RangeError: *bad, segment: s})
		} else if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, s.log.readFailed(s.path(logSuffix), err)
		}
	}
	return found, nil
}

// reverify reads a known range again, and replaces it in the list with the ranges that are still corrupt. It
// reports whether c is still listed, and still corrupt with the same bounds.
func (l *Log) reverify(c *Corruption) (same bool, err error) {
	l.maint.Lock() // keeps truncations and repairs from changing the segment
	defer l.maint.Unlock()
	if known := l.health.corrupt.before(c.segment, c.From); known == nil || known.From != c.From {
		return false, nil
	}
	var found []Corruption
	if c.To > l.LocalStart() {
		found, err = c.segment.findCorruptions(mark{offset: c.From, pos: c.Pos}, min(c.To, l.End()))
		if err != nil && !errors.Is(err, ErrClosed) {
			return false, err
		}
	}
	if len(found) == 1 && found[0].From == c.From && found[0].To == c.To && found[0].EndPos == c.EndPos {
		return true, nil
	}
	l.health.corrupt.replace(c.From, c.To, found...)
	return false, nil
}
