package storage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// Truncation is a request to remove the records of a log from an offset on.
type Truncation struct {
	Log    *Log
	Offset int64
	// Reset empties the log, including its leader epochs, and makes it start and end at Offset.
	Reset bool
	// Prefix, if set, overrides Offset and Reset: the log is emptied, and continues after the prefix.
	Prefix *Prefix
	// LeaderEpoch is the leader epoch for which the truncation is requested. If the log is in a later epoch, or
	// enters one before any record is removed, the log keeps its records, and Err matches ErrFencedEpoch.
	LeaderEpoch int32
	Err         error
}

// TruncateTo removes each log's records at and above its offset, which must not lie inside a batch. If an
// offset gap precedes the offset, the new log end may be below it. Leader epochs that start at or above the new
// end are removed too. A log may appear only once, and gets its own result in Err.
//
// TruncateTo makes the removal durable before it reports success, so that a crash cannot restore old records at
// offsets that new records have taken. The logs share a few syncs, which may wait for a flush round, so the
// caller must hold no lock that OnFlush acquires. While records are being removed, appends fail with
// ErrTruncating, but a leader epoch may start.
func (d *Directory) TruncateTo(truncations []Truncation) {
	cuts := make([]*truncation, 0, len(truncations))
	for _, t := range truncations {
		cut := &truncation{log: t.Log, leaderEpoch: t.LeaderEpoch, offset: t.Offset, base: -1}
		if t.Reset {
			cut.base = t.Offset
		}
		if t.Prefix != nil {
			cut.err = cut.inherit(t.Prefix)
		}
		cuts = append(cuts, cut)
	}
	sorted := slices.Clone(cuts) // concurrent calls must lock the logs in the same order
	slices.SortStableFunc(sorted, func(a, b *truncation) int { return a.log.id.compare(b.log.id) })
	for some := range slices.Chunk(sorted, max(minTogether, d.files.max)) { // bounds the files that are open at the same time
		d.truncate(some)
	}
	for i, cut := range cuts {
		truncations[i].Err = cut.err
	}
}

// minTogether is the minimum chunk size of TruncateTo, however few files may be kept open.
const minTogether = 64

// truncation is the state of one log's truncation across its steps.
type truncation struct {
	log         *Log
	leaderEpoch int32
	offset      int64 // the requested offset; after plan, the new log end unless done is set
	// base is the base offset of the new segment, if the log gets one. As an input to plan, -1 keeps the
	// batches below offset, and any other value empties the log.
	base int64
	err  error
	done bool // the offset is at or above the log end, so no record is removed

	prefixEpochs    []Epoch
	prefixProducers *producers.State // nil without a Prefix
	prefixReach     int64

	start int64 // the new local start
	keep  *logSegment
	pos   int64         // the position at which keep is truncated
	drop  []*logSegment // the segments to delete, oldest first until changeFiles reverses them
	fresh bool          // keep is a new, empty segment

	lowered    bool          // plan has changed the recovery point in memory, so it must be saved
	before     point         // the previous recovery point
	bound      int64         // the high watermark before the truncation
	sync       []*logSegment // the remaining segments that have unsynced bytes
	startMoved bool
	filesMade  uint64 // the value of Log.mu.flush.filesMade that syncCuts makes durable
}

// truncationPatience is how long Directory.truncate retries steps that run out of file descriptors. It starts
// when the records are about to be removed, because the truncations cannot be rolled back after that.
const truncationPatience = 10 * time.Second

// truncate performs the truncations of distinct logs. The order of writes matters. First the WAL entries are
// revoked (revokeCuts). Next the flushed offsets and the recovery points are lowered, so that recovery does not
// mistake a shorter log for a corrupt one. Then whole segments are deleted, newest first, so that the rest is
// always a prefix, and the last segment is truncated or created. Then all of that is synced. The remaining
// leader epochs and indexes can wait for the next checkpoint, because recovery relies on them only below the
// recovery point.
func (d *Directory) truncate(cuts []*truncation) {
	for _, cut := range cuts {
		cut.log.maint.Lock()
		defer cut.log.maint.Unlock()
	}
	d.eachCut(cuts, func(cut *truncation) { cut.err = cut.plan() })
	over := func(cut *truncation) bool { return cut.done || cut.err != nil }
	cuts = slices.DeleteFunc(slices.Clone(cuts), over)
	d.revokeCuts(cuts)
	if cuts = slices.DeleteFunc(cuts, over); len(cuts) == 0 {
		return
	}
	if err := d.lowerCheckpoints(cuts); err != nil {
		for _, cut := range cuts {
			cut.abandon(err)
		}
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), truncationPatience)
	defer cancel()
	d.eachCut(cuts, func(cut *truncation) {
		cut.err = cut.begin()
		if cut.err != nil {
			d.flushed.set(cut.log, cut.log.Flushed(), cut.log.tail.truncations.Load()) // undoes the lowering of the stored flushed offset
			return
		}
		cut.failed(cut.changeFiles(ctx))
	})
	d.syncCuts(ctx, cuts)
	d.eachCut(cuts, func(cut *truncation) { cut.failed(cut.finish(ctx)) })
	d.saveCuts(ctx, cuts)
	for _, cut := range cuts {
		if cut.err == nil {
			l := cut.log
			l.mu.Lock()
			l.mu.truncating = false
			l.mu.Unlock()
			d.checkpoints.enqueue(l)
		}
	}
	d.committer.signal() // ends the waits for flushes of removed records
}

// eachCut calls do concurrently for the truncations that have not failed.
func (d *Directory) eachCut(cuts []*truncation, do func(*truncation)) {
	forEach(context.Background(), d.flushThreads, cuts, func(cut *truncation) {
		if cut.err == nil {
			do(cut)
		}
	})
}

// failed fences the log if err is not nil, because it is unknown how much of the log is left.
func (cut *truncation) failed(err error) {
	if err != nil {
		cut.err = cut.log.fence("truncate", err)
	}
}

// plan determines what to remove, and stops appends. It lowers the high watermark and the recovery point in
// memory, where necessary. If the offset is at or above the log end and the log is not to be emptied, plan only
// sets done and calls truncation.epochs.
func (cut *truncation) plan() error {
	l := cut.log
	segments, start := *l.segments.Load(), l.offsets.start.Load()
	requested, fully := cut.offset, cut.base >= 0
	cut.start, cut.drop, cut.fresh = min(start, requested), slices.Clone(segments), true
	if fully {
		cut.start = requested
	} else if requested >= l.offsets.end.Load() {
		cut.done = true
		return cut.epochs()
	} else if i := findSegment(segments, requested); segments[i].base <= requested {
		pos, end, err := segments[i].positionOf(requested)
		if err != nil {
			l.suspectCorrupt(err) // the truncation can succeed after a repair
			return err
		}
		if end >= start || requested < start {
			cut.offset, cut.start = end, min(start, end)
			cut.keep, cut.pos, cut.drop, cut.fresh = segments[i], pos, slices.Clone(segments[i+1:]), false
			if err := cut.keep.unshareSealed(); err != nil {
				return err
			}
			cut.keep.limitDurableIndex(pos)
		} else { // the requested offset and the log start lie in one offset gap, so no record is left
			cut.offset = start
		}
	}
	if !fully {
		cut.base = cut.offset
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := cut.checkLocked(); err != nil {
		return err
	}
	l.tail.truncations.Add(1) // invalidates a flush in progress
	l.mu.truncating, l.mu.planned, cut.before, cut.bound = true, cut, l.mu.checkpoint.recovery, l.offsets.watermark.Load()
	l.offsets.watermark.Store(min(cut.bound, cut.offset))
	switch {
	case cut.fresh: // recovery must expect no records until the new segment exists
		l.mu.checkpoint.recovery, cut.lowered = point{offset: min(start, cut.offset), base: segments[0].base}, true
	case l.mu.checkpoint.recovery.offset > cut.offset:
		l.mu.checkpoint.recovery, cut.lowered = point{offset: cut.offset, base: cut.keep.base, pos: cut.pos}, true
	}
	return nil
}

// checkLocked returns why the log cannot be truncated, nil if it can.
func (cut *truncation) checkLocked() error {
	if err := cut.log.Err(); err != nil {
		return err
	}
	return cut.log.fencedLocked(cut.leaderEpoch)
}

// abandonLocked reverts a plan that has removed no records: it allows appends again, and restores the recovery
// point and the high watermark in memory.
func (cut *truncation) abandonLocked() {
	l := cut.log
	l.mu.truncating, l.mu.planned, l.mu.checkpoint.recovery = false, nil, cut.before
	l.offsets.watermark.Store(max(l.offsets.watermark.Load(), cut.bound))
}

// abandon fails a truncation whose preparation could not be made durable. It reverts the plan, unless a later
// leader epoch has already done that.
func (cut *truncation) abandon(err error) {
	l := cut.log
	l.mu.Lock()
	if l.mu.planned == cut {
		cut.abandonLocked()
	}
	l.mu.Unlock()
	l.dir.committer.enqueue(l) // the committer skips a log while it is being truncated
	cut.err = fmt.Errorf("%w: %s: prepare the truncation: %w", ErrStorage, l.id, err)
}

// limitDurableIndex lowers the numbers of durable index entries to exclude the batches from pos on, or to 0 if
// the index files cannot be read. The recovery points are saved while the files still have the entries of those
// batches, and must not refer to them.
func (s *logSegment) limitDurableIndex(pos int64) {
	s.mu.Lock()
	nOffset, nTime := s.index.nOffsetDurable, s.index.nTimeDurable
	s.mu.Unlock()
	files, err := s.readIndexFiles(nOffset, nTime)
	if err != nil {
		files = indexFiles{}
	}
	nOffset = sort.Search(len(files.offsets), func(i int) bool { return int64(files.offsets[i].Pos) >= pos })
	last := int32(-1)
	if nOffset > 0 {
		last = files.offsets[nOffset-1].Rel
	}
	nTime = sort.Search(len(files.times), func(i int) bool { return files.times[i].Rel > last })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index.nOffsetDurable, s.index.nTimeDurable, s.index.nOffsetSynced, s.index.nTimeSynced = nOffset, nTime, nOffset, nTime
}

// epochs completes a truncation that removes no records: it drops a leader epoch that starts at the log end.
func (cut *truncation) epochs() error {
	l := cut.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := cut.checkLocked(); err != nil {
		return err
	}
	l.setCutEpochsLocked(l.offsets.end.Load())
	return nil
}

func (l *Log) setCutEpochsLocked(end int64) {
	all := cutEpochs(*l.epochs.Load(), end)
	if len(all) != len(*l.epochs.Load()) {
		l.epochs.Store(&all)
		l.mu.checkpoint.epochsCut = true
		l.mu.checkpoint.epochsVersion++
	}
}

// positionOf returns the position at which the segment must be truncated to remove the records from offset on,
// and the segment's end offset after that truncation. It fails with ErrNotContiguous if offset lies inside a
// batch.
func (s *logSegment) positionOf(offset int64) (pos, after int64, err error) {
	s.mu.Lock()
	size, end, view := s.size, s.end, s.index.view()
	s.mu.Unlock()
	switch {
	case offset >= end:
		return size, end, nil
	case offset == s.base:
		return 0, s.base, nil
	}
	h, err := s.acquire()
	if err != nil {
		return 0, 0, s.openFailed(err)
	}
	defer h.release()
	w, b, err := s.seek(h, view, size, offset-1)
	if err != nil {
		return 0, 0, err
	}
	defer w.Close()
	switch base, next := b.Header.BaseOffset(), b.NextOffset(); {
	case next == offset:
		if following, err := w.Next(); err != nil || following.Header.BaseOffset() != offset { // a corrupt length can look like a gap
			if err := s.verifyAt(h, mark{offset: base, pos: b.Pos}, size); err != nil {
				return 0, 0, err
			}
		}
		return b.End(), offset, nil
	case base >= offset:
		return b.Pos, b.After, nil
	default:
		return 0, 0, fmt.Errorf("%w: cannot truncate to offset %d, which is inside the batch from %d to %d", ErrNotContiguous, offset, base, next-1)
	}
}

// lowerCheckpoints durably lowers the stored high watermarks, flushed offsets and recovery points of the logs.
// The recovery points come last: once a log's recovery point is lower, a crash may leave the log shorter than
// its old high watermark and flushed offset.
func (d *Directory) lowerCheckpoints(cuts []*truncation) error {
	lower, points, watermarks := make([]flushedUpTo, 0, len(cuts)), false, false
	for _, cut := range cuts {
		left := min(cut.log.offsets.flushed.Load(), cut.offset)
		if cut.fresh { // all records are removed in several steps, so recovery must expect none of them
			left = 0
		}
		lower = append(lower, flushedUpTo{cut.log, left})
		points = points || cut.lowered
		watermarks = watermarks || d.watermarks.stored(cut.log.id.String()) > cut.offset
	}
	if watermarks {
		if err := d.watermarks.save(); err != nil {
			return err
		}
	}
	if err := d.reserve.Room(func() error { return d.flushed.lower(lower...) }); err != nil || !points {
		return err
	}
	return d.checkpoints.save(true)
}

// begin removes the records from the log in memory, unless the plan was abandoned.
func (cut *truncation) begin() error {
	l := cut.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.planned != cut {
		return l.fencedLocked(cut.leaderEpoch)
	}
	l.mu.planned = nil
	l.tail.Lock()
	defer l.tail.Unlock()
	// Increment the truncation count after all other changes, because a reader compares the count before and
	// after it reads the segments.
	defer l.tail.truncations.Add(1)
	l.tail.reopening.Store(cut.offset < min(cut.bound, l.MarkerEnd()))
	if cut.fresh {
		cut.keep = newSegment(l, cut.base)
		cut.keep.end, cut.keep.noFile = cut.offset, true
		l.mu.flush.filesMade++
		l.setSegments([]*logSegment{cut.keep})
		epochs := cut.prefixEpochs
		l.epochs.Store(&epochs)
		// Take the log start from the prefix, because this replica's metadata may not list the remote records
		// yet.
		if len(epochs) > 0 {
			l.offsets.tieredStart.CompareAndSwap(notTiered, epochs[0].Start)
		}
	} else {
		l.setSegments(slices.Clone((*l.segments.Load())[:len(*l.segments.Load())-len(cut.drop)]))
		s := cut.keep
		s.mu.Lock()
		l.size.Add(cut.pos - s.size)
		s.size, s.end, s.tail = cut.pos, cut.offset, tail{}
		s.ends.clear()
		s.clearTrailLocked()
		s.mu.Unlock()
	}
	l.offsets.end.Store(cut.offset)
	l.lowerPurges(cut.offset)
	l.offsets.flushed.Store(min(l.offsets.flushed.Load(), cut.offset))
	cut.startMoved = l.offsets.start.Swap(cut.start) != cut.start
	l.setCutEpochsLocked(cut.offset)
	l.mu.checkpoint.sealed = slices.DeleteFunc(l.mu.checkpoint.sealed, func(s sealed) bool {
		return s.segment == cut.keep || slices.Contains(cut.drop, s.segment)
	})
	cut.sync = slices.DeleteFunc(l.mu.flush.unsynced, func(s *logSegment) bool { return slices.Contains(cut.drop, s) })
	l.mu.flush.unsynced, l.mu.flush.unflushed, l.mu.flush.records = nil, 0, 0
	l.mu.active.begun = 0
	return nil
}

// changeFiles applies the truncation to the log's files. The caller must then make the changes durable with
// syncCuts.
func (cut *truncation) changeFiles(ctx context.Context) error {
	slices.Reverse(cut.drop)
	if err := cut.log.dropSegments(cut.drop, deletedByTruncation); err != nil {
		return err
	}
	return retryTooManyFiles(ctx, cut.cutFile)
}

// cutFile creates or truncates the last segment's file, and brings the indexes and the producer state in line
// with it. It may be repeated after an error.
func (cut *truncation) cutFile() error {
	l, s := cut.log, cut.keep
	if cut.fresh {
		if err := l.makeFile(s); err != nil {
			return err
		}
		if err := l.replaceEpochs(nil); err != nil {
			return err
		}
	} else {
		l.dropSnapshots(func(at int64) bool { return at > cut.offset })
	}
	s.dirty.Store(true) // the file cache keeps a dirty segment's file open until it is synced
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.release()
	if err := h.Truncate(cut.pos); err != nil {
		return err
	}
	if err := s.reindex(h); err != nil {
		return err
	}
	l.mu.Lock()
	cut.filesMade = l.mu.flush.filesMade
	l.mu.Unlock()
	if err := l.cutAborted(cut.offset); err != nil {
		return err
	}
	return l.restoreProducers(cut)
}

// syncCuts syncs the truncated files, the logs' other unsynced segments, and their directories. It skips the
// truncations that have failed, and fences a log whose sync fails.
func (d *Directory) syncCuts(ctx context.Context, cuts []*truncation) {
	jobs := make([]*flushJob, 0, len(cuts))
	var of []*truncation
	for _, cut := range cuts {
		if cut.err != nil {
			continue
		}
		job := &flushJob{log: cut.log, newFiles: true}
		jobs, of = append(jobs, job), append(of, cut)
		job.files = append(job.one[:0], flushFile{segment: cut.keep})
		for _, s := range cut.sync {
			if s != cut.keep {
				job.files = append(job.files, flushFile{segment: s})
			}
		}
		cut.log.mu.Lock()
		job.newLog = cut.log.mu.flush.newLog
		cut.log.mu.Unlock()
	}
	d.committer.syncBeside(jobs)
	for i, job := range jobs {
		if tooManyFiles(job.err) {
			job.err = retryTooManyFiles(ctx, func() error {
				job.err = nil
				d.committer.syncFiles(jobs[i : i+1])
				return job.err
			})
		}
		job.release()
		of[i].failed(job.err)
	}
}

// finish runs after syncCuts, and marks the log as flushed up to its new end. If the log got a new segment,
// finish first removes the old producer snapshots, and saves the state of a Prefix if there is one.
func (cut *truncation) finish(ctx context.Context) error {
	l, s := cut.log, cut.keep
	l.tail.reopening.Store(false)
	l.namesSynced()
	if cut.fresh && l.dropSnapshots(func(int64) bool { return true }) {
		if err := retryTooManyFiles(ctx, l.syncNames); err != nil {
			return err
		}
	}
	if cut.prefixProducers != nil {
		if err := retryTooManyFiles(ctx, cut.savePrefix); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.dirty.Store(false)
	for _, s := range cut.sync {
		s.dirty.Store(false)
	}
	if cut.fresh {
		l.mu.checkpoint.savedEpoch, l.mu.checkpoint.epochsCut = epochAt(cut.prefixEpochs, cut.offset), false
	}
	l.mu.flush.newLog, l.mu.flush.filesSynced = false, cut.filesMade
	s.synced = cut.pos
	s.released()
	l.mu.flush.durable = point{offset: cut.offset, base: s.base, pos: cut.pos}
	if cut.fresh {
		l.mu.checkpoint.recovery, l.mu.checkpoint.noProducers = l.mu.flush.durable, cut.offset
	}
	l.offsets.flushed.Store(cut.offset)
	return nil
}

// saveCuts saves the recovery points if a start has moved or a log has a new segment, because the file would
// otherwise refer to a deleted segment. It also lowers any clean point that lies above the new log end. That
// must be durable before appends resume, or compaction would treat new records as already cleaned after a crash.
func (d *Directory) saveCuts(ctx context.Context, cuts []*truncation) {
	var moved, cleaned []*truncation
	for _, cut := range cuts {
		switch {
		case cut.err != nil:
			continue
		case cut.startMoved, cut.fresh:
			moved = append(moved, cut)
		}
		if cut.log.cleaning.reach.Load() > cut.offset { // it would hide the passes over the records that reuse the offsets
			cut.log.cleaning.reach.Store(cut.offset)
		}
		if cut.log.cleaning.point.Load() > cut.offset {
			cut.log.cleaning.point.Store(cut.offset)
			cleaned = append(cleaned, cut)
		}
	}
	if len(moved) > 0 {
		err := retryTooManyFiles(ctx, func() error { return d.checkpoints.save(true) })
		for _, cut := range moved {
			if err == nil {
				cut.log.offsets.durableStart.Store(cut.start)
			}
			cut.failed(err)
		}
	}
	if len(cleaned) > 0 {
		err := retryTooManyFiles(ctx, d.cleaner.points.save)
		for _, cut := range cleaned {
			cut.failed(err)
		}
	}
	d.lowerInheritedReach(cuts)
}

// makeFile creates the file of an empty segment.
func (l *Log) makeFile(s *logSegment) error {
	var f vfs.File
	err := l.dir.reserve.Room(func() (err error) {
		f, err = l.dir.fs.Create(s.path(logSuffix))
		return err
	})
	if err != nil {
		return err
	}
	h, err := s.install(newHandle(f, 2))
	if err != nil {
		return err
	}
	h.release()
	s.noFile = false
	return nil
}

// restoreProducers makes the producer state match the new log end. A log with a new segment gets the state of
// its Prefix, or an empty state. For other logs, it rebuilds the state if a removed batch may have changed it.
func (l *Log) restoreProducers(cut *truncation) error {
	l.mu.Lock()
	// Kafka's snapshots lack the offsets of markers, so LastOffset may be too low for imported batches.
	// Removing any of those batches therefore forces a rebuild.
	unchanged := max(l.mu.producers.LastOffset(), l.ImportedEnd()-1) < cut.offset && !cut.fresh
	if l.mu.checkpoint.noProducers > cut.offset {
		l.mu.checkpoint.noProducers = (*l.segments.Load())[0].base
	}
	l.mu.Unlock()
	if unchanged {
		return nil
	}
	state := cmp.Or(cut.prefixProducers, producers.New())
	if !cut.fresh {
		var err error
		if state, err = l.producersAt(cut.offset); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.setProducersLocked(state)
	return nil
}
