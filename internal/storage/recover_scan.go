package storage

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// errDropping means that segments below the log start, or the producer snapshot that recovery expects, are
// missing or incomplete. That is not corruption: retention was deleting those segments, and they may not have
// been flushed.
var errDropping = errors.New("retention was about to delete segments")

// scan opens a log that openClean cannot open, usually after a crash. Segments below the log start may still
// exist, if the crash came before retention deleted them. Those that the recovery point has not passed are
// scanned like the others, because the producer state may depend on them. If they are incomplete
// (errDropping), scan calls dropBelow and starts over.
func (r *recovery) scan() error {
	l := r.log
	if !r.known && len(r.files) > 0 {
		if err := r.findStart(); err != nil {
			return err
		}
	}
	start := r.entry.start
	l.offsets.start.Store(start)
	// Drop the segments that lie entirely below both the start and the recovery point.
	for r.known && len(r.files) > 1 && r.files[1].base <= min(start, r.entry.point.base) {
		r.drop(r.files[0])
		r.files = r.files[1:]
	}
	err := r.scanAll(start)
	if errors.Is(err, errDropping) {
		r.dropBelow(start)
		for _, s := range *l.segments.Load() {
			s.retire()
		}
		l.mu.checkpoint.sealed, l.mu.checkpoint.snapshots, r.epochs, l.mu.checkpoint.epochsCut, r.above = nil, nil, nil, false, nil
		err = r.scanAll(start)
	}
	if err != nil {
		return r.openCorrupt(err)
	}
	return nil
}

// findStart determines the start of a log that has no recovery point. If the log is newer than the recovery
// points, it starts at 0: any segments before the first existing one were not flushed, and were lost in the
// crash. But the recovery points may be lost, or the log may have been restored from a stray directory or a
// backup. Such a log starts at its first segment or its trimmed start, and may have been compacted.
func (r *recovery) findStart() error {
	first := r.files[0].base
	epochs, err := r.savedEpochs()
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return err
	}
	r.older = !r.strict && len(epochs) > 0
	// A producer snapshot at the start of the first segment, or saved leader epochs that start there or later,
	// indicate that the earlier segments were deleted and not lost in a crash. In that case, and in strict
	// mode, start the log at that segment and scan it strictly.
	if r.strict || first > 0 && (slices.Contains(r.snapshots, first) || r.older && epochs[0].Start >= first) {
		trimmed := r.log.dir.checkpoints.starts.loaded.line(r.log.id)
		r.entry.start, r.strict = max(first, trimmed.start), true
		r.log.provisional.Store(r.log.dir.set.Several() && !r.log.dir.pointsLost)
	}
	// A log from another directory has no flushed offset here to protect its records. But a clean shutdown leaves no
	// torn write, and a sealed segment gets its producer snapshot only after it is synced.
	r.strict = r.strict || r.log.dir.clean
	for _, f := range r.files[1:] {
		if r.older && slices.Contains(r.snapshots, f.base) {
			r.flushed = max(r.flushed, f.base)
		}
	}
	return nil
}

// dropBelow removes the segments that retention was about to delete: those before the last segment that starts
// at or below start and has a producer snapshot at its base. Retention writes that snapshot before it deletes
// anything. Without one, the missing data is taken to be unflushed, and so is all later data, so dropBelow
// removes all segments.
func (r *recovery) dropBelow(start int64) {
	r.dropped = true
	keep := len(r.files)
	for i, f := range r.files {
		if f.base <= start && slices.Contains(r.snapshots, f.base) {
			keep = i
		}
	}
	for _, f := range r.files[:keep] {
		r.drop(f)
	}
	r.files = r.files[keep:]
}

// mayDrop reports whether the first segment lies entirely below start, so that retention may have been about to
// remove it. It reports false once dropBelow has run.
func (r *recovery) mayDrop(start int64) bool {
	return !r.dropped && len(r.files) > 1 && r.files[1].base <= start
}

// scanAll makes one attempt to recover the log from its recovery point on. After errDropping, the caller
// removes the segments below the log start and calls it again.
func (r *recovery) scanAll(start int64) error {
	first, from, err := r.begin(start)
	if err == nil && r.entry.snapshot && !slices.Contains(r.snapshots, r.entry.producers) && r.mayDrop(start) {
		err = errDropping
	}
	if err != nil {
		return err
	}
	if len(r.files) > 0 && r.files[0].base > start { // the segment at the log start is missing, so no file continues the log
		if err := r.cut(0, segmentFiles{base: start}, fmt.Errorf("%w: the first segment is missing", record.ErrCorrupt)); err != nil {
			return err
		}
	}
	if len(r.files) == 0 {
		r.above = r.snapshots
		r.log.beginAt(start)
		r.log.mu.checkpoint.epochsCut = r.hasEpochs
		return r.finish(start)
	}
	if err := r.prepare(first, from); err != nil {
		return err
	}
	end, err := r.scanFrom(first, from, start)
	if err != nil {
		return err
	}
	return r.finish(end)
}

// begin returns the index of the segment where the scan starts, and the point in it. That is the recovery
// point, or the start of the first segment if the recovery point does not apply. If data below the recovery
// point is missing, the error is a CorruptionError or errDropping.
func (r *recovery) begin(start int64) (int, point, error) {
	none := point{offset: start}
	if len(r.files) > 0 {
		none = point{offset: r.files[0].base, base: r.files[0].base}
	}
	p := r.entry.point
	if !r.known || p.offset <= start && p.pos == 0 && len(r.files) > 0 && p.base == r.files[0].base {
		return 0, none, nil
	}
	if p.offset > start && len(r.files) > 0 && r.files[0].base > start {
		return 0, p, r.lost(segmentFiles{base: start}, errors.New("the first segment is missing"))
	}
	for i, f := range r.files {
		if f.base != p.base {
			continue
		}
		if f.size < p.pos {
			return i, p, r.lost(f, fmt.Errorf("the file has %d bytes, but %d were durable", f.size, p.pos))
		}
		return i, p, nil
	}
	if p.offset <= start {
		if !r.dropped && len(r.files) > 0 && r.files[0].base <= start {
			return 0, none, errDropping
		}
		return 0, none, nil
	}
	return 0, p, r.lost(segmentFiles{base: p.base}, errors.New("the file is missing"))
}

// wasFlushed reports whether flushed records would be missing if the log ended at end.
func (r *recovery) wasFlushed(end int64) bool {
	return max(end, r.log.offsets.start.Load()) < r.flushed
}

// lost returns the error for durable data that is missing.
func (r *recovery) lost(f segmentFiles, why error) error {
	r.log.dir.metrics.corruptions.Inc()
	return &CorruptionError{
		Path: r.log.file(offsetName(f.base, logSuffix)), Position: f.size, Offset: f.base,
		Err: fmt.Errorf("records up to offset %d were durable: %w", max(r.entry.point.offset, r.flushed), why),
	}
}

// prepare sets up the segments up to from, where the scan starts, and loads the producer state and the leader
// epochs at that point.
func (r *recovery) prepare(first int, from point) error {
	l := r.log
	all := make([]*logSegment, 0, len(r.files))
	for i, f := range r.files[:first+1] {
		s := r.durableSegment(f, from.offset)
		if i < first {
			s.end = r.files[i+1].base
		}
		all = append(all, s)
	}
	l.setSegments(all)
	for _, at := range r.snapshots { // a snapshot above the recovery point may reflect batches that the crash has lost
		if at > from.offset {
			r.above = append(r.above, at)
		} else {
			l.mu.checkpoint.snapshots = append(l.mu.checkpoint.snapshots, at)
		}
	}
	l.mu.checkpoint.noProducers = r.files[0].base
	if r.known && !r.entry.snapshot && r.entry.producers <= from.offset {
		l.mu.checkpoint.noProducers = max(l.mu.checkpoint.noProducers, r.entry.producers)
	}
	s := all[first]
	s.size, s.end = from.pos, from.offset
	s.index.limitToDurable(r.entry.nOffset, r.entry.nTime)
	h, err := s.acquire()
	if err != nil {
		return s.openFailed(err)
	}
	defer h.release()
	if err := s.reindex(h); err != nil {
		return err
	}
	if err := r.loadEpochs(from.offset); err != nil {
		return err
	}
	r.state, err = l.producersAt(from.offset)
	r.state.SetWatermark(l.dir.watermarks.stored(l.id.String()))
	return err
}

// scanFrom scans the log from the point from in segment r.files[first], and returns the log's end offset.
func (r *recovery) scanFrom(first int, from point, start int64) (int64, error) {
	l := r.log
	end := from.offset
	for i := first; i < len(r.files); i++ {
		f := r.files[i]
		pos := int64(0)
		if i == first {
			pos = from.pos
		} else {
			if f.base != end && f.base <= start && r.mayDrop(start) {
				return end, errDropping
			}
			if f.base != end {
				return end, r.cut(i, f, fmt.Errorf("%w: the segment starts at offset %d, but the previous segment ends at %d", record.ErrCorrupt, f.base, end))
			}
			sealing := l.active()
			sealing.index.addTime()
			l.mu.checkpoint.sealed = append(l.mu.checkpoint.sealed, sealed{segment: sealing, at: f.base, snapshot: r.state.Encode()})
			l.setSegments(append(l.segmentsCopy(), newSegment(l, f.base)))
			if err := r.saveSealed(start); err != nil {
				return end, err
			}
		}
		var bad error
		var err error
		if end, bad, err = r.scanSegment(l.active(), f, pos, end); err != nil {
			return end, err
		}
		if bad != nil {
			return end, r.cut(i+1, f, bad)
		}
	}
	return end, nil
}

// saveSealed writes the indexes and the producer state of a scanned, durable segment. Keeping them for all
// segments of a large log could exhaust the memory. On a full disk, or while segments below the log start may
// still be dropped, the checkpoint after the scan writes them instead.
func (r *recovery) saveSealed(start int64) error {
	l := r.log
	if r.mayDrop(start) {
		return nil
	}
	at := l.mu.checkpoint.sealed[len(l.mu.checkpoint.sealed)-1].at
	l.mu.flush.durable = point{offset: at, base: at}
	r.above = slices.DeleteFunc(r.above, func(old int64) bool { return old == at })
	if err := l.saveSealed(); !vfs.OutOfSpace(err) {
		return err
	}
	return nil
}

// scanSegment makes a segment durable from pos on, adds the intact batches that continue the log from offset
// end, and returns the new end. If it truncates the file at a torn write, its second result is the defect. The
// third result is an error that ends the scan, such as corruption or errDropping.
func (r *recovery) scanSegment(s *logSegment, f segmentFiles, pos, end int64) (int64, error, error) {
	h, err := s.acquire()
	if err != nil {
		return end, nil, s.openFailed(err)
	}
	defer h.release()
	intact, err := r.makeDurable(s, h, f, pos)
	if err != nil {
		return end, nil, err
	}
	w := segment.NewScanner(h, pos, f.size, segment.Checksums)
	defer w.Close()
	interval := int64(r.log.options.Load().IndexIntervalBytes)
	for {
		b, err := w.Next()
		hasChecksum := err == nil
		if err == nil && r.infersGaps() && int64(b.Header.Count()) < b.NextOffset()-end { // compaction has removed records
			r.log.cleaning.point.CompareAndSwap(-1, 0)
		}
		if err == nil && b.Header.BaseOffset() != end && !s.mayLackOffsets(end, b.Header.BaseOffset()) {
			w.Pos, err = b.Pos, fmt.Errorf("%w: base offset %d, expected %d", record.ErrCorrupt, b.Header.BaseOffset(), end)
		}
		if n := len(r.epochs); err == nil && n > 0 && b.Header.LeaderEpoch() < r.epochs[n-1].Epoch {
			w.Pos, err = b.Pos, fmt.Errorf("%w: leader epoch %d after %d", record.ErrCorrupt, b.Header.LeaderEpoch(), r.epochs[n-1].Epoch)
		}
		if errors.Is(err, io.EOF) {
			s.synced, s.unreleased = s.size, !s.shared()
			r.scanned += f.size - pos
			return end, nil, nil
		}
		if err != nil {
			r.scanned += f.size - pos
			if !segment.IsCorrupt(err) {
				return end, nil, s.log.readFailed(s.path(logSuffix), err)
			}
			// A defect below the log start is not corruption: that data was about to be deleted, and may not
			// have been flushed.
			if end < s.log.offsets.start.Load() && r.mayDrop(s.log.offsets.start.Load()) {
				return end, nil, errDropping
			}
			if w.Pos < intact && !hasChecksum { // intact in the page cache but not on the device: a lost write, so do not treat it strictly
				r.strict = false
			}
			return end, err, r.cutSegment(s, h, f, w.Pos, end, err)
		}
		s.addBatch(b.Header, b.Size, interval)
		r.noteEpoch(b.Header)
		next := b.NextOffset()
		if err := s.replay(r.state, &b, w, end, r.aborts.found); err != nil {
			return end, nil, err
		}
		end = next
	}
}

// infersGaps reports whether the log may have been compacted although no checkpoint says so.
func (r *recovery) infersGaps() bool { return r.older || !r.known && r.log.dir.gapsUnknown }

// mayLackOffsets reports whether a gap from end to base between two batches is legitimate. The log must have a
// clean point, which means that compaction here or on the leader may have removed offsets, or the segment must
// be imported. base must also fit the segment's 32-bit relative offsets. Any other gap is a defect that the
// checksum cannot reveal, because it does not cover the base offset.
func (s *logSegment) mayLackOffsets(end, base int64) bool {
	return base > end && base-s.base <= math.MaxInt32 && (s.log.cleaning.point.Load() >= 0 || s.imported())
}

// makeDurable syncs earlier writes to a segment from pos on. If an earlier flush failed, the page cache holds
// data that the disk lacks, and another flush would succeed without writing it. If r.sameBoot is set, the
// intact part is therefore written again, unless the file may be a link to Kafka's original. After the sync,
// the cache is dropped, so that the scan reads from the device. makeDurable returns the end position of the
// rewritten part, or 0 if it skipped the rewrite.
func (r *recovery) makeDurable(s *logSegment, h *handle, f segmentFiles, pos int64) (intact int64, err error) {
	if r.sameBoot && !s.shared() {
		intact = scanIntact(h, pos, f.size)
		if err := rewrite(h, pos, intact); err != nil {
			return intact, fmt.Errorf("rewrite %s: %w", f.name(), err)
		}
	}
	if err := h.Datasync(); err != nil {
		return intact, fmt.Errorf("flush %s: %w", f.name(), err)
	}
	if f.size > pos {
		if err := vfs.DropCache(h.File, pos, f.size-pos); err != nil {
			return intact, fmt.Errorf("read back %s: %w", f.name(), err)
		}
	}
	return intact, nil
}

// rewrite writes the bytes of a file from pos to end again, unchanged.
func rewrite(f vfs.File, pos, end int64) error {
	buffer := make([]byte, max(0, min(256<<10, end-pos)))
	for pos < end {
		p := buffer[:min(int64(len(buffer)), end-pos)]
		if err := segment.ReadFull(f, p, pos); err != nil {
			return err
		}
		if _, err := f.WriteAt(p, pos); err != nil {
			return err
		}
		pos += int64(len(p))
	}
	return nil
}

// scanIntact returns the position at which the intact batches from pos on end.
func scanIntact(f io.ReaderAt, pos, size int64) int64 {
	w := segment.NewScanner(f, pos, size, segment.Checksums)
	defer w.Close()
	for {
		if _, err := w.Next(); err != nil {
			return w.Pos
		}
	}
}

func (f segmentFiles) name() string { return offsetName(f.base, logSuffix) }

// cutSegment truncates a segment at a defect, or returns an error if the defect cannot be a torn write.
func (r *recovery) cutSegment(s *logSegment, h *handle, f segmentFiles, pos, end int64, bad error) error {
	l := r.log
	at, base, followed := segment.Resync(h, pos+1, f.size, end)
	if r.wasFlushed(end) || followed && r.strict {
		l.dir.metrics.corruptions.Inc()
		e := &CorruptionError{Path: s.path(logSuffix), Position: pos, Offset: end, Err: bad}
		if r.wasFlushed(end) {
			e.Err = fmt.Errorf("%w; records up to offset %d had been flushed", e.Err, r.flushed)
		}
		if followed {
			e.Err = fmt.Errorf("%w; an intact batch follows at position %d (offset %d), so this is not a torn write", e.Err, at, base)
		}
		return e
	}
	attrs := []any{"segment", s.path(logSuffix), "position", pos, "bytes", f.size - pos, "end", end, "reason", bad}
	if followed {
		attrs = append(attrs, "intact_batch_position", at, "intact_batch_offset", base)
	}
	l.dir.logger.Warn("truncating unflushed data after the last intact batch", attrs...)
	l.dir.metrics.recoveryCut.Add(float64(f.size - pos))
	if err := s.unshare(); err != nil {
		return err
	}
	h, err := s.acquire()
	if err != nil {
		return s.openFailed(err)
	}
	defer h.release()
	if err := h.Truncate(pos); err != nil {
		return fmt.Errorf("truncate %s to %d: %w", f.name(), pos, err)
	}
	if err := h.Datasync(); err != nil {
		return fmt.Errorf("truncate %s to %d: %w", f.name(), pos, err)
	}
	s.synced = pos
	return nil
}

// cut drops the segments from index i on, which do not continue the log. It returns a CorruptionError instead
// if flushed records would be lost, or if r.strict is set and the segments are not empty.
func (r *recovery) cut(i int, before segmentFiles, bad error) error {
	l := r.log
	var bytes int64
	for _, f := range r.files[i:] {
		bytes += f.size
	}
	if r.wasFlushed(l.active().end) || r.strict && bytes > 0 {
		l.dir.metrics.corruptions.Inc()
		return &CorruptionError{
			Path: l.file(before.name()), Position: before.size, Offset: l.active().end,
			Err: fmt.Errorf("%w; the log continues after it, so this is not a torn write", bad),
		}
	}
	for j := len(r.files) - 1; j >= i; j-- { // the newest first, so that a crash leaves a prefix
		l.dir.logger.Warn("removing unflushed segment that is not contiguous with the log",
			"segment", l.file(r.files[j].name()), "bytes", r.files[j].size, "end", l.active().end, "reason", bad)
		l.dir.metrics.recoveryCut.Add(float64(r.files[j].size))
		r.drop(r.files[j])
	}
	r.files = r.files[:i]
	return nil
}

// drop removes a segment's files.
func (r *recovery) drop(f segmentFiles) {
	for _, suffix := range segmentSuffixes {
		r.remove(offsetName(f.base, suffix))
	}
}

// finish sets up the recovered log, which ends at end, or is emptied if end is below the log start. It returns
// a CorruptionError if flushed records are missing.
func (r *recovery) finish(end int64) error {
	l := r.log
	if r.wasFlushed(end) {
		return r.lost(segmentFiles{base: l.active().base, size: l.active().size}, fmt.Errorf("the log ends at offset %d", end))
	}
	for _, at := range r.above {
		r.remove(offsetName(at, snapshotSuffix))
	}
	start := l.offsets.start.Load()
	if end < start { // the start was raised into records that were not flushed
		for _, f := range r.files {
			r.drop(f)
		}
		r.files, r.epochs, l.mu.checkpoint.sealed, end = nil, nil, nil, start
		for _, s := range *l.segments.Load() {
			s.retire()
		}
		l.beginAt(start)
		l.mu.checkpoint.noProducers = start
	}
	active := l.active()
	// If an interrupted truncation has removed the later segments, the last one can be a hard link to Kafka's
	// original file. Copy it, so that appends do not change the original.
	if err := active.unshare(); err != nil {
		return err
	}
	size, _ := active.extent()
	from := l.mu.checkpoint.recovery
	switch {
	case r.known:
		from = r.entry.point
	case len(r.files) > 0:
		from = point{offset: r.files[0].base, base: r.files[0].base}
	}
	if len(r.files) > 0 {
		l.setProducersLocked(r.state)
	}
	r.opened(point{offset: end, base: active.base, pos: size})
	if len(l.mu.checkpoint.sealed) > 0 || l.maint.renamed || l.mu.checkpoint.epochsCut || len(r.epochs) > 0 && r.epochs[len(r.epochs)-1].Epoch > l.mu.checkpoint.savedEpoch {
		l.mu.checkpoint.recovery = from // keep the old point until the next checkpoint has written the indexes and epochs
	}
	// The directory entries and partition.metadata may exist only in the page cache. If they are already
	// durable, these syncs are cheap.
	if err := l.syncFile(partitionName); err != nil {
		return fmt.Errorf("flush %s: %w", partitionName, err)
	}
	return l.dir.fs.SyncDir(l.dirPath())
}

// openCorrupt leaves a log whose scan has failed open for reads, up to where the scan stopped. It returns err.
func (r *recovery) openCorrupt(err error) error {
	l := r.log
	active := l.active()
	size, end := active.extent()
	r.opened(point{offset: max(end, l.offsets.start.Load()), base: active.base, pos: size})
	return err
}
