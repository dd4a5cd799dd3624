package storage

import (
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// A producer id costs a client nothing, but costs the log about 300 bytes until it expires. A log therefore
// evicts producers when it has more than MaxProducers. When the logs of a node together exceed
// maxAllProducers, each log that gains producers is gradually reduced to about an equal share of that limit.
// Producers with an open transaction are not evicted. A live producer that is evicted continues as an unknown
// one, so a retry of its last batches may be appended again.
const (
	MaxProducers    = 100_000
	maxAllProducers = 1_000_000
)

// Producers returns the state of each producer that the log tracks, ordered by producer id.
func (l *Log) Producers() []producers.Producer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ownProducersLocked().All()
}

// SetNewProducers records that all producer ids at or above from were allocated after the topic was created.
func (l *Log) SetNewProducers(from int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.producers.NewFrom(from)
}

// limitProducersLocked applies the producer limits if the log has gained producers since they were last
// counted. It is called after a write, when the append can no longer be undone.
func (l *Log) limitProducersLocked() {
	if l.mu.producers.Len() <= l.mu.counted {
		return
	}
	l.mu.producers.Limit(MaxProducers)
	l.countProducersLocked()
	if tracked, logs := l.dir.nodeProducers(); tracked > l.dir.maxProducers {
		// Lower the limit by at most an eighth of the log's producers per append, so that the log does not
		// evict many live producers together.
		l.mu.producers.Limit(max(int(l.dir.maxProducers)/max(1, logs), l.mu.producers.Len()*7/8))
		l.countProducersLocked()
	}
}

// nodeProducers counts the producers and the logs in all directories of the node.
func (d *Directory) nodeProducers() (tracked int64, logs int) {
	tracked, logs = d.producers.Load(), d.count()
	for _, other := range d.set.All() {
		if other != d {
			tracked, logs = tracked+other.producers.Load(), logs+other.count()
		}
	}
	return tracked, logs
}

// countProducersLocked updates this log's part of Directory.producers. A closed log counts as 0.
func (l *Log) countProducersLocked() {
	n := l.mu.producers.Len()
	if l.health.closed.Load() {
		n = 0
	}
	l.dir.producers.Add(int64(n - l.mu.counted))
	l.mu.counted = n
}

// producersAt rebuilds the producer state at an offset by replaying batches. It starts from the newest usable
// snapshot at or below the offset, or with an empty state at checkpoint.noProducers or at the first segment.
func (l *Log) producersAt(offset int64) (*producers.State, error) {
	state, err := l.replayProducers(offset, (*logSegment).replayRange)
	if l.mayBeBelowStart(err) {
		return l.replayProducers(offset, (*logSegment).replayTrimmed)
	}
	return state, err
}

func (l *Log) replayProducers(offset int64, replay rangeReplay) (*producers.State, error) {
	segments := *l.segments.Load()
	state, from := producers.New(), segments[0].base
	if l.mu.checkpoint.noProducers <= offset {
		from = max(from, l.mu.checkpoint.noProducers)
	}
	candidates := slices.Clone(l.mu.checkpoint.snapshots)
	slices.Sort(candidates)
	for _, at := range slices.Backward(candidates) {
		if at > offset || at < from {
			continue
		}
		found, err := l.readSnapshot(at)
		if err == nil && at < l.cleaning.point.Load() && found.HasOpen() {
			continue // compaction may have purged the markers that end its transactions
		}
		if err == nil {
			state, from = found, at
			break
		}
		// Running out of file descriptors is temporary. Do not fall back to a scan then, because compaction may
		// have removed batches whose state only the snapshot has.
		if tooManyFiles(err) {
			return state, err
		}
		l.checkpointing.brokenSnapshot.Store(true)
		l.dir.logger.Warn("producer snapshot is unusable; scanning more of the log instead", "log", l.id.String(), "offset", at, "error", err)
	}
	state.Touch(l.dir.clock.NowMillis())
	state.SetWatermark(min(offset, max(l.RetentionBound(), l.dir.watermarks.stored(l.id.String()))))
	for _, s := range segments {
		if err := replay(s, state, from, offset, nil); err != nil {
			return state, err
		}
	}
	return state, nil
}

// snapshotEvery is the minimum number of bytes appended between two snapshots that saveSnapshot writes. It
// limits how much data recovery replays to bring the producer state up to date. saveAborted uses the same
// interval.
const snapshotEvery = 32 << 20

// readSnapshot reads the producer state at an offset.
func (l *Log) readSnapshot(at int64) (*producers.State, error) {
	p, err := vfs.ReadFile(l.dir.fs, l.file(offsetName(at, snapshotSuffix)))
	if err != nil {
		return nil, err
	}
	state, err := producers.Decode(p)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return state, nil
}

// saveSnapshot writes the producer state at the log end, if that state is not empty and at least snapshotEvery
// bytes were appended since the previous attempt, or since the log was opened.
func (l *Log) saveSnapshot() error {
	l.mu.Lock()
	var state []byte
	at := l.offsets.end.Load()
	if l.mu.producers.Len() > 0 && l.mu.checkpoint.grown-l.mu.checkpoint.snapshotMark >= snapshotEvery {
		state = l.mu.producers.Encode()
		l.mu.checkpoint.snapshotMark = l.mu.checkpoint.grown
	}
	l.mu.Unlock()
	if state == nil {
		return nil
	}
	return l.writeSnapshot(at, state)
}

// writeSnapshot writes and syncs the producer state at an offset. The snapshot is not durable until syncNames
// has synced its directory entry.
func (l *Log) writeSnapshot(at int64, state []byte) error {
	if err := l.dir.replaceFile(l.file(offsetName(at, snapshotSuffix)), state); err != nil {
		return err
	}
	l.maint.renamed, l.maint.snapshots = true, append(l.maint.snapshots, at)
	return nil
}

// knownProducersLocked returns the offset from which recovery can rebuild the producer state at offset, and
// reports whether a snapshot has the state there. If the log has no producers now, that is offset itself.
// Otherwise it is the newest durable snapshot between checkpoint.noProducers and offset, or else
// checkpoint.noProducers.
func (l *Log) knownProducersLocked(offset int64) (at int64, snapshot bool) {
	if l.mu.producers.Len() == 0 {
		return offset, false
	}
	at = l.mu.checkpoint.noProducers
	for _, s := range l.mu.checkpoint.snapshots {
		if s <= offset && s >= at {
			at, snapshot = s, true
		}
	}
	return at, snapshot
}

// staleSnapshotsLocked removes the obsolete snapshots from the list and returns them. It keeps the snapshots at
// segment starts, which truncations need, the newest snapshot at or below the recovery point, and all later
// ones.
func (l *Log) staleSnapshotsLocked() []int64 {
	newest := int64(-1)
	for _, at := range l.mu.checkpoint.snapshots {
		if at <= l.mu.checkpoint.recovery.offset {
			newest = max(newest, at)
		}
	}
	segments := *l.segments.Load()
	var kept, stale []int64
	for _, at := range l.mu.checkpoint.snapshots {
		_, atBase := slices.BinarySearchFunc(segments, at, func(s *logSegment, at int64) int { return int(max(-1, min(1, s.base-at))) })
		if atBase || at >= newest {
			kept = append(kept, at)
		} else {
			stale = append(stale, at)
		}
	}
	l.mu.checkpoint.snapshots = kept
	return stale
}

// dropSnapshots removes the producer snapshots for which drop returns true, and reports whether there were
// any. The caller holds maint.
func (l *Log) dropSnapshots(drop func(at int64) bool) bool {
	var gone []int64
	take := func(at int64) bool {
		if drop(at) {
			gone = append(gone, at)
			return true
		}
		return false
	}
	l.maint.snapshots = slices.DeleteFunc(l.maint.snapshots, take)
	l.mu.Lock()
	l.mu.checkpoint.snapshots = slices.DeleteFunc(l.mu.checkpoint.snapshots, take)
	l.mu.Unlock()
	for _, at := range gone {
		_ = l.dir.fs.Remove(l.file(offsetName(at, snapshotSuffix)))
	}
	return len(gone) > 0
}
