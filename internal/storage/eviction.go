package storage

import (
	"fmt"
	"sync/atomic"
)

// An eviction deletes the local copies of uploaded records. Log.TieredEnd shows only that the records were
// uploaded, not that the object store still has them. Local retention, a full disk and corruption therefore
// only request an eviction. Tiered storage reads the records back from the store, and then calls Evict.

// eviction is a request to raise the local start.
type eviction struct {
	start  int64
	reason string
}

// evictions holds a log's latest eviction requests. They are not cleared: a request is complete once the local
// start has reached its offset.
type evictions struct {
	expired atomic.Pointer[eviction] // requested by local retention; each run of retention replaces it
	urgent  atomic.Pointer[eviction] // requested to free disk space, or to drop a corrupt range
	blocked atomic.Bool              // see SetEvictionBlocked
}

// OnEviction registers a function that is called when a log requests the eviction of records that it still has
// on disk. Call OnEviction before Run. f must not block.
func (d *Directory) OnEviction(f func()) { d.onEviction = f }

func (l *Log) requestEviction(slot *atomic.Pointer[eviction], e eviction) {
	slot.Store(&e)
	if e.start > l.LocalStart() && l.dir.onEviction != nil {
		l.dir.onEviction()
	}
}

func (l *Log) requestUrgentEviction(e eviction) {
	if old := l.evictions.urgent.Load(); old != nil && old.start > e.start {
		e = *old
	}
	l.requestEviction(&l.evictions.urgent, e)
}

// requestedEviction returns the request with the highest start offset, or the zero eviction.
func (l *Log) requestedEviction() (furthest eviction) {
	for _, e := range []*eviction{l.evictions.expired.Load(), l.evictions.urgent.Load()} {
		if e != nil && e.start > furthest.start {
			furthest = *e
		}
	}
	return furthest
}

// EvictionEnd returns the offset below which the deletion of local copies is requested, capped at TieredEnd.
// There is nothing to evict unless it exceeds the local start.
func (l *Log) EvictionEnd() int64 { return min(l.requestedEviction().start, l.TieredEnd()) }

// SetEvictionBlocked records whether the last attempt at the requested eviction has failed or deleted nothing.
// While the eviction is blocked and still pending, Reclaim skips this log and frees space in other logs.
func (l *Log) SetEvictionBlocked(blocked bool) { l.evictions.blocked.Store(blocked) }

func (l *Log) evictionBlocked() bool {
	return l.evictions.blocked.Load() && l.EvictionEnd() > l.LocalStart()
}

// Evict performs the requested eviction, but not past the offset given as verified, nor past the limit that
// evictable returns. The caller must have just read the records below verified back from the object store. A
// partial eviction ends at a segment boundary, because deleting part of a segment frees no space.
func (l *Log) Evict(verified int64) error {
	e := l.requestedEviction()
	l.maint.Lock()
	if bound := min(verified, l.evictable()); bound < e.start {
		e.start = l.SegmentStart(bound)
	}
	if err := l.Err(); err != nil || e.start <= l.LocalStart() {
		l.maint.Unlock()
		return err
	}
	raised := l.raise(e.start)
	l.maint.Unlock()
	if err := l.dir.checkpoints.save(true); err != nil { // after a failure, retention deletes the files later
		return fmt.Errorf("%w: %s: persist local start offset %d: %w", ErrStorage, l.id, e.start, err)
	}
	if err := l.endTrim(raised, e.reason); err != nil {
		return err
	}
	l.dir.logger.Info("deleted local copies of uploaded segments", "log", l.id.String(), "local_start", e.start, "reason", e.reason)
	return nil
}

// localRetentionStart is retentionStart for a log that is not tiered. For a tiered log, it requests an eviction
// up to that offset instead, and returns a reason only if segments below the local start remain to be deleted.
func (l *Log) localRetentionStart(now int64) (int64, string) {
	tiered := l.Options().Tiered
	start, reason := l.retentionStart(now)
	if !tiered && !l.Options().Tiered {
		return start, reason
	}
	l.requestEviction(&l.evictions.expired, eviction{start, reason})
	if segments := *l.segments.Load(); reason != "" && len(segments) > 1 && segments[1].base <= l.LocalStart() {
		return l.LocalStart(), deletedByStart
	}
	return 0, ""
}
