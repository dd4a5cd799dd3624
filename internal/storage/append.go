package storage

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// Append is one batch to be appended, and its result. If Err is set, the other result fields are meaningless.
type Append struct {
	// Batch must be well formed: built by the broker, or checked with record.Batch.CheckProduced. The log
	// writes the base offset, the leader epoch and, with LogAppendTime, the timestamp into it. The log keeps
	// no reference to it after Log.Append returns.
	Batch record.Batch
	// Rules select the checks for a batch that has a producer id.
	Rules producers.Rules

	BaseOffset    int64 // assigned to the batch; for a duplicate, the offset of the original
	LogStart      int64 // the log start offset at the time of the append
	LogAppendTime int64 // record.NoTimestamp unless the topic has LogAppendTime
	Duplicate     bool  // the batch was already in the log, so nothing was appended
	Err           error // why this batch was rejected or could not be written
}

// writeBuffers holds the batches that stageLocked has staged for the next write.
type writeBuffers struct {
	bufs    [][]byte
	metas   []appended
	changes []producers.Change // changes to the producer state
	bytes   int64
	records int64
}

func (w *writeBuffers) reset() {
	clear(w.bufs) // the batches belong to the callers
	w.bufs, w.metas, w.changes, w.bytes, w.records = w.bufs[:0], w.metas[:0], w.changes[:0], 0, 0
}

// Append appends batches as the leader of epoch, with one write per segment. Each batch gets its own result:
// Err if it was rejected, or Duplicate if the log already has it. The other batches were appended. If Append
// returns an error, nothing was appended, and every batch without its own result has that error as Err. Append
// does not wait for a flush; see Flushed and OnFlush.
func (l *Log) Append(epoch int32, batches []Append) error {
	defer l.dir.StartRound()
	return l.AppendQueued(epoch, batches)
}

// AppendQueued is like Append, but the caller must start the flush round with Directory.StartRound. Several
// appends can thus share one round.
func (l *Log) AppendQueued(epoch int32, batches []Append) error {
	if epoch > l.LatestEpoch() {
		if err := l.BeginEpoch(epoch); err != nil {
			return reject(batches, err)
		}
	}
	l.mu.Lock()
	// The clock is read under the lock, so that concurrent appends get their LogAppendTime in offset order.
	err := l.leaderAppendLocked(epoch, batches, l.dir.clock.NowMillis())
	flush := l.flushRequestLocked(cachingBytes)
	l.mu.Unlock()
	if flush == flushNow {
		l.dir.committer.add(l)
	} else {
		l.requestFlush(flush)
	}
	l.announce() // also if err is nil, because the log may have failed after some batches were written
	return err
}

// reject sets err as the result of every batch, and returns it.
func reject(batches []Append, err error) error {
	for i := range batches {
		batches[i].Duplicate, batches[i].Err = false, err
	}
	return err
}

// writableLocked returns why the log accepts no appends, or nil.
func (l *Log) writableLocked() error {
	if err := l.Err(); err != nil {
		return err
	}
	switch {
	case l.mu.stopped:
		return ErrClosed
	case l.mu.truncating:
		return ErrTruncating
	}
	return nil
}

func (l *Log) leaderAppendLocked(epoch int32, batches []Append, now int64) error {
	if err := l.writableLocked(); err != nil {
		return reject(batches, err)
	}
	if latest := max(l.LatestEpoch(), l.mu.leaderEpoch); epoch < latest {
		return reject(batches, fmt.Errorf("%w: %d is older than the log's latest epoch %d", ErrFencedEpoch, epoch, latest))
	}
	o := l.options.Load()
	hasData := slices.ContainsFunc(batches, func(a Append) bool { return isData(a.Batch) })
	if err := l.roomFor(o.Internal || !hasData, true); err != nil {
		return reject(batches, fmt.Errorf("%w: %s: %w", ErrStorage, l.id, err))
	}
	begin := l.offsets.end.Load()
	next := begin
	for i := range batches {
		a := &batches[i]
		a.LogStart, a.LogAppendTime = l.Start(), record.NoTimestamp
		if !l.decideLocked(a, o) {
			continue
		}
		a.BaseOffset = next
		a.Batch.SetBaseOffset(next)
		a.Batch.SetLeaderEpoch(epoch)
		if o.LogAppendTime {
			a.Batch.SetLogAppendTime(now)
			a.LogAppendTime = now
		}
		if err := l.stageLocked(a.Batch, a.Rules, o, now); err != nil {
			return l.failLocked(batches[:i+1], batches[i+1:], begin, err)
		}
		next = a.Batch.LastOffset() + 1
	}
	if err := l.writeLocked(o); err != nil {
		return l.failLocked(batches, nil, begin, err)
	}
	return nil
}

// failLocked sets the results of an append that failed midway. seen holds the batches that the append has
// processed, unseen the rest, and begin is the log end before the append. Batches that were written before a
// segment roll stay appended. Unwritten batches and their duplicates fail with err, unless they were already
// rejected. failLocked returns nil if any batch was appended, and otherwise err.
func (l *Log) failLocked(seen, unseen []Append, begin int64, err error) error {
	l.abandonLocked()
	end := l.offsets.end.Load()
	for i := range seen {
		if a := &seen[i]; a.Err == nil && a.BaseOffset >= end {
			a.Duplicate, a.Err = false, err
		}
	}
	_ = reject(unseen, err)
	if end > begin {
		return nil
	}
	return err
}

// abandonLocked discards the staged batches, and undoes their changes to the producer state.
func (l *Log) abandonLocked() {
	w := &l.mu.write
	for _, c := range slices.Backward(w.changes) {
		l.mu.producers.Undo(c)
	}
	w.reset()
}

// decideLocked reports whether a batch should be appended. If not, it sets the batch's Err or Duplicate.
func (l *Log) decideLocked(a *Append, o *LogOptions) bool {
	// Control batches and batches of internal topics are exempt from the size check: they have other size
	// limits, and the broker cannot work without them.
	if len(a.Batch) > int(o.SegmentBytes) && !o.Internal && !a.Batch.IsControl() {
		a.Err = fmt.Errorf("%w: %d bytes, segment.bytes=%d", ErrRecordTooLarge, len(a.Batch), o.SegmentBytes)
		return false
	}
	if !a.Batch.HasProducerID() {
		return true
	}
	earlier, duplicate, err := l.checkProducerLocked(a)
	if err != nil {
		a.Err = err
		return false
	}
	if duplicate {
		a.Duplicate, a.BaseOffset = true, earlier.BaseOffset
		invariant.Sometimes(l.EpochAt(earlier.BaseOffset) < l.LatestEpoch(), "a retry is recognized of a batch that an earlier leader has taken")
		if o.LogAppendTime {
			a.LogAppendTime = earlier.Timestamp
		}
		l.dir.metrics.duplicates.Inc()
		return false
	}
	return true
}

// stageLocked adds a batch, whose offsets are set, to the pending write. If the batch must start a new
// segment, stageLocked first writes the staged batches and rolls the log. It updates the producer state
// immediately, so that the next batch of the same append is checked against it. If the append then fails, the
// caller must undo that update with abandonLocked.
func (l *Log) stageLocked(b record.Batch, rules producers.Rules, o *LogOptions, now int64) error {
	w := &l.mu.write
	if l.mustRollLocked(b, o, now) {
		if err := l.writeLocked(o); err != nil {
			return err
		}
		if err := l.rollLocked(l.offsets.end.Load(), now); err != nil {
			return err
		}
	}
	s := l.active()
	if s.size+w.bytes == 0 {
		// This is the segment's first batch. Record the start time and the first timestamp now, because
		// begunLocked would look for the batch in the file, where it is not yet written.
		l.mu.active.begun, l.mu.active.firstTime = now, timeOf(b)
		s.headerTimes.Store(timesLookedAt | timesIndexed)
	}
	if b.Count() > 0 && !b.Dated() {
		s.headerTimes.Or(timesMissing)
	}
	if misdated(b) { // for example, from a leader whose older release did not correct header timestamps
		s.headerTimes.Or(timesLookedAt | timesDoubted)
		s.headerTimes.And(^(timesIndexed | timesUnread))
	}
	if b.HasProducerID() {
		change, err := l.mu.producers.Stage(b, rules, now)
		if err != nil {
			return err
		}
		w.changes = append(w.changes, change)
	}
	w.bufs = append(w.bufs, b)
	w.metas = append(w.metas, appended{base: b.BaseOffset(), last: b.LastOffset(), epoch: b.LeaderEpoch(), size: len(b), maxTimestamp: greatestOf(b)})
	w.bytes += int64(len(b))
	w.records += int64(b.Count())
	return nil
}

// mustRollLocked reports whether b must start a new segment.
func (l *Log) mustRollLocked(b record.Batch, o *LogOptions, now int64) bool {
	s := l.active()
	size := s.size + l.mu.write.bytes
	if size == 0 {
		return false
	}
	return size+int64(len(b)) > l.dir.segmentBytes(o) || b.LastOffset()-s.base > math.MaxInt32 || s.index.full(o.SegmentIndexBytes) ||
		l.tooOldLocked(s, b, o, now)
}

// tooOldLocked reports whether the active segment has reached segment.ms, less its jitter, by either of two
// measures. The first is the wall-clock time since the segment started, so that the segment is eventually
// sealed and retention can delete it. The second is how far b's timestamp is past the first batch's, so that
// backfilled old records do not share a segment, and thus an expiry time, with much newer records.
func (l *Log) tooOldLocked(s *logSegment, b record.Batch, o *LogOptions, now int64) bool {
	most := o.SegmentMillis - int64(l.mu.active.jitter*float64(min(o.SegmentJitter, o.SegmentMillis)))
	return now-l.begunLocked(s, now) >= most || l.mu.active.firstTime > 0 && timeOf(b)-l.mu.active.firstTime > most
}

// begunLocked returns when the active segment started. After a restart or a truncation, that time is unknown,
// so begunLocked uses the timestamp of the first batch, or the file's modification time if the batch has
// none. It uses now if that value is in the future, or if the batch cannot be read.
func (l *Log) begunLocked(s *logSegment, now int64) int64 {
	if l.mu.active.begun > 0 {
		return l.mu.active.begun
	}
	l.mu.active.begun, l.mu.active.firstTime = now, 0
	if h, err := s.acquire(); err == nil {
		if b, err := firstBatch(h, s); err == nil {
			l.mu.active.firstTime = timeOf(b.Header)
			if l.mu.active.firstTime > 0 {
				l.mu.active.begun = min(now, l.mu.active.firstTime)
			} else {
				l.mu.active.begun = min(now, s.written())
			}
		}
		h.release()
	}
	return l.mu.active.begun
}

// writeLocked writes the staged batches and adds them to the log. If the write fails, the file is truncated to
// its old length. An error fences the log, unless the cause is a lack of space or file descriptors. A failed
// truncation fences the log whatever its cause.
func (l *Log) writeLocked(o *LogOptions) error {
	if len(l.mu.write.bufs) == 0 {
		return nil
	}
	s := l.active()
	h, err := l.openActiveLocked(s)
	if err != nil {
		return err
	}
	defer h.release()
	if err := l.writeFileLocked(s, h, o); err != nil {
		return err
	}
	l.acceptLocked(s, o)
	return nil
}

// openActiveLocked returns the file of the active segment, and creates the file if it does not exist yet. The
// caller releases the handle.
func (l *Log) openActiveLocked(s *logSegment) (*handle, error) {
	if s.noFile {
		f, err := l.dir.fs.Create(s.path(logSuffix))
		if err != nil {
			return nil, l.createFailedLocked(err)
		}
		s.noFile = false
		l.mu.flush.filesMade++
		l.mu.active.begun = l.dir.clock.NowMillis()
		return s.install(newHandle(f, 2))
	}
	if !s.index.known {
		s.loadIndex()
	}
	h, err := s.acquire()
	if tooManyFiles(err) {
		return nil, l.temporaryFailure("open segment", err)
	}
	if err != nil {
		return nil, l.fenceLocked("open segment", err)
	}
	return h, nil
}

// createFailedLocked returns the error for a segment file that could not be created. It fences the log unless
// the cause is temporary.
func (l *Log) createFailedLocked(err error) error {
	if vfs.OutOfSpace(err) || tooManyFiles(err) {
		return l.temporaryFailure("roll segment", err)
	}
	return l.fenceLocked("roll segment", err)
}

// temporaryFailure wraps an error that does not fence the log, because a retry may succeed. If the disk is
// full, it also notifies the reserve.
func (l *Log) temporaryFailure(op string, err error) error {
	if vfs.OutOfSpace(err) {
		l.dir.reserve.ReportFull()
	}
	return fmt.Errorf("%w: %s: %s: %w", ErrStorage, l.id, op, err)
}

// writeFileLocked writes the staged batches with one call.
func (l *Log) writeFileLocked(s *logSegment, h *handle, o *LogOptions) error {
	w := &l.mu.write
	pos := s.size
	s.preallocate(h, pos+w.bytes, o)
	var err error
	if len(w.bufs) == 1 {
		_, err = h.WriteAt(w.bufs[0], pos)
	} else {
		_, err = h.WritevAt(w.bufs, pos)
	}
	if err == nil {
		return nil
	}
	if cut := h.Truncate(pos); cut != nil {
		return l.fenceLocked("write", errors.Join(err, fmt.Errorf("truncate after a failed write: %w", cut)))
	}
	s.cuts++
	l.mu.flush.writeBack = true
	l.needsSyncLocked(s) // otherwise a crash could restore the truncated bytes, in a segment that is sealed by then
	if vfs.OutOfSpace(err) {
		return l.temporaryFailure("write", err)
	}
	return l.fenceLocked("write", err)
}

// acceptLocked adds the written batches to the log. They become readable before the end offset includes them.
func (l *Log) acceptLocked(s *logSegment, o *LogOptions) {
	w := &l.mu.write
	l.needsSyncLocked(s)
	l.confirmProducersLocked(s)
	s.addBatches(w.metas, int64(o.IndexIntervalBytes), l.cacheLocked(s))
	for i := range w.metas {
		if m := &w.metas[i]; m.epoch > l.LatestEpoch() {
			l.beginEpochLocked(m.epoch, max(m.base, l.offsets.start.Load()))
		}
	}
	l.size.Add(w.bytes)
	l.offsets.end.Store(w.metas[len(w.metas)-1].last + 1)
	l.mu.flush.unflushed += w.bytes
	l.mu.flush.bytes += w.bytes
	l.mu.checkpoint.grown += w.bytes
	l.mu.flush.records += w.records
	l.dir.metrics.appended(len(w.metas), w.bytes)
	w.reset()
	l.limitProducersLocked()
	if len(s.index.offsets) >= indexBatch {
		if err := s.writeIndex(false); err != nil {
			l.dir.logger.Warn("cannot write index entries; keeping them in memory", "segment", s.path(indexSuffix), "error", err)
		}
	}
}

// needsSyncLocked marks s, the active segment, as dirty and adds it to the log's unsynced segments.
func (l *Log) needsSyncLocked(s *logSegment) {
	s.dirty.Store(true)
	if n := len(l.mu.flush.unsynced); n == 0 || l.mu.flush.unsynced[n-1] != s {
		l.mu.flush.unsynced = append(l.mu.flush.unsynced, s)
	}
}

// rollLocked seals the active segment and starts a new one at base. The new file's directory entry is synced
// before the flushed offset enters the segment. The checkpointer writes the indexes and the producer state of
// the sealed segment before the recovery point passes its end.
func (l *Log) rollLocked(base, now int64) error {
	old := l.active()
	if !old.index.known {
		old.loadIndex()
	}
	s := newSegment(l, base)
	f, err := l.dir.fs.Create(s.path(logSuffix))
	if err != nil {
		return l.createFailedLocked(err)
	}
	h, err := s.install(newHandle(f, 2))
	if err != nil {
		return err
	}
	h.release()
	old.mu.Lock()
	old.index.addTime()
	old.tail = tail{}
	old.mu.Unlock()
	l.mu.checkpoint.sealed = append(l.mu.checkpoint.sealed, sealed{segment: old, at: base, snapshot: l.mu.producers.Encode()})
	l.mu.flush.filesMade++
	l.mu.active.begun, l.mu.active.jitter = now, rand.Float64()
	l.setSegments(append(l.segmentsCopy(), s))
	l.dir.metrics.rolls.Inc()
	if l.mu.flush.inWAL { // sync the sealed segment soon, because compaction waits for that sync
		l.mu.flush.writeBack = true
		l.dir.committer.enqueue(l)
	}
	return nil
}

// retryTooManyFiles repeats a step while it fails because too many files are open, until ctx ends. It is for the
// steps of an operation that is too far along to be rolled back.
func retryTooManyFiles(ctx context.Context, step func() error) error {
	for {
		err := step()
		if !tooManyFiles(err) || ctx.Err() != nil {
			return err
		}
		time.Sleep(flushAgain)
	}
}

// tooManyFiles reports whether err means that the process or the system has run out of file descriptors. That
// is temporary, and not a disk failure.
func tooManyFiles(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}
