package storage

import (
	"errors"
	"io"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// This file brings indexes in line with the data: at startup, after a truncation, and when they are found to be
// wrong.

// loadIndex loads the state of the active segment's index, which startup skips after a clean shutdown. It
// rebuilds an index that does not match the data. If that fails, it rejects the index, and appends continue
// without an index of the earlier batches. The caller holds the log's lock.
func (s *logSegment) loadIndex() {
	if s.index.known {
		return
	}
	h, err := s.acquire()
	if err == nil {
		err = s.reindex(h)
		h.release()
	}
	if err == nil {
		return
	}
	s.rejectIndex(err)
	s.mu.Lock()
	defer s.mu.Unlock()
	x := newIndex()
	x.maxTime, x.broken = s.index.maxTime, true
	s.index = x
}

// reindex keeps the index entries that are valid at the segment's current size, and scans from the last one to
// add the rest. If the entries cannot be read or do not match the data, it scans the whole segment. The caller
// ensures that no other goroutine changes the index.
func (s *logSegment) reindex(f io.ReaderAt) error {
	s.mu.Lock()
	size, end := s.size, s.end
	offsets, times := slices.Clone(s.index.offsets), slices.Clone(s.index.times)
	nOffset, nTime := s.index.nOffset, s.index.nTime
	nOffsetDurable, nTimeDurable := s.index.nOffsetDurable, s.index.nTimeDurable
	s.mu.Unlock()

	written, err := s.readIndexFiles(nOffset, nTime)
	if err == nil {
		offsets, times = append(written.offsets, offsets...), append(written.times, times...)
		err = s.checkIndex(f, &offsets, &times, size, end-s.base)
	}
	x := newIndex()
	if err != nil {
		s.log.dir.metrics.indexRebuilds.Inc()
		s.log.dir.logger.Warn("index does not match the segment; rebuilding it", "segment", s.path(indexSuffix), "reason", err)
		offsets, times = nil, nil
	}
	x.nOffset, x.nTime = min(nOffset, len(offsets)), min(nTime, len(times))
	x.offsets, x.times = offsets[x.nOffset:], times[x.nTime:]
	x.nOffsetDurable, x.nTimeDurable = min(nOffsetDurable, x.nOffset), min(nTimeDurable, x.nTime)
	x.nOffsetSynced, x.nTimeSynced = x.nOffsetDurable, x.nTimeDurable
	if n := len(times); n > 0 {
		x.maxTime, x.lastTime = times[n-1], times[n-1].Timestamp
	}
	var from int64
	if n := len(offsets); n > 0 {
		from = int64(offsets[n-1].Pos)
	}
	if err := s.walkIndex(f, &x, from, size, new(int64), false); err != nil {
		return err
	}
	s.mu.Lock()
	s.index = x
	s.mu.Unlock()
	s.headerTimes.Store(0)
	return nil
}

// walkIndex adds the batches between two positions to x. from is the position of the segment's first batch, or
// of the last entry's batch. left is the budget of decompressed bytes (greatestIn). If past is set, corrupt
// batches are skipped where possible; otherwise they are an error.
func (s *logSegment) walkIndex(f io.ReaderAt, x *index, from, to int64, left *int64, past bool) error {
	interval := int64(s.log.options.Load().IndexIntervalBytes)
	w := segment.NewScanner(f, from, to, segment.Headers)
	defer w.Close()
	entered, expected := len(x.offsets)+x.nOffset > 0, s.base
	for {
		b, err := w.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil && past && w.SkipCorrupt(err, expected) {
			continue
		}
		if err != nil {
			return s.dataError(w.Pos, s.base, err)
		}
		expected = b.NextOffset()
		rel := int32(b.Header.LastOffset() - s.base)
		ts, err := s.greatestIn(w, &b, left)
		if err != nil {
			return err
		}
		if entered && b.Pos == from { // this batch already has an index entry
			if ts > x.maxTime.Timestamp {
				x.maxTime = segment.TimeEntry{Timestamp: ts, Rel: rel}
			}
			x.since = b.Size
			continue
		}
		if ts == record.NoTimestamp && b.Header.Count() > 0 {
			s.headerTimes.Or(timesMissing)
		}
		x.add(interval, rel, int32(b.Pos), int(b.Size), ts)
	}
}

// indexFiles is the content of a segment's two index files.
type indexFiles struct {
	offsets []segment.OffsetEntry
	times   []segment.TimeEntry
}

// readIndexFiles reads the given numbers of entries.
func (s *logSegment) readIndexFiles(nOffset, nTime int) (files indexFiles, err error) {
	read := func(suffix string, n int, f func(f vfs.File) error) {
		if n == 0 || err != nil {
			return
		}
		var file vfs.File
		if file, err = s.log.dir.fs.Open(s.path(suffix)); err != nil {
			return
		}
		defer file.Close()
		err = f(file)
	}
	read(indexSuffix, nOffset, func(f vfs.File) (err error) {
		files.offsets, err = segment.ReadOffsetEntries(f, 0, nOffset)
		return err
	})
	read(timeIndexSuffix, nTime, func(f vfs.File) (err error) { files.times, err = segment.ReadTimeEntries(f, 0, nTime); return err })
	return files, err
}

// checkIndex drops the entries beyond a segment of size bytes that ends at relative offset rel. It returns an
// error if the remaining entries do not match the segment.
func (s *logSegment) checkIndex(f io.ReaderAt, offsets *[]segment.OffsetEntry, times *[]segment.TimeEntry, size, rel int64) error {
	o, t := *offsets, *times
	for len(o) > 0 && (int64(o[len(o)-1].Pos) >= size || int64(o[len(o)-1].Rel) >= rel) {
		o = o[:len(o)-1]
	}
	// Drop the time entries after the last offset entry. reindex scans the batches from that entry on, and
	// adds their time entries again.
	last := int32(-1)
	if len(o) > 0 {
		last = o[len(o)-1].Rel
	}
	for len(t) > 0 && t[len(t)-1].Rel > last {
		t = t[:len(t)-1]
	}
	*offsets, *times = o, t
	if err := segment.CheckOffsetEntries(o, rel, size); err != nil {
		return err
	}
	if err := segment.CheckTimeEntries(t, rel); err != nil {
		return err
	}
	if len(o) == 0 {
		return nil
	}
	e := o[len(o)-1]
	w := segment.NewScanner(f, int64(e.Pos), size, segment.Headers)
	defer w.Close()
	if b, err := w.Next(); err != nil || b.Header.LastOffset() != s.base+int64(e.Rel) {
		return s.misplaced(e)
	}
	return nil
}

// rebuildBroken rebuilds the indexes that rejectIndex has marked as broken. The caller holds maint.
func (l *Log) rebuildBroken() {
	for _, s := range *l.segments.Load() {
		s.mu.Lock()
		broken := s.index.broken
		s.mu.Unlock()
		if !broken {
			continue
		}
		if err := s.rebuildIndex(); err != nil {
			l.dir.logger.Warn("cannot rebuild index; lookups in the segment are slow", "segment", s.path(logSuffix), "error", err)
			if tooManyFiles(err) { // retry at the next checkpoint
				l.checkpointing.brokenIndex.Store(true)
				l.dir.checkpoints.enqueue(l)
			}
		}
	}
}

// rebuildIndex scans the segment and replaces its indexes. If the segment has the flag timesDoubted, it reads
// the timestamps from the records, within a budget (see greatestIn). An active segment may grow during the
// scan; the new part is scanned under the log's lock.
func (s *logSegment) rebuildIndex() error {
	x, err := s.makeIndex()
	if err != nil {
		return err
	}
	return s.replaceIndex(x)
}

// newerIndex is a rebuilt index that is about to replace a segment's index.
type newerIndex struct {
	index
	size      int64 // bytes of the segment that it covers
	ofRecords bool  // it was built with timesDoubted set, and walkMore has added no misdated header
}

// makeIndex builds an index of the segment's current batches.
func (s *logSegment) makeIndex() (*newerIndex, error) {
	h, err := s.acquire()
	if err != nil {
		return nil, err
	}
	defer h.release()
	x := &newerIndex{index: newIndex(), ofRecords: s.headerTimes.Load()&timesDoubted != 0}
	x.size, _ = s.extent()
	left := unpackedBySearch + unpackedByteOfFile*x.size
	return x, s.walkIndex(h, &x.index, 0, x.size, &left, true)
}

// replaceIndex adds the batches that were appended since x was built, and makes x the segment's index. For a
// sealed segment, it also writes and syncs the index files. The caller holds maint.
func (s *logSegment) replaceIndex(x *newerIndex) error {
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.release()
	s.log.mu.Lock()
	now, _ := s.extent()
	if now > x.size {
		err = s.walkMore(h, x, now)
	}
	sealed := s != s.log.active()
	if sealed {
		x.addTime()
	}
	if err == nil {
		s.mu.Lock()
		s.index = x.index
		s.mu.Unlock()
		if x.ofRecords {
			s.headerTimes.Or(timesIndexed)
		}
	}
	s.log.mu.Unlock()
	if err != nil || !sealed {
		return err
	}
	return s.writeIndex(true)
}

// walkMore adds the batches that the index lacks, up to the position to. It does not read their records.
func (s *logSegment) walkMore(f io.ReaderAt, x *newerIndex, to int64) error {
	interval := int64(s.log.options.Load().IndexIntervalBytes)
	w := segment.NewScanner(f, x.size, to, segment.Headers)
	defer w.Close()
	for {
		b, err := w.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return s.dataError(w.Pos, s.base, err)
		}
		x.ofRecords = x.ofRecords && !misdated(b.Header)
		x.add(interval, int32(b.Header.LastOffset()-s.base), int32(b.Pos), int(b.Size), greatestOf(b.Header))
	}
}
