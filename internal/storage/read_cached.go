package storage

import "github.com/chronik-stream/chronik/internal/record"

// ReadCached is ReadRecords for a caller that must not wait for I/O. It reports false unless the result is
// empty or in the tail cache. If committed is set, it also reports false if an aborted transaction may overlap
// the result.
//
// The cache can evict the bytes at any time, so the caller copies them with Slice.AppendCached.
func (l *Log) ReadCached(from, below int64, maxBytes int, minOne, committed bool) (Slice, bool) {
	truncations, end := l.tail.truncations.Load(), l.End()
	switch {
	case from < l.LocalStart() || from > end:
		return Slice{}, false
	case from >= min(below, end):
		return Slice{}, true
	case l.health.unreadable.Load() != nil, l.health.corrupt.all() != nil, committed && from < l.offsets.abortEnd.Load():
		return Slice{}, false
	}
	s, ok := l.active().readTail(from, min(below, end), maxBytes, minOne)
	if s.Len == 0 {
		return Slice{}, ok
	}
	// The tail cache evicts the oldest bytes first, so if it has the first header, it has the whole slice. A
	// leading batch without records is left to ReadRecords, which skips it.
	var first [record.HeaderSize]byte
	if !l.dir.tails.Read(s.cached, first[:], s.Off) || record.Batch(first[:]).Count() == 0 {
		s.Release()
		return Slice{}, false
	}
	s.from, s.truncations = from, truncations
	l.countSlice(&s, below)
	return s, true
}

// readTail is like logSegment.read, but does no I/O. It reports false unless the file is open and the offset is
// in one of the recent batches whose positions are in s.tail.
func (s *logSegment) readTail(from, below int64, maxBytes int, minOne bool) (Slice, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, last, ok := s.tailRangeLocked(from, below, maxBytes, minOne)
	h := s.open
	if !ok || h == nil {
		return Slice{}, false
	}
	if last.pos <= first || last.offset > below {
		return Slice{}, true
	}
	h.refs.Add(1)
	return Slice{File: h.File, Off: first, Len: int(last.pos - first), Next: last.offset, handle: h, segment: s, cached: s.tail.cached}, true
}

// tailRangeLocked finds the start and end of a read among the recent batches in s.tail. It reports false if the
// offset from is not in one of them.
func (s *logSegment) tailRangeLocked(from, below int64, maxBytes int, minOne bool) (first int64, last mark, ok bool) {
	i := s.tail.holding(from)
	if i < 0 || from >= s.end {
		return 0, mark{}, false
	}
	first, end := s.tail.at(i).pos, mark{offset: s.end, pos: s.size}
	last = s.tail.cut(i, end, below, first+int64(maxBytes))
	if last.pos == first && minOne {
		last = s.tail.after(i, end)
	}
	return first, last, true
}
