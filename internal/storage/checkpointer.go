package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// checkpointer maintains the recovery points, in passes that are at least CheckpointInterval apart. A pass
// visits the logs that have changed. It writes and syncs what recovery needs besides the data, such as the
// leader epochs, and the indexes and producer state of sealed segments. It then raises each recovery point to
// the end of the data that is synced in the segments. Appends are acknowledged without waiting for a pass.
//
// Each pass syncs the recovery-point file and its directory entry, so that the stored recovery points keep up
// with the synced data. That matters because an unreadable batch below the recovery point is known to be
// corrupt, whereas one above it may be a torn write.
type checkpointer struct {
	dir      *Directory
	interval time.Duration
	wake     chan struct{} // capacity 1: enqueue has added a log to changed

	volumeSync volumeSync // lets checkpointer.saveEpochs sync the epoch files of many logs together

	writing ioMutex // held while the recovery-point file is written
	starts  trimmedStarts

	mu        sync.Mutex
	changed   []*Log
	requested uint64 // the number of save calls so far
	saved     uint64 // the value of requested when the last successful write started
}

// enqueue schedules a log for the next pass.
func (c *checkpointer) enqueue(l *Log) {
	if l.checkpointing.queued.Swap(true) {
		return
	}
	c.mu.Lock()
	c.changed = append(c.changed, l)
	c.mu.Unlock()
	c.signal()
}

func (c *checkpointer) enqueueAll(logs []*Log) {
	for _, l := range logs {
		c.enqueue(l)
	}
}

func (c *checkpointer) signal() {
	chans.Signal(c.wake)
}

// run waits until a log changes, pauses, and then runs a pass, until ctx ends. The pause grows with the number
// of logs, because each pass rewrites the whole recovery-point file.
func (c *checkpointer) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		pause := max(c.interval, time.Duration(c.dir.count())*100*time.Microsecond)
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		c.pass(ctx)
	}
}

// pass checkpoints the logs that have changed, and then writes the recovery-point file.
func (c *checkpointer) pass(ctx context.Context) {
	c.mu.Lock()
	logs := c.changed
	c.changed = nil
	c.mu.Unlock()
	for _, l := range logs {
		l.checkpointing.queued.Store(false)
	}
	c.saveEpochs(ctx, logs)
	c.checkpointLogs(ctx, logs)
	// The recovery points do not include records that are durable only in the WAL. Only the flushed offsets let
	// recovery detect the loss of those records, so sync them too.
	if c.dir.wal.Used() > 0 {
		if err := c.dir.flushed.sync(); err != nil {
			c.dir.logger.Warn("cannot sync the flushed offsets", "error", err)
		}
	}
	if err := c.save(true); err != nil {
		c.dir.logger.Warn("cannot write recovery points; the next recovery may take longer", "error", err)
		c.enqueueAll(logs)
	}
}

// checkpointLogs checkpoints logs concurrently, and enqueues the failed ones again.
func (c *checkpointer) checkpointLogs(ctx context.Context, logs []*Log) {
	forEach(ctx, c.dir.flushThreads, logs, func(l *Log) {
		if err := l.checkpoint(); err != nil {
			c.dir.logger.Warn("cannot checkpoint log; its recovery point does not advance", "log", l.id.String(), "error", err)
			c.enqueue(l)
		}
	})
}

// save writes the recovery-point file. When it returns nil, the file reflects the changes to recovery points
// and start offsets that were made before the call. If durable is set, the file also survives a crash.
// Concurrent calls may share a write.
func (c *checkpointer) save(durable bool) error {
	// Take the list of deleted logs before requesting the write. A log that is deleted after this point may
	// still appear in the written file, so its deletion must not be forgotten below.
	gone := c.dir.deletedLogs()
	c.mu.Lock()
	c.requested++
	mine := c.requested
	c.mu.Unlock()

	c.writing.Lock()
	defer c.writing.Unlock()
	c.mu.Lock()
	done, upTo := c.saved >= mine, c.requested
	c.mu.Unlock()
	if done && !durable {
		return nil
	}
	if !done {
		if err := c.write(); err != nil {
			return err
		}
		c.mu.Lock()
		c.saved = upTo
		c.mu.Unlock()
	}
	if !durable {
		return nil
	}
	if err := c.dir.fs.SyncDir(c.dir.path); err != nil {
		return err
	}
	c.dir.forgetDeleted(gone)
	return nil
}

// write replaces the recovery-point file. It does not sync the directory.
func (c *checkpointer) write() error {
	began := time.Now()
	d := c.dir
	logs := d.Logs()
	all := checkpoint{boot: d.bootID, entries: make(map[string]checkpointEntry, len(logs))}
	order := make([]string, 0, len(logs))
	for _, l := range logs {
		if l.provisional.Load() && l.recovered.unopened == nil { // repair-log needs the entry of a corrupt log
			continue
		}
		name := l.id.String()
		all.entries[name] = l.checkpointEntry()
		order = append(order, name)
	}
	for name, e := range d.lost() {
		if _, ok := all.entries[name]; !ok {
			all.entries[name] = e
			order = append(order, name)
		}
	}
	slices.Sort(order)
	err := d.replaceFile(filepath.Join(d.path, checkpointName), all.encode(order))
	if err == nil {
		err = c.starts.save(d, logs)
	}
	d.metrics.checkpoint.Observe(time.Since(began).Seconds())
	return err
}

// checkpointEntry returns the log's entry for the recovery-point file.
func (l *Log) checkpointEntry() checkpointEntry {
	if l.recovered.unopened != nil {
		return *l.recovered.unopened
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e := checkpointEntry{id: l.id, start: l.offsets.start.Load(), point: l.mu.checkpoint.recovery, max: -1, maxAt: -1, abortEnd: l.mu.checkpoint.abortEnd}
	if f := l.health.failure.Load(); f != nil {
		e.corrupt = errors.Is(f, ErrCorrupt)
		e.failed = !e.corrupt
	}
	for _, s := range slices.Backward(*l.segments.Load()) {
		if s.base > e.point.base {
			continue
		}
		if s.base < e.point.base {
			break
		}
		s.mu.Lock()
		e.nOffset, e.nTime = s.index.nOffsetDurable, s.index.nTimeDurable
		if s.index.maxKnown && s.index.maxTime.Timestamp >= 0 {
			e.max, e.maxAt = s.index.maxTime.Timestamp, s.base+int64(s.index.maxTime.Rel)
		}
		s.mu.Unlock()
	}
	e.cleaned = l.cleaning.point.Load() >= 0
	epochs := *l.epochs.Load()
	if len(epochs) > 0 {
		e.remote = max(0, e.start-max(l.Start(), epochs[0].Start))
	}
	e.epochs = sumEpochs(epochs, e.logStart(), e.point.offset)
	e.producers, e.snapshot = l.knownProducersLocked(e.point.offset)
	return e
}

// checkpoint writes what recovery needs besides the data, and then raises the recovery point in memory;
// checkpointer.save stores it. checkpoint does nothing for a failed or closed log.
func (l *Log) checkpoint() error {
	l.maint.Lock()
	defer l.maint.Unlock()
	if l.Err() != nil {
		return nil
	}
	if err := l.checkName(); err != nil {
		return l.fence("stat active segment", err)
	}
	if l.checkpointing.brokenIndex.Swap(false) {
		l.rebuildBroken()
		l.rebuildAborted()
	}
	l.mu.Lock()
	// Read the durable point before saveEpochs runs, because a later flush may cover a leader epoch that
	// saveEpochs has not written.
	durable := l.mu.flush.durable
	abortEnd := l.offsets.abortEnd.Load()
	l.mu.Unlock()
	saveAborted := func() error { return l.saveAborted(durable.offset, false) }
	for _, write := range []func() error{l.saveSealed, l.saveIndex, l.saveEpochs, l.saveSnapshot, saveAborted} {
		if err := write(); err != nil {
			return l.ignoreIfDeleted(err)
		}
	}
	if l.maint.renamed {
		if err := l.syncNames(); err != nil {
			return l.ignoreIfDeleted(err)
		}
	}
	l.mu.Lock()
	l.mu.checkpoint.abortEnd = abortEnd
	l.moveRecoveryLocked(durable)
	stale := l.staleSnapshotsLocked()
	l.mu.Unlock()
	for _, offset := range stale {
		_ = l.dir.fs.Remove(l.file(offsetName(offset, snapshotSuffix)))
	}
	return nil
}

// checkName returns an error if another process has removed the active segment's file or the log's directory.
// Writes and flushes would still succeed, but a restart would lose the records. A log without other replicas is
// not checked and stays in service, because the open file is the only copy of its records.
func (l *Log) checkName() error {
	if !l.replicated.Load() {
		return nil
	}
	l.mu.Lock()
	s, there := l.active(), !l.active().noFile
	l.mu.Unlock()
	if !there {
		return nil
	}
	if _, err := l.dir.fs.Stat(s.path(logSuffix)); errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// syncNames syncs the log's directory. Index files and producer snapshots are not durable until their directory
// entries are.
func (l *Log) syncNames() error {
	if err := l.dir.fs.SyncDir(l.dirPath()); err != nil {
		return err
	}
	l.namesSynced()
	return nil
}

// namesSynced marks the synced indexes and snapshots as durable, after a sync of the log's directory.
func (l *Log) namesSynced() {
	l.mu.Lock()
	l.mu.checkpoint.snapshots = append(l.mu.checkpoint.snapshots, l.maint.snapshots...)
	slices.Sort(l.mu.checkpoint.snapshots)
	l.mu.checkpoint.snapshots = slices.Compact(l.mu.checkpoint.snapshots)
	l.mu.Unlock()
	l.maint.renamed, l.maint.snapshots = false, nil
	for _, s := range *l.segments.Load() {
		s.countDurable()
	}
}

// ignoreIfDeleted returns nil if err reports a missing file and the log has since been closed or deleted.
// Otherwise it returns err.
func (l *Log) ignoreIfDeleted(err error) error {
	if l.health.closed.Load() && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// saveSealed writes the indexes and the producer snapshot of each newly sealed segment whose file is synced,
// and releases its preallocated space.
func (l *Log) saveSealed() error {
	l.mu.Lock()
	n := 0
	for n < len(l.mu.checkpoint.sealed) && l.mu.checkpoint.sealed[n].at <= l.mu.flush.durable.offset {
		n++
	}
	ready := slices.Clone(l.mu.checkpoint.sealed[:n])
	l.mu.Unlock()
	for _, s := range ready {
		if err := s.segment.release(); err != nil {
			return fmt.Errorf("release preallocated space of %s: %w", s.segment.path(logSuffix), err)
		}
		if err := s.segment.writeIndex(true); err != nil {
			return fmt.Errorf("index of %s: %w", s.segment.path(logSuffix), err)
		}
		if err := l.writeSnapshot(s.at, s.snapshot); err != nil {
			return err
		}
		l.mu.Lock()
		l.mu.checkpoint.sealed = l.mu.checkpoint.sealed[1:]
		l.mu.Unlock()
	}
	return nil
}

// saveIndex syncs the active segment's index files. It does not write the entries that are still in memory.
func (l *Log) saveIndex() error {
	synced, err := l.active().syncIndex()
	l.maint.renamed = l.maint.renamed || synced
	return err
}

// moveRecoveryLocked raises the recovery point to a durable point, but not past the end of a segment whose
// indexes and producer state are not written yet. It does nothing if the log is failed, closed or being
// truncated.
func (l *Log) moveRecoveryLocked(to point) {
	if l.Err() != nil || l.mu.truncating {
		return
	}
	if len(l.mu.checkpoint.sealed) > 0 && l.mu.checkpoint.sealed[0].segment.base < to.base {
		s := l.mu.checkpoint.sealed[0]
		size, _ := s.segment.extent()
		to = point{offset: s.at, base: s.segment.base, pos: size}
	}
	if to.offset < l.mu.checkpoint.recovery.offset {
		return
	}
	l.mu.checkpoint.recovery = to
	if l.mu.producers.Len() == 0 {
		l.mu.checkpoint.noProducers = to.offset
	}
}
