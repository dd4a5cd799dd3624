package storage

import (
	"fmt"
	"slices"
)

// Trim is a request to raise the local start of a log to an offset, which may lie inside a batch.
type Trim struct {
	Log    *Log
	Offset int64
	Err    error // set if the request was rejected, or if saving the start or deleting segments failed
}

// TrimBefore raises the local starts of logs, makes them durable, and then deletes the segments that lie
// entirely below them. All logs share one write of the recovery points. It never lowers a start, and it rejects
// an offset above the log end. Each trim gets its own result in Err.
func (d *Directory) TrimBefore(trims []Trim) {
	raised := make([]trimmed, len(trims))
	save := false
	for i := range trims {
		raised[i], trims[i].Err = trims[i].Log.beginTrim(trims[i].Offset)
		save = save || raised[i].unsaved
	}
	if !save {
		return
	}
	err := d.checkpoints.save(true)
	for i := range trims {
		t := &trims[i]
		switch {
		case t.Err != nil || !raised[i].unsaved:
		case err != nil:
			t.Err = fmt.Errorf("%w: %s: persist log start offset %d: %w", ErrStorage, t.Log.id, t.Offset, err)
		default:
			t.Err = t.Log.endTrim(raised[i], deletedByStart)
		}
	}
}

// TrimBefore is Directory.TrimBefore for one log.
func (l *Log) TrimBefore(offset int64) error {
	trim := []Trim{{Log: l, Offset: offset}}
	l.dir.TrimBefore(trim)
	return trim[0].Err
}

// DurableStart returns a lower bound of the local start that the log would have after a crash.
func (l *Log) DurableStart() int64 { return l.offsets.durableStart.Load() }

// trimmed is the state of a log just after Log.raise, which endTrim needs once the local start is durable.
type trimmed struct {
	start       int64
	logStart    int64  // the value of Log.Start, which may be below start in a tiered log
	truncations uint64 // the value of Log.tail.truncations
	unsaved     bool   // start is above the durable start
}

// beginTrim raises the local start in memory. It fails if the log is fenced or closed, or if offset is above
// the log end.
func (l *Log) beginTrim(offset int64) (trimmed, error) {
	l.maint.Lock()
	defer l.maint.Unlock()
	if err := l.Err(); err != nil {
		return trimmed{}, err
	}
	if end := l.offsets.end.Load(); offset > end {
		return trimmed{}, &OutOfRangeError{Offset: offset, Start: l.offsets.start.Load(), End: end}
	}
	return l.raise(offset), nil
}

// raise raises the local start in memory, and returns the state that endTrim needs. The caller holds maint.
func (l *Log) raise(offset int64) trimmed {
	l.raiseStart(offset)
	t := trimmed{start: l.offsets.start.Load(), logStart: l.Start(), truncations: l.tail.truncations.Load()}
	t.unsaved = t.start > l.offsets.durableStart.Load()
	return t
}

// endTrim completes a trim after the recovery points were saved: it raises durableStart to t.start, and drops
// the segments below durableStart. If the log was truncated in the meantime, it leaves durableStart alone,
// because the truncation may have saved a lower start.
func (l *Log) endTrim(t trimmed, reason string) error {
	l.maint.Lock()
	defer l.maint.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	if l.tail.truncations.Load() == t.truncations {
		l.offsets.durableStart.Store(max(l.offsets.durableStart.Load(), t.start))
	}
	return l.dropBelowStart(t.logStart, reason)
}

// raiseStart raises the local start in memory. It reports false if the start is already at or above offset.
func (l *Log) raiseStart(offset int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset <= l.offsets.start.Load() {
		return false
	}
	l.offsets.start.Store(offset)
	return true
}

// dropBelowStart drops the sealed segments that lie entirely below the durable start. It ignores the local
// start in memory, which another trim may have raised: deleting those segments before that start is saved would
// leave a log without its first segment after a crash. It also trims the leader epochs, but not beyond logStart
// or the current log start, because a tiered log keeps the epochs of its remote records.
func (l *Log) dropBelowStart(logStart int64, reason string) error {
	start := l.offsets.durableStart.Load()
	l.mu.Lock()
	epochs := trimEpochs(*l.epochs.Load(), min(start, logStart, l.Start()))
	l.epochs.Store(&epochs)
	segments := *l.segments.Load()
	n := 0
	for n < len(segments)-1 && segments[n+1].base <= start {
		n++
	}
	if n == 0 || l.mu.truncating {
		l.mu.Unlock()
		return nil
	}
	drop, first := segments[:n], segments[n].base
	var state []byte // the producer state at the new first segment, if it is not written yet
	for _, s := range l.mu.checkpoint.sealed {
		if s.at == first {
			state = s.snapshot
		}
	}
	missing := state == nil && l.mu.producers.Len() > 0 && !slices.Contains(l.mu.checkpoint.snapshots, first)
	l.mu.Unlock()
	if missing && logStart < first {
		l.rebuildSnapshot(first)
	}
	if state != nil {
		if err := l.writeSnapshot(first, state); err != nil {
			return fmt.Errorf("%w: %s: producer state at %d: %w", ErrStorage, l.id, first, err)
		}
	}
	if l.maint.renamed {
		if err := l.syncNames(); err != nil {
			return fmt.Errorf("%w: %s: producer state at %d: %w", ErrStorage, l.id, first, err)
		}
	}
	l.forgetBelow(first)
	err := l.dropSegments(drop, reason)
	l.dropSnapshots(func(at int64) bool { return at < first })
	if err != nil {
		return fmt.Errorf("%w: %s: delete segments below offset %d: %w", ErrStorage, l.id, start, err)
	}
	return nil
}

// rebuildSnapshot writes the producer state at the start of a segment, before the earlier segments are evicted. A new
// replica of a tiered log inherits that state, and an imported segment may lack it. A failure must not stop the eviction,
// which may be the remedy for corruption or a full disk.
func (l *Log) rebuildSnapshot(at int64) {
	state, err := l.producersAt(at)
	if err == nil {
		err = l.writeSnapshot(at, state.Encode())
	}
	if err != nil {
		l.dir.logger.Warn("cannot save the producer state of evicted segments; new replicas may not detect retries of their batches",
			"log", l.id.String(), "offset", at, "error", err)
	}
}

// forgetBelow removes the segments whose base offsets are below first from the log's in-memory state. If one of
// them holds the recovery point, it moves that point to first. It does not touch any file.
func (l *Log) forgetBelow(first int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	below := func(s *logSegment) bool { return s.base < first }
	l.setSegments(slices.DeleteFunc(l.segmentsCopy(), below))
	l.mu.checkpoint.sealed = slices.DeleteFunc(l.mu.checkpoint.sealed, func(s sealed) bool { return below(s.segment) })
	l.mu.flush.unsynced = slices.DeleteFunc(l.mu.flush.unsynced, below)
	if l.mu.checkpoint.recovery.base < first {
		l.mu.checkpoint.recovery = point{offset: first, base: first}
	}
}
