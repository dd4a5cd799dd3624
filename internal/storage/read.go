package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sort"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/tailcache"
)

// Slice is a range of whole batches in a segment file. It keeps the file open until Release. A roll, retention
// and the deletion of the log do not change its bytes. The zero Slice is empty.
//
// A truncation below the end of the slice does change its bytes; see Stale. That normally does not affect
// consumers, which read only below the high watermark. A follower that receives the replacement batches drops
// them, because their leader epoch is later than the one in which it fetched.
type Slice struct {
	File vfs.File // nil if the slice is empty
	Off  int64
	Len  int
	Next int64 // the offset at which the next read continues

	handle      *handle
	segment     *logSegment
	from        int64 // the requested offset, or the offset after any skipped empty batches
	truncations uint64
	cached      tailcache.Ref
	loan        *loan // set instead of the other unexported fields; see Borrowed
}

// Release releases the file. It must be called once.
func (s Slice) Release() {
	if s.handle != nil {
		s.handle.release()
	} else if s.loan != nil {
		s.loan.Release()
	}
}

// Sent releases a slice after it was sent. err is the error from reading its bytes, if any. Sent reports that
// error to the owner of the file, unless the slice is Stale.
func (s Slice) Sent(err error) {
	if err != nil && !s.Stale() {
		_ = s.unreadable(err)
	}
	s.Release()
}

// Stale reports whether a truncation of the log may have changed the slice's bytes since it was read. The
// range may then hold other batches, or none.
func (s Slice) Stale() bool {
	return s.segment != nil && s.segment.log.tail.truncations.Load() != s.truncations
}

// SkipEmpty drops the leading batches that have no records. all reports that nothing else is left. It never
// skips a corrupt batch.
func (s Slice) SkipEmpty() (rest Slice, all bool) {
	var head [record.HeaderSize]byte
	for s.Len > 0 {
		b := record.Batch(head[:])
		if s.readStart(b) != nil || b.Count() > 0 || b.Length() != len(b) || b.Check() != nil {
			return s, false // the caller's read of the records reports any error
		}
		s.Off, s.Len, s.from = s.Off+int64(len(b)), s.Len-len(b), b.LastOffset()+1
	}
	return s, true
}

// ReadBytes appends the bytes of the slice to dst. It does not release the slice. If the slice is not empty
// and has become Stale, it returns ErrTruncating.
func (s Slice) ReadBytes(dst []byte) ([]byte, error) {
	if s.Len == 0 {
		return dst, nil
	}
	n := len(dst)
	dst = slices.Grow(dst, s.Len)[:n+s.Len]
	err := s.readStart(dst[n:])
	switch {
	case s.Stale():
		return dst[:n], ErrTruncating
	case err != nil:
		return dst[:n], s.unreadable(err)
	}
	return dst, nil
}

// AppendCached is ReadBytes without I/O. It reports false, and appends nothing, unless the slice is in memory.
func (s Slice) AppendCached(dst []byte) ([]byte, bool) {
	if s.cached == 0 {
		return dst, false
	}
	n := len(dst)
	dst = slices.Grow(dst, s.Len)
	if !s.segment.log.dir.tails.Read(s.cached, dst[n:n+s.Len], s.Off) {
		return dst, false
	}
	return dst[:n+s.Len], true
}

// readStart fills p from the start of the slice.
func (s Slice) readStart(p []byte) error {
	if s.segment != nil && s.segment.log.dir.tails.Read(s.cached, p, s.Off) {
		return nil
	}
	return segment.ReadFull(s.File, p, s.Off)
}

// readFailed counts an I/O error in reading the named file, and wraps it in ErrStorage. It does not fence the
// log, because other ranges may be readable and appends may still succeed.
func (l *Log) readFailed(name string, err error) error {
	l.dir.metrics.readErrors.Inc()
	return fmt.Errorf("%w: %s: read %s: %w", ErrStorage, l.id, name, err)
}

// Read returns whole batches from one segment, starting with the first batch that ends at or above the offset
// from. The argument below is an exclusive upper bound on their offsets, and maxBytes limits their size. If
// minOne is set, the first batch may exceed maxBytes. The slice is empty if no batch meets these limits.
//
// If from is below the local start or above the log end, the error is an OutOfRangeError. Read verifies the
// batches that were not written or verified recently. If it finds a corrupt batch, the slice ends before it;
// if that is the first batch, the error is or wraps a CorruptionError.
func (l *Log) Read(from, below int64, maxBytes int, minOne bool) (Slice, error) {
	s, err := l.readBatches(from, below, maxBytes, minOne)
	l.countSlice(&s, below)
	return s, err
}

// countSlice records a read that returned records. If many consecutive reads start at the same offset, a
// consumer may be stuck at a corrupt batch, so countSlice schedules a verification of those records.
func (l *Log) countSlice(s *Slice, below int64) {
	if s.Len > 0 && l.health.readers.note(s.from, s.Next, s.Next < below, time.Since(l.dir.opened)) {
		l.suspect(s.from, s.Len)
	}
}

func (l *Log) readBatches(from, below int64, maxBytes int, minOne bool) (Slice, error) {
	truncations := l.tail.truncations.Load()
	if s, ok := l.readTrusted(from, below, maxBytes, minOne); ok {
		s.from, s.truncations = from, truncations
		return s, nil
	}
	s, err := l.ReadVerified(from, below, maxBytes, minOne)
	if s.Len > 0 {
		l.health.trust.add(from, s.Next)
	}
	return s, err
}

// ReadVerified is Read, except that it also verifies batches that were written or verified recently.
func (l *Log) ReadVerified(from, below int64, maxBytes int, minOne bool) (Slice, error) {
	for {
		truncations := l.tail.truncations.Load()
		segments := l.segments.Load()
		s, err := l.readVerified(*segments, from, below, maxBytes, minOne)
		if err == nil {
			s.from, s.truncations = from, truncations
			return s, nil
		}
		// The segment may have been truncated or deleted during the read.
		if l.health.closed.Load() {
			return Slice{}, ErrClosed
		}
		if l.tail.truncations.Load() == truncations && l.segments.Load() == segments {
			l.cannotRead(from, maxBytes, err)
			return Slice{}, err
		}
	}
}

// ReadRecords is Read for consumers. Compaction leaves empty batches, for example at the ends of segments.
// Some clients reset their position or stall when a response starts with one, so ReadRecords skips leading
// empty batches. If no later batch can be read, it returns the last of them instead, because a consumer must
// still be able to reach the end.
func (l *Log) ReadRecords(from, below int64, maxBytes int, minOne bool) (Slice, error) {
	s, err := l.readBatches(from, below, maxBytes, minOne)
	if err == nil && (l.compacted() || l.cleaning.empty.Load()) {
		s = l.readOn(s, below, maxBytes, minOne)
	}
	l.countSlice(&s, below)
	return s, err
}

// readOn skips the leading empty batches of s, and reads further while a slice has no other batches. If it
// reaches the offset given as below, or a read fails, it returns the last slice of empty batches. It releases
// the slices that it does not return.
func (l *Log) readOn(s Slice, below int64, maxBytes int, minOne bool) Slice {
	for s.Len > 0 {
		rest, all := s.SkipEmpty()
		if !all {
			return rest
		}
		if s.Next >= below {
			break
		}
		next, err := l.readBatches(s.Next, below, maxBytes, minOne)
		if err != nil || next.Len == 0 && minOne {
			break
		}
		s.Release()
		s = next
	}
	return s
}

func (l *Log) read(segments []*logSegment, from, below int64, maxBytes int, minOne bool) (Slice, error) {
	start, end := l.offsets.start.Load(), l.offsets.end.Load()
	if from < start || from > end {
		return Slice{}, &OutOfRangeError{Offset: from, Start: start, End: end}
	}
	below = min(below, end)
	if from >= below {
		return Slice{}, nil
	}
	for i := findSegment(segments, from); i < len(segments) && segments[i].base < below; i++ {
		s := segments[i]
		slice, found, err := s.read(from, below, maxBytes, minOne)
		if err != nil || found {
			return slice, err
		}
	}
	return Slice{}, nil
}

// findSegment returns the index of the last segment whose base is at or below offset, or 0 if there is none.
func findSegment(segments []*logSegment, offset int64) int {
	return max(0, sort.Search(len(segments), func(i int) bool { return segments[i].base > offset })-1)
}

// read is Log.read within one segment; it does not verify the batches. It returns false and no error if the
// segment ends at or below from, so that the caller tries the next segment.
func (s *logSegment) read(from, below int64, maxBytes int, minOne bool) (Slice, bool, error) {
	s.mu.Lock()
	if from >= s.end {
		s.mu.Unlock()
		return Slice{}, false, nil
	}
	end := mark{offset: s.end, pos: s.size}
	view := s.index.view()
	if first, last, ok := s.tailRangeLocked(from, below, maxBytes, minOne); ok {
		cached := s.tail.cached
		s.mu.Unlock()
		slice, found, err := s.slice(first, last, below)
		if slice.Len > 0 {
			slice.cached = cached
		}
		return slice, found, err
	}
	at, cleared := s.ends.at(from), s.ends.cleared
	if at == 0 {
		at = s.trail.from(from - s.base)
	}
	if last := s.remembered(at, end, below, maxBytes); last.pos > 0 {
		if last != end {
			s.ends.add(last)
		}
		s.mu.Unlock()
		return s.slice(at, last, below)
	}
	s.mu.Unlock()

	h, err := s.acquire()
	if err != nil {
		return Slice{}, false, s.openFailed(err)
	}
	first, last, err := s.locateRange(h, view, end, from, below, at, maxBytes, minOne)
	h.release()
	if err != nil {
		return Slice{}, false, err
	}
	s.mu.Lock()
	if last.pos > first && s.ends.cleared == cleared {
		s.ends.add(last)
	}
	s.mu.Unlock()
	return s.slice(first, last, below)
}

// remembered uses the segment's in-memory index (trail) to find where a read that starts at position at may
// end. It returns the zero mark if at is 0 (unknown) or the trail is empty. Otherwise it returns end if the
// rest of the segment fits, or else a mark of the trail that leaves at most a quarter of maxBytes unused, or
// the zero mark if there is none. The caller holds the segment's lock.
func (s *logSegment) remembered(at int64, end mark, below int64, maxBytes int) mark {
	limit := at + int64(maxBytes)
	if at == 0 || len(s.trail.parts) == 0 {
		return mark{}
	}
	if end.offset <= below && end.pos <= limit {
		return end
	}
	if m := s.trail.to(below-s.base, limit); int64(m.pos) > max(at, limit-int64(maxBytes)/4-1) {
		return mark{offset: s.base + int64(m.rel), pos: int64(m.pos)}
	}
	return mark{}
}

// slice returns the bytes from position first to the boundary last. The slice is empty if that range is empty,
// or if last.offset exceeds the bound given as below.
func (s *logSegment) slice(first int64, last mark, below int64) (Slice, bool, error) {
	if last.pos <= first || last.offset > below {
		return Slice{}, true, nil
	}
	h, err := s.acquire()
	if err != nil {
		return Slice{}, false, s.openFailed(err)
	}
	return Slice{File: h.File, Off: first, Len: int(last.pos - first), Next: last.offset, handle: h, segment: s}, true, nil
}

// openFailed converts an error from opening the segment's file. ErrClosed is returned unchanged, a missing
// file is a CorruptionError, and any other error wraps ErrStorage.
func (s *logSegment) openFailed(err error) error {
	if errors.Is(err, ErrClosed) {
		return err
	}
	if errors.Is(err, fs.ErrNotExist) {
		return &CorruptionError{Path: s.path(logSuffix), Offset: s.base, Err: err}
	}
	return s.log.readFailed(s.path(logSuffix), err)
}

// locateRange finds the start and end of a read in the file. The start is the position of the batch that holds
// from; at is that position if the caller already knows it, and 0 otherwise.
func (s *logSegment) locateRange(f io.ReaderAt, v indexView, end mark, from, below, at int64, maxBytes int, minOne bool) (int64, mark, error) {
	if at > 0 {
		limit := at + int64(maxBytes)
		if end.offset <= below && end.pos <= limit {
			return at, end, nil
		}
		w := segment.NewScanner(f, at, end.pos, segment.Headers)
		defer w.Close()
		if s.jump(w, v, at, limit, below) {
			last, err := s.ending(w, mark{}, limit, below)
			return at, last, err
		}
	}
	w, b, err := s.seek(f, v, end.pos, from)
	if err != nil {
		return 0, mark{}, err
	}
	defer w.Close()
	first, second := b.Pos, mark{offset: b.NextOffset(), pos: b.End()}
	limit := first + int64(maxBytes)
	if end.offset <= below && end.pos <= limit {
		return first, end, nil
	}
	if second.offset > below {
		return first, mark{pos: first}, nil
	}
	if second.pos > limit {
		if !minOne {
			return first, mark{pos: first}, nil
		}
		return first, second, nil
	}
	if !s.jump(w, v, second.pos, limit, below) {
		w.Pos = second.pos
	}
	last, err := s.ending(w, second, limit, below)
	return first, last, err
}

// jump uses the index to move w to the last indexed batch that starts in the position range (after, limit] and
// ends before the offset given as below. It reports false if there is none, or if the index is wrong.
func (s *logSegment) jump(w *segment.Scanner, v indexView, after, limit, below int64) bool {
	e, err := s.findEntry(v, func(e segment.OffsetEntry) bool { return int64(e.Pos) <= limit && s.base+int64(e.Rel) < below })
	if err != nil || !e.Indexed || int64(e.Pos) <= after {
		return false
	}
	w.Pos = int64(e.Pos)
	w.Narrow(e.Gap)
	b, err := w.Next()
	if err != nil || b.Header.LastOffset() != s.base+int64(e.Rel) {
		s.rejectIndex(s.misplaced(e.OffsetEntry))
		return false
	}
	w.Pos = b.Pos
	return true
}

// ending scans batches from w's position, and returns the last batch boundary that exceeds neither the position
// limit nor the offset given as below. It returns last if w is already at the end of the segment. An unreadable
// batch ends the scan, and is an error only if no boundary is known yet.
func (s *logSegment) ending(w *segment.Scanner, last mark, limit, below int64) (mark, error) {
	for {
		b, err := w.Next()
		if errors.Is(err, io.EOF) {
			return last, nil
		}
		if err != nil && last.pos > 0 {
			return last, nil // the next read starts at the corrupt batch and reports it
		}
		if err != nil {
			return mark{}, s.dataError(w.Pos, last.offset, err)
		}
		if b.NextOffset() > below || b.End() > limit || b.Header.BaseOffset() < last.offset {
			if last.pos == b.Pos { // b may be unverified, so do not rely on its base offset
				return last, nil
			}
			return mark{offset: min(b.Header.BaseOffset(), below), pos: b.Pos}, nil // jump has compared it with the index
		}
		last = mark{offset: b.NextOffset(), pos: b.End()}
	}
}

// seek returns the first batch that ends at or above offset, and a scanner positioned after it, which the
// caller must close. If an index entry does not match the batch that it points to, seek rejects the index and
// scans from the start of the segment.
func (s *logSegment) seek(f io.ReaderAt, v indexView, size, offset int64) (*segment.Scanner, segment.Batch, error) {
	e, err := s.findEntry(v, func(e segment.OffsetEntry) bool { return s.base+int64(e.Rel) <= offset })
	if err != nil {
		s.rejectIndex(fmt.Errorf("read index: %w", err))
	}
	w, found, err := segment.Reader{Base: s.base, File: f, Size: size}.Find(offset, e, s.sparse())
	if found.WrongHint {
		s.rejectIndex(s.misplaced(e.OffsetEntry))
	}
	if gap := found.Walked; gap > indexGap && gap > 8*int64(s.log.options.Load().IndexIntervalBytes) {
		s.rejectIndex(fmt.Errorf("no index entry within %d bytes before offset %d", gap, offset))
	}
	if err != nil {
		return nil, segment.Batch{}, s.dataError(found.Pos, found.After, err)
	}
	return w, found.Batch, nil
}

// indexGap is how many bytes a lookup may scan past its index entry before the index is considered incomplete.
// The callers raise that limit to eight times index.interval.bytes if that is more. It is much larger than the
// default interval, because the entries may have been written with another setting.
const indexGap = 256 << 10

// misplaced returns the error for an index entry that does not match the data.
func (s *logSegment) misplaced(e segment.OffsetEntry) error {
	return fmt.Errorf("no batch ending with offset %d at position %d", s.base+int64(e.Rel), e.Pos)
}

// rejectIndex marks the segment's index as broken, so that lookups scan the segment. It also schedules a
// rebuild by the checkpointer, unless the index was already broken, the segment is retired, the log is
// closed, or its data directory is offline.
func (s *logSegment) rejectIndex(why error) {
	s.mu.Lock()
	before := s.index.broken || s.gone // do not report a retired segment: its file names may have been reused
	s.index.broken = true
	s.mu.Unlock()
	if before || s.log.health.closed.Load() || s.log.dir.Err() != nil {
		return
	}
	s.log.dir.metrics.indexRebuilds.Inc()
	s.log.dir.logger.Warn("index is invalid; rebuilding it", "segment", s.path(indexSuffix), "reason", why)
	s.log.checkpointing.brokenIndex.Store(true)
	s.log.dir.checkpoints.enqueue(s.log)
}

// dataError converts an error from scanning the segment: to a CorruptionError at the given position and offset
// if the data is corrupt, and otherwise to an ErrStorage.
func (s *logSegment) dataError(pos, offset int64, err error) error {
	if !segment.IsCorrupt(err) {
		return s.log.readFailed(s.path(logSuffix), err)
	}
	return &CorruptionError{Path: s.path(logSuffix), Position: pos, Offset: offset, Err: err}
}
