package storage

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// Close flushes the healthy logs, and writes what the next start needs to open them without reading their
// data. Run must have returned. If Close returns an error, for example because ctx ends first, the shutdown is
// not clean: the caller must not call datadir.WriteCleanShutdown, so that the next start runs recovery. If
// Recover has not finished, Close writes nothing and returns ErrNotRecovered.
func (d *Directory) Close(ctx context.Context) error {
	defer d.committer.volumeSync.close()
	defer d.checkpoints.volumeSync.close()
	defer d.flushed.close()
	d.EndSearches()
	d.lingering.Wait()
	logs := d.Logs()
	if !d.recovered {
		for _, l := range logs {
			l.shut()
		}
		return fmt.Errorf("close %s: %w", d.path, ErrNotRecovered)
	}
	defer func() { d.committer.walFailed(d.wal.Close()) }() // if the WAL remains, the next start replays it
	for _, l := range logs {
		l.mu.Lock()
		l.mu.stopped, l.mu.flush.writeBack = true, true
		l.mu.Unlock()
	}
	if err := d.Flush(ctx); err != nil {
		return fmt.Errorf("close %s: %w", d.path, err)
	}
	var mu sync.Mutex
	var errs []error
	forEach(ctx, d.flushThreads, logs, func(l *Log) {
		err := l.closeClean()
		if err != nil { // an earlier write error of an index may surface only now; the second try rebuilds the index
			err = l.closeClean()
		}
		if err != nil {
			mu.Lock()
			errs = append(errs, fmt.Errorf("%s: %w", l.id, err))
			mu.Unlock()
		}
	})
	if err := ctx.Err(); err != nil {
		errs = append(errs, err)
	}
	if err := d.checkpoints.save(true); err != nil {
		errs = append(errs, err)
	}
	d.watermarks.saveOrWarn()
	for _, l := range logs {
		l.shut()
	}
	if len(errs) > 0 {
		return fmt.Errorf("close %s: %w", d.path, errors.Join(errs...))
	}
	return nil
}

// lacksSnapshot reports whether the log has producers but no usable snapshot, as after a crash. Recovery would replay the log,
// but an export requires the file; see checkProducers.
func (l *Log) lacksSnapshot() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, found := l.knownProducersLocked(l.offsets.end.Load())
	return (!found || l.checkpointing.brokenSnapshot.Load()) && l.mu.producers.Len() > 0
}

// closeClean writes the indexes and the producer state, and moves the recovery point to the log end. It does
// nothing for a failed or closed log.
func (l *Log) closeClean() error {
	if l.Err() != nil {
		return nil
	}
	if l.mu.checkpoint.grown == 0 && l.mu.checkpoint.recovery.offset == l.offsets.end.Load() && l.mu.checkpoint.recovery.base == l.active().base && !l.mu.checkpoint.epochsCut && l.active().pendingEntries() == 0 && !l.abortedUnsaved() && !l.lacksSnapshot() {
		return l.active().release() // this process has appended nothing, and nothing is left to save
	}
	if err := l.checkpoint(); err != nil {
		return err
	}
	l.maint.Lock()
	defer l.maint.Unlock()
	if l.Err() != nil {
		return nil
	}
	if err := l.active().release(); err != nil {
		return err
	}
	if err := l.active().writeIndex(true); err != nil {
		return err
	}
	end := l.End()
	if err := l.saveLastSnapshot(); err != nil {
		return err
	}
	if err := l.saveAborted(end, true); err != nil {
		return err
	}
	if err := l.syncNames(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.moveRecoveryLocked(l.mu.flush.durable)
	if l.mu.checkpoint.recovery.offset != end {
		return fmt.Errorf("%w: flushed only to offset %d of %d", ErrStorage, l.mu.checkpoint.recovery.offset, end)
	}
	return nil
}

// saveLastSnapshot writes the producer state at the end of a stopped log, unless it is empty. The caller holds maint.
func (l *Log) saveLastSnapshot() error {
	l.mu.Lock()
	var state []byte
	if l.mu.producers.Len() > 0 {
		state = l.mu.producers.Encode()
	}
	l.mu.Unlock()
	if state == nil {
		return nil
	}
	return l.writeSnapshot(l.End(), state)
}

// shut marks the log as closed and closes its files. Readers' slices stay valid.
func (l *Log) shut() {
	l.mu.Lock() // waits for an append in progress
	l.health.closed.Store(true)
	l.mu.Unlock()
	for _, s := range *l.segments.Load() {
		s.retire()
	}
}

// Abandon fences and closes all logs of a directory whose disk has failed (see Err), without calling OnFail. It
// replaces Close, and writes nothing. Run must have returned.
func (d *Directory) Abandon() {
	for _, l := range d.Logs() {
		l.health.announced.Store(true)
		_ = l.fence("use the data directory", d.Err())
		l.shut()
	}
	d.committer.endWaits()
}
