package storage

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"
)

// clockTolerance is how far the wall clock may drift from the monotonic clock between two checks, and how far
// in the future a timestamp may be. Beyond that, neither is trusted.
const clockTolerance = time.Hour

// clockWatch reports to retention and the cleaner whether the wall clock can be trusted. After a jump, the
// clock is distrusted for one retention interval, which gives an operator time to correct it.
type clockWatch struct {
	dir *Directory

	mu    sync.Mutex
	wall  int64     // wall-clock time of the last check
	last  time.Time // monotonic time of the last check
	until time.Time // the clock is distrusted until then
}

func newClockWatch(d *Directory) clockWatch {
	return clockWatch{dir: d, wall: d.clock.NowMillis(), last: time.Now()}
}

// reliable checks the clock and reports whether it can be trusted.
func (w *clockWatch) reliable() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	now, at := w.dir.clock.NowMillis(), time.Now()
	jump := time.Duration(now-w.wall)*time.Millisecond - at.Sub(w.last)
	w.wall, w.last = now, at
	if jump.Abs() > clockTolerance {
		w.until = at.Add(w.dir.retentionEvery)
		w.dir.logger.Warn("wall clock jumped; pausing retention and compaction", "jump", jump, "pause", w.dir.retentionEvery)
	}
	return !at.Before(w.until)
}

// runRetention runs retention at its interval and on request, unless the wall clock is distrusted. It also
// serves the requests of Reclaim and LimitCopies to free space. It returns when ctx ends.
func (d *Directory) runRetention(ctx context.Context) {
	timer := time.NewTimer(d.retentionEvery)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-d.retainNow:
		case free := <-d.reclaims:
			d.reclaim(free)
			continue
		case <-d.copiesCramped:
			d.makeRoomForCopies()
			continue
		}
		if d.clockWatch.reliable() {
			d.retain(ctx, d.clock.NowMillis())
		}
		timer.Reset(d.retentionEvery)
	}
}

// retain expires idle producers, and applies the retention time and size to each log: it rolls an old active
// segment, and deletes the sealed segments that exceed a limit. For a tiered log, it requests their eviction
// instead; see localRetentionStart.
func (d *Directory) retain(ctx context.Context, now int64) {
	d.deleteBelow(ctx, func(l *Log) (int64, string) {
		l.mu.Lock()
		l.mu.producers.Expire(now - d.expiration.Load())
		l.countProducersLocked()
		l.mu.Unlock()
		return l.localRetentionStart(now)
	})
}

// deleteBelow raises the local starts to the offsets that choose returns, and deletes the segments below them.
// It skips a log if choose returns no reason, or if the log is failed or closed. The new offsets become durable
// with one write before the first file is deleted.
func (d *Directory) deleteBelow(ctx context.Context, choose func(*Log) (start int64, reason string)) {
	type cut struct {
		trimmed
		log    *Log
		reason string
	}
	var cuts []cut
	for _, l := range d.Logs() {
		if ctx.Err() != nil {
			return
		}
		start, reason := choose(l)
		if reason == "" {
			continue
		}
		l.maint.Lock()
		// Check the high watermark again, because a truncation may have lowered it since the start was chosen.
		// An unchanged start needs no check: an earlier run may have raised it and then failed to save it.
		if l.Err() == nil && (start <= l.offsets.watermark.Load() || start == l.LocalStart()) {
			cuts = append(cuts, cut{trimmed: l.raise(start), log: l, reason: reason})
		}
		l.maint.Unlock()
	}
	if len(cuts) == 0 {
		return
	}
	if err := d.checkpoints.save(true); err != nil {
		d.logger.Warn("cannot write new log start offsets; retention keeps the segment files for now", "error", err)
		return
	}
	for _, c := range cuts {
		switch err := c.log.endTrim(c.trimmed, c.reason); {
		case errors.Is(err, ErrClosed): // the log was closed or deleted meanwhile
		case err != nil:
			d.logger.Warn("cannot delete all expired segments", "log", c.log.id.String(), "error", err)
		case c.log.Start() < c.start: // only local copies of tiered records were deleted
		default:
			d.logger.Info("retention deleted records", "log", c.log.id.String(), "start", c.log.LocalStart(), "reason", c.reason)
		}
	}
}

// retentionStart returns the local start that retention allows, and the reason, which is empty if nothing may be
// deleted. It only advances the start to a segment boundary at or below the high watermark. Segments that are
// already below the start also yield a reason, because an earlier run may have raised the start and failed to
// remove them. It may roll the active segment first; see rollIfOld.
func (l *Log) retentionStart(now int64) (int64, string) {
	o := l.Options()
	o.RetentionMillis, o.RetentionBytes = retained(o.RetentionMillis), retained(o.RetentionBytes)
	if l.Err() != nil {
		return 0, ""
	}
	if now < o.RetainUntil && !o.Tiered {
		o.RetentionMillis, o.RetentionBytes = -1, -1
	}
	if o.Tiered || o.RetentionMillis >= 0 || o.RetentionBytes >= 0 || l.LocalStart() > l.active().base {
		l.rollIfOld(&o, now)
	}
	segments := *l.segments.Load()
	bound := l.offsets.watermark.Load()
	if o.Tiered {
		bound = min(bound, max(l.evictable(), l.LocalStart()))
	}
	over := l.Size() - o.RetentionBytes
	start, reason := l.LocalStart(), ""
	for i, s := range segments[:len(segments)-1] {
		size, _ := s.extent()
		next := segments[i+1].base
		switch {
		case next > bound:
			return start, reason
		case s.expired(&o, now):
			reason = deletedByTime
		case o.RetentionBytes >= 0 && over >= size:
			reason = deletedBySize
		case next <= l.LocalStart():
			reason = deletedByStart
		default:
			return start, reason
		}
		over -= size
		start = max(start, next)
	}
	return start, reason
}

// retained converts LogOptions.RetentionMillis or RetentionBytes to the amount to keep. It maps RetainNothing to
// 0, and returns any other value unchanged. A negative result means no limit.
func retained(setting int64) int64 {
	if setting == RetainNothing {
		return 0
	}
	return setting
}

// expired reports whether the segment is older than the log's retention time. A future timestamp does not keep a
// tiered segment on disk, because its records remain in the object store.
func (s *logSegment) expired(o *LogOptions, now int64) bool {
	if o.RetentionMillis < 0 {
		return false
	}
	newest := s.newest(now, now-o.RetentionMillis)
	if o.Tiered && newest > now {
		newest = s.written()
	}
	return now-newest > o.RetentionMillis
}

// newest returns the time of the segment's newest record: its greatest timestamp, or the time of the last write
// if that timestamp is missing, unreadable or implausibly far in the future (see LogOptions.TrustFuture).
//
// old is the cutoff time with which the caller compares the result. If the file was written at or after the
// cutoff, but the batch headers have no plausible timestamp that late, the headers may be wrong. newest then
// uses the records' own timestamps, or the last write if a batch has none.
func (s *logSegment) newest(now, old int64) int64 {
	limit := now + clockTolerance.Milliseconds()
	if s.log.Options().TrustFuture {
		limit = math.MaxInt64
	}
	greatest, err := s.greatestTimestamp()
	trusted := err == nil && greatest.Timestamp >= 0 && greatest.Timestamp <= limit
	if trusted && greatest.Timestamp >= old {
		return greatest.Timestamp
	}
	written := s.written()
	if written >= old {
		if err = s.indexTimes(); err == nil {
			greatest, err = s.greatestTimestamp()
		}
		trusted = err == nil && greatest.Timestamp >= 0 && greatest.Timestamp <= limit && s.headerTimes.Load()&timesMissing == 0
	}
	if trusted {
		return greatest.Timestamp
	}
	return written
}

// rollIfOld rolls the active segment if it is older than segment.ms, if all its records are older than
// o.RetentionMillis, or if o.RetentionBytes is 0. Retention can then delete the segment's records, including
// trimmed ones, even if nothing more is appended. An empty segment is never rolled.
func (l *Log) rollIfOld(o *LogOptions, now int64) (rolled bool) {
	s := l.active()
	size, _ := s.extent()
	if size == 0 {
		return false
	}
	// A copy has no retention, so only its log start shows that the source has started to delete these records.
	expired := o.RetentionBytes == 0 || s.expired(o, now) || o.Copied && l.LocalStart() > s.base
	return l.seal(s, now, func() bool { return expired || now-l.begunLocked(s, now) >= o.SegmentMillis })
}

// seal rolls s if it is still the active segment of a writable log, is not empty, and due returns true. due is
// called with Log.mu held. seal requests a flush of the new segment although it is empty: once its directory
// entry is durable, the recovery point can move there, and the cleaner can work on the earlier segments.
func (l *Log) seal(s *logSegment, now int64, due func() bool) (sealed bool) {
	l.maint.Lock() // excludes a truncation, whose plan depends on the segment list
	l.mu.Lock()
	if size, _ := s.extent(); size > 0 && l.writableLocked() == nil && s == l.active() && due() {
		if err := l.rollLocked(l.offsets.end.Load(), now); err != nil {
			l.dir.logger.Warn("cannot roll segment; retrying later", "log", l.id.String(), "error", err)
		} else {
			l.needsSyncLocked(l.active())
			sealed = true
		}
	}
	l.mu.Unlock()
	l.maint.Unlock()
	l.announce()
	if sealed {
		l.dir.committer.enqueue(l)
		l.dir.checkpoints.enqueue(l)
	}
	return sealed
}

// RetentionPaused reports whether a finished restore has paused the retention of a log that is not tiered. The pause of a
// mirror or of an unfinished restore has no end, and does not count.
func (d *Directory) RetentionPaused() bool {
	now := d.clock.NowMillis()
	return slices.ContainsFunc(d.Logs(), func(l *Log) bool {
		o := l.Options()
		return !o.Tiered && now < o.RetainUntil && o.RetainUntil < math.MaxInt64
	})
}
