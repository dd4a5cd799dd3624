package storage

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

// progressEvery is how often a long recovery logs its progress.
const progressEvery = 5 * time.Second

// recoveryProgress has the counters for the progress messages of a recovery.
type recoveryProgress struct {
	total   int
	began   time.Time
	logs    atomic.Int64
	scanned atomic.Int64 // logs that were scanned or are offline, instead of opened as after a clean shutdown
	bytes   atomic.Int64
}

// Recover opens every log of the directory, several at a time. It is called once, before Run.
//
// After a clean shutdown, it trusts a log whose segment files match its recovery point, and reads batches only
// to rebuild missing state. For other logs, it verifies the data above the recovery points and truncates torn
// writes. A log that cannot be recovered is opened with the reason as its Err: it accepts no appends, and only
// the records that recovery has reached can be read. The returned error concerns the directory as a whole.
func (d *Directory) Recover(ctx context.Context) error {
	names, removed, err := d.sweep()
	if err != nil {
		return fmt.Errorf("recover %s: %w", d.path, err)
	}
	if err := d.cleaner.points.load("compaction restarts from the start of each log"); err != nil {
		return fmt.Errorf("recover %s: %w", d.path, err)
	}
	if err := d.watermarks.load("replicas recover their high watermarks from each other"); err != nil {
		return fmt.Errorf("recover %s: %w", d.path, err)
	}
	if err := d.inheritedPurges.load("purge offsets are estimated from clean points and high watermarks"); err != nil {
		return fmt.Errorf("recover %s: %w", d.path, err)
	}
	if err := d.inheritedReach.load("replicas take the extent of earlier compaction from their leaders again"); err != nil {
		return fmt.Errorf("recover %s: %w", d.path, err)
	}
	if err := d.imports.load(); err != nil {
		return fmt.Errorf("recover %s: %w", d.path, err)
	}
	d.gapsUnknown = d.pointsLost && (d.cleaner.points.unsure || d.imports.ends.unsure)
	if !d.clean {
		// After a process crash, the page cache shows changes that are not durable. Recovery acts on them, for
		// example when it removes segments below a start offset, so they are synced first.
		if err := d.fs.SyncDir(d.path); err != nil {
			return fmt.Errorf("recover %s: %w", d.path, err)
		}
	}
	// Sync the flushed offsets. Otherwise a crash could restore the entry of a log that an earlier process
	// removed, and recovery would apply it to a new log with the same id.
	if err := d.flushed.sync(); err != nil {
		return fmt.Errorf("recover %s: flushed offsets: %w", d.path, err)
	}
	p := &recoveryProgress{total: len(names), began: time.Now()}
	replayed, err := d.recoverWAL(removed)
	if err != nil {
		return fmt.Errorf("recover %s: %w", d.path, err)
	}
	done := make(chan struct{})
	var reporter sync.WaitGroup
	reporter.Go(func() { d.report(p, done) })
	forEach(ctx, d.recoveryThreads, names, func(name string) {
		d.recoverLog(name, replayed, p)
		p.logs.Add(1)
	})
	close(done)
	reporter.Wait()
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("recover %s: %w", d.path, err)
	}
	d.findMissing(removed)
	if !d.clean || p.scanned.Load() > 0 {
		err := d.checkpoints.save(true) // this also syncs the data directory
		if vfs.OutOfSpace(err) {
			d.keepRecoveryPoints(err)
		} else if err != nil {
			return fmt.Errorf("recover %s: write recovery points: %w", d.path, err)
		}
	}
	for _, f := range d.offsetFiles() {
		if err := f.save(); err != nil && !vfs.OutOfSpace(err) { // on a full disk, the next save catches up
			return fmt.Errorf("recover %s: %w", d.path, err)
		}
	}
	d.recovered = true
	took := time.Since(p.began)
	d.metrics.recoverySeconds.Set(took.Seconds())
	level := slog.LevelDebug
	if !d.clean && d.count() > 0 {
		level = slog.LevelInfo // recovery after a crash
	}
	d.logger.Log(ctx, level, "opened logs", "logs", d.count(), "clean", d.clean, "scanned_bytes", p.bytes.Load(), "took", took.Round(time.Millisecond))
	return nil
}

// keepRecoveryPoints lets startup continue when a full disk prevents the write of the recovery points. The
// node must be able to start on a full disk, because topics can be deleted only while it runs. The old file
// stays, and the checkpointer retries the write. Logs that the old file lists, but that were not opened, are
// recorded as deleted, so that Create rewrites the file before it reuses their names.
func (d *Directory) keepRecoveryPoints(err error) {
	d.logger.Warn("cannot write recovery points: disk full; a restart repeats this recovery until space is freed", "error", err)
	d.checkpoints.enqueueAll(d.Logs())
	if d.loaded == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, e := range d.loaded.entries {
		if d.logs[e.id.key()] == nil {
			d.deletions++
			d.deleted[name] = d.deletions
		}
	}
}

// checkpointFiles are the files in the data directory whose leftover temporary copies sweep removes.
var checkpointFiles = []string{
	checkpointName, trimmedStartsName, cleanPointsName, watermarksName, inheritedPurgesName, inheritedReachName, importedEndsName,
	wal.CheckpointName,
}

// sweep lists the directory's logs, removes unfinished checkpoint files, and schedules the removal of deleted
// and stray log directories. It leaves other files alone, because other components may be writing them.
// removed has the removedPrefix of each log that was deleted or set aside.
func (d *Directory) sweep() (names []string, removed map[string]bool, err error) {
	infos, err := d.fs.ReadDir(d.path)
	if err != nil {
		return nil, nil, err
	}
	removed = map[string]bool{}
	for _, info := range infos {
		path := filepath.Join(d.path, info.Name)
		if removedSuffix(info.Name) != "" {
			removed[info.Name[:strings.LastIndexByte(info.Name, '.')]] = true
		}
		switch {
		case !info.IsDir:
			if name, ok := strings.CutSuffix(info.Name, tmpSuffix); ok && slices.Contains(checkpointFiles, name) {
				_ = d.fs.Remove(path)
			}
		case removedSuffix(info.Name) == deleteDirSuffix:
			d.remover.add(0, true, path)
		case removedSuffix(info.Name) == strayDirSuffix:
			d.remover.add(d.strayDelay, true, path)
		default:
			if topic, _, ok := datadir.ParseLogName(info.Name); ok && topic != "__raft_metadata" {
				names = append(names, info.Name)
			}
		}
	}
	return names, removed, nil
}

// report logs progress every few seconds until done.
func (d *Directory) report(p *recoveryProgress, done <-chan struct{}) {
	ticker := time.NewTicker(progressEvery)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return
		case <-ticker.C:
		}
		n, elapsed := p.logs.Load(), time.Since(p.began)
		attrs := []any{"logs", n, "total", p.total, "scanned_bytes", p.bytes.Load(), "elapsed", elapsed.Round(time.Second)}
		if n > 0 {
			left := time.Duration(float64(elapsed) / float64(n) * float64(int64(p.total)-n))
			attrs = append(attrs, "remaining", left.Round(time.Second))
		}
		d.logger.Info("recovering logs", attrs...)
	}
}

// recoverLog recovers the log in the named subdirectory and registers it, even if it is offline. It registers
// nothing if the subdirectory holds no log.
func (d *Directory) recoverLog(name string, replayed map[wal.Key]*replayedLog, p *recoveryProgress) {
	topic, partition, _ := datadir.ParseLogName(name)
	l := newLog(d, LogID{Topic: topic, Partition: partition}, filepath.Join(d.path, name), d.defaults)
	l.cleaning.point.Store(d.cleaner.points.stored(name))
	l.cleaning.holes.Store(l.cleaning.point.Load() >= 0)
	l.cleaning.inheritedReach.Store(d.inheritedReach.stored(name))
	l.importedEnd.Store(d.imports.ends.stored(name))
	r := &recovery{log: l}
	if d.loaded != nil {
		r.entry, r.known = d.loaded.entries[name]
	}
	if w := replayed[l.id.walKey()]; w != nil {
		r.flushed, r.replayErr = w.end, w.err
	}
	r.sameBoot = d.loaded != nil && d.bootID != "" && d.loaded.boot == d.bootID
	r.strict = d.pointsLost || r.entry.corrupt
	opened, err := d.open(r, d.clean)
	p.bytes.Add(r.scanned)
	if !opened {
		if err != nil {
			d.logger.Error("cannot remove leftover log directory", "directory", l.dirPath(), "error", err)
		}
		return
	}
	if err != nil {
		d.logger.Error("log is offline: recovery failed",
			"log", name, "directory", l.dirPath(), "error", err, "readable_to", l.End(),
			"advice", "if the node cannot repair it from other replicas, restore its files from a backup, or stop the node and run "+
				"'chronik-server repair-log DATA-DIR'")
	}
	if !l.recovered.intact {
		p.scanned.Add(1)
	}
	d.metrics.recovered.WithLabelValues(r.how).Inc()
	d.register(l)
}

// open recovers a log, and reports whether the log's directory really holds one. If it does, a returned error is
// also recorded as the log's failure.
func (d *Directory) open(r *recovery, clean bool) (opened bool, err error) {
	l := r.log
	opened, err = r.run(clean)
	d.metrics.recoveryScanned.Add(float64(r.scanned))
	if !opened {
		return false, err
	}
	if err != nil {
		l.health.failure.Store(&FailedError{Log: l.id.String(), Op: "recovery", Err: err})
		l.health.announced.Store(true) // OnFail is not called: the caller checks Err
		r.how = recoveredOffline
	} else if l.cleaning.point.Load() > l.End() { // for example, after an interrupted truncation
		l.cleaning.point.Store(l.End())
	}
	l.recovered.flushed = r.flushed
	l.health.trust.reset(l.End())
	d.watermarks.restore(l)
	d.restorePurges(l, r.known)
	l.recovered.intact = r.how == recoveredClean
	l.mu.Lock()
	l.countProducersLocked()
	l.mu.Unlock()
	return true, err
}

// findMissing records the logs that had records at the last checkpoint, and whose directories are gone
// although the logs were not removed. See Missing.
func (d *Directory) findMissing(removed map[string]bool) {
	if d.loaded == nil {
		return
	}
	for name, e := range d.loaded.entries {
		if d.Log(e.id.Topic, e.id.Partition) != nil || e.point.offset <= e.start || !d.expects(e.id, removed) {
			continue
		}
		d.mu.Lock()
		d.missing[name] = e
		d.mu.Unlock()
		d.logger.Error("log directory is missing", "log", name, "recovery_point", e.point.offset,
			"advice", "check that the right disk is mounted and that the directory was not moved")
	}
}
