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
	// Anew empties the log, of leader epochs too, and lets it begin and go on at Offset.
	Anew bool
	// Prefix, if set, replaces Offset and Anew: the log is emptied, and continues after the prefix.
	Prefix *Prefix
	// LeaderEpoch is that of the leader whom the log follows. Nothing changes, and Err is ErrFencedEpoch, if the log goes into a later epoch before
	// records are removed.
	LeaderEpoch int32
	Err         error
}

// TruncateTo removes all records of each log at and above its offset, which must not lie inside a batch. A log then ends where
// its last batch does: below the offset, if offsets are missing there. At the end of the log leader epochs go that begin there.
//
// TruncateTo returns when all that is durable: otherwise a crash could bring old records back, under offsets that new records have
// got. A few syncs serve all logs, each of which is in the list once. They wait for a round of flushes, so the caller holds no
// lock that OnFlush takes. An append to these logs that runs beside it fails with ErrTruncating. A leader epoch may begin meanwhile.
func (d *Directory) TruncateTo(truncations []Truncation) {
	cuts := make([]*truncation, 0, len(truncations))
	for _, t := range truncations {
		cut := &truncation{log: t.Log, leaderEpoch: t.LeaderEpoch, offset: t.Offset, base: -1}
		if t.Anew {
			cut.base = t.Offset
		}
		if t.Prefix != nil {
			cut.err = cut.inherit(t.Prefix)
		}
		cuts = append(cuts, cut)
	}
	sorted := slices.Clone(cuts) // two calls wait for the logs in the same order
	slices.SortStableFunc(sorted, func(a, b *truncation) int { return a.log.id.compare(b.log.id) })
	for some := range slices.Chunk(sorted, max(minTogether, d.files.max)) { // their files are open at the same time
		d.truncate(some)
	}
	for i, cut := range cuts {
		truncations[i].Err = cut.err
	}
}

// minTogether is how many logs may be truncated together at least.
const minTogether = 64

// truncation is the truncation of one log, step by step. The log then ends at offset. With a base that is not negative no batch stays, and the log
// goes on in a new segment of that base.
type truncation struct {
	log         *Log
	leaderEpoch int32
	offset      int64 // as asked for, then where the log ends
	base        int64 // of the new segment, if there is one; before the plan it is made -1 has batches stay
	err         error
	done        bool // there is nothing to remove

	prefixEpochs    []Epoch
	prefixProducers *producers.State // nil without a Prefix

	start int64 // of the log, afterwards
	keep  *logSegment
	pos   int64         // where keep is cut
	drop  []*logSegment // deleted as a whole, oldest first
	fresh bool          // keep is a new, empty segment

	lowered    bool          // the recovery point was lowered
	before     point         // the recovery point before that
	bound      int64         // the retention bound before the truncation
	sync       []*logSegment // segments that stay, with bytes that no flush has covered
	startMoved bool
	filesMade  uint64 // names that the sync of the log's directory covers
}

// truncationPatience is how long a truncation that has begun waits for files that it may open: it cannot be taken back.
const truncationPatience = 10 * time.Second

// truncate does truncations of different logs. The order of writes: first the flushed offsets and the recovery points are lowered,
// so that recovery does not take a shorter log for a damaged one. Then whole segments are deleted, the newest first, so that the
// rest is always a prefix, and the segment that holds the offset is cut. Then that is made durable. Leader epochs and indexes are
// written by the next checkpoint: recovery relies on them below the recovery point only.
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
		if cut.err = cut.begin(); cut.err != nil {
			d.flushed.set(cut.log, cut.log.Flushed(), cut.log.tail.truncations.Load()) // it was lowered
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
	d.committer.signal() // nobody waits for the flush of what has gone
}

// eachCut calls do for the truncations that have not failed, several at once.
func (d *Directory) eachCut(cuts []*truncation, do func(*truncation)) {
	forEach(context.Background(), d.flushThreads, cuts, func(cut *truncation) {
		if cut.err == nil {
			do(cut)
		}
	})
}

// failed fences the log if err is not nil: how much of it is left is not known.
func (cut *truncation) failed(err error) {
	if err != nil {
		cut.err = cut.log.fence("truncate", err)
	}
}

// plan finds out what has to be removed, stops appends, and lowers the recovery point in memory.
func (cut *truncation) plan() error {
	l := cut.log
	segments, start := *l.segments.Load(), l.offsets.start.Load()
	asked, fully := cut.offset, cut.base >= 0
	cut.start, cut.drop, cut.fresh = min(start, asked), slices.Clone(segments), true
	if fully {
		cut.start = asked
	} else if asked >= l.offsets.end.Load() {
		cut.done = true
		return cut.epochs()
	} else if i := findSegment(segments, asked); segments[i].base <= asked {
		pos, end, err := segments[i].positionOf(asked)
		if err != nil {
			return err
		}
		if end >= start || asked < start {
			cut.offset, cut.start = end, min(start, end)
			cut.keep, cut.pos, cut.drop, cut.fresh = segments[i], pos, slices.Clone(segments[i+1:]), false
			if err := cut.keep.unshareSealed(); err != nil {
				return err
			}
			cut.keep.limitDurableIndex(pos)
		} else { // the start is in the same hole: no record is left
			cut.offset = start
		}
	}
	if !fully {
		cut.base = cut.offset
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := cut.refusedLocked(); err != nil {
		return err
	}
	l.tail.truncations.Add(1) // a flush that is under way does not count
	l.mu.truncating, l.mu.planned, cut.before, cut.bound = true, cut, l.mu.checkpoint.recovery, l.offsets.watermark.Load()
	l.offsets.watermark.Store(min(cut.bound, cut.offset))
	switch {
	case cut.fresh: // recovery may expect nothing until the new segment is there
		l.mu.checkpoint.recovery, cut.lowered = point{offset: min(start, cut.offset), base: segments[0].base}, true
	case l.mu.checkpoint.recovery.offset > cut.offset:
		l.mu.checkpoint.recovery, cut.lowered = point{offset: cut.offset, base: cut.keep.base, pos: cut.pos}, true
	}
	return nil
}

// refusedLocked returns why the log cannot be truncated, nil if it can.
func (cut *truncation) refusedLocked() error {
	if err := cut.log.Err(); err != nil {
		return err
	}
	return cut.log.fencedLocked(cut.leaderEpoch)
}

// giveUpLocked takes back a plan. The log is as it was.
func (cut *truncation) giveUpLocked() {
	l := cut.log
	l.mu.truncating, l.mu.planned, l.mu.checkpoint.recovery = false, nil, cut.before
	l.offsets.watermark.Store(max(l.offsets.watermark.Load(), cut.bound))
}

// abandon gives a plan up because it could not be written down.
func (cut *truncation) abandon(err error) {
	l := cut.log
	l.mu.Lock()
	if l.mu.planned == cut {
		cut.giveUpLocked()
	}
	l.mu.Unlock()
	l.dir.committer.enqueue(l) // it has left the log out meanwhile
	cut.err = fmt.Errorf("%w: %s: prepare the truncation: %w", ErrStorage, l.id, err)
}

// limitDurableIndex has the recovery points count no index entries of batches from a position on: the files keep such entries
// for a while.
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

// epochs removes the epochs that begin at the end of the log.
func (cut *truncation) epochs() error {
	l := cut.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := cut.refusedLocked(); err != nil {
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

// positionOf returns where the first batch begins whose base offset is not below offset, and the end offset of the batch before
// it, or of the segment before.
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
		return b.End(), offset, nil
	case base >= offset:
		return b.Pos, b.After, nil
	default:
		return 0, 0, fmt.Errorf("%w: cannot truncate to offset %d, which is inside the batch from %d to %d", ErrNotContiguous, offset, base, next-1)
	}
}

// lowerCheckpoints lowers, durably, the flushed offsets and the recovery points that recovery expects of the logs. The flushed
// offsets come first: a log may end below them as soon as its recovery point is lower. So are the high watermarks that are stored.
func (d *Directory) lowerCheckpoints(cuts []*truncation) error {
	lower, points, watermarks := make([]flushedUpTo, 0, len(cuts)), false, false
	for _, cut := range cuts {
		left := min(cut.log.offsets.flushed.Load(), cut.offset)
		if cut.fresh { // all records go, in several steps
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

// begin removes the records from the log in memory, unless the plan was given up.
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
	// Counted last: a reader compares the count before and after it has looked at the segments.
	defer l.tail.truncations.Add(1)
	l.tail.reopening.Store(cut.offset < min(cut.bound, l.MarkerEnd()))
	if cut.fresh {
		cut.keep = newSegment(l, cut.base)
		cut.keep.end, cut.keep.noFile = cut.offset, true
		l.mu.flush.filesMade++
		l.setSegments([]*logSegment{cut.keep})
		epochs := cut.prefixEpochs
		l.epochs.Store(&epochs)
		if len(epochs) > 0 { // the leader may know of remote records before this replica does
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

// changeFiles changes the log's files. Nothing of that is durable yet.
func (cut *truncation) changeFiles(ctx context.Context) error {
	slices.Reverse(cut.drop)
	if err := cut.log.dropSegments(cut.drop, deletedByTruncation); err != nil {
		return err
	}
	return retryTooManyFiles(ctx, cut.cutFile)
}

// cutFile makes or cuts the last segment's file. It may be called again after an error.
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
	s.dirty.Store(true) // the file stays open until it is synced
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

// syncCuts makes the changes of the files durable, and the rest of the logs, as far as no flush has covered it.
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

// finish sets the state of a log whose changes are durable.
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

// saveCuts saves the recovery points if a start has moved, or a log has a new segment: else they name one that has gone. And it
// lowers the clean points: nothing above the end of a log is clean. That is durable before appends go on; else, after a crash, new
// records would count as clean.
func (d *Directory) saveCuts(ctx context.Context, cuts []*truncation) {
	var moved, cleaned []*truncation
	for _, cut := range cuts {
		switch {
		case cut.err != nil:
			continue
		case cut.startMoved, cut.fresh:
			moved = append(moved, cut)
		}
		if cut.log.cleaning.point.Load() > cut.offset {
			cut.log.cleaning.point.Store(cut.offset)
			cleaned = append(cleaned, cut)
		}
	}
	if len(moved) > 0 {
		err := retryTooManyFiles(ctx, func() error { return d.checkpoints.save(true) })
		for _, cut := range moved {
			cut.log.offsets.durableStart.Store(cut.start)
			cut.failed(err)
		}
	}
	if len(cleaned) > 0 {
		err := retryTooManyFiles(ctx, d.cleaner.points.save)
		for _, cut := range cleaned {
			cut.failed(err)
		}
	}
}

// makeFile makes the file of an empty segment.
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

// restoreProducers brings the producer state back to that at the cut.
func (l *Log) restoreProducers(cut *truncation) error {
	l.mu.Lock()
	// Kafka's snapshots lack the offsets of markers, so any imported batch may have changed the state.
	unchanged := max(l.mu.producers.LastOffset(), l.importedEnd-1) < cut.offset && !cut.fresh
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
