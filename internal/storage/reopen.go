package storage

import "path/filepath"

// Reopen recovers a failed or offline log, as a restart would. Data that a failed flush left only in the page
// cache is written again and read back from the disk. An incomplete log (see ErrIncomplete) is truncated at its
// first missing record, so another replica must lead.
//
// Reopen returns the new Log, or old if recovery could not start. The Err of the result is set if the log is
// still unusable. Reopen returns nil if old is no longer in the directory, or if its files no longer form a log.
func (d *Directory) Reopen(old *Log) *Log {
	old.maint.Lock()
	defer old.maint.Unlock()
	if d.Log(old.id.Topic, old.id.Partition) != old {
		return nil
	}
	if d.fs.SyncDir(d.path) != nil { // the log may be so new that its name is not durable
		return old
	}
	old.mu.Lock()
	unsaved := old.mu.flush.newLog || old.mu.truncating || old.offsets.start.Load() != old.offsets.durableStart.Load()
	old.mu.Unlock()
	// Save the recovery points first if they may be outdated. Recovery removes the segments below the local
	// start, which a trim or a truncation may have changed only in memory. For a new log, the save also
	// preserves the topic id: after a failed sync of partition.metadata, a second sync would succeed without
	// writing that file.
	if unsaved && d.checkpoints.save(true) != nil {
		return old
	}
	if d.replayLog(old) != nil || d.forgetWAL(old.id) != nil || d.abandonTail(old) != nil {
		return old
	}
	old.shut()
	path, none := old.dirPath(), filepath.Join(d.path, removedName(old.id, deleteDirSuffix))
	old.path.Store(&none) // work still running on the old Log must no longer find the files
	l := newLog(d, old.id, path, old.Options())
	l.cleaning.point.Store(old.cleaning.point.Load())
	l.cleaning.reach.Store(old.cleaning.reach.Load())
	l.cleaning.inheritedReach.Store(old.cleaning.inheritedReach.Load())
	l.cleaning.holes.Store(old.cleaning.holes.Load())
	l.importedEnd.Store(d.imports.ends.stored(l.id.String()))
	l.health.scrubDue.Store(old.health.scrubDue.Load())
	d.flushed.passOn(old, l)
	r := &recovery{log: l, entry: old.checkpointEntry(), known: true, sameBoot: true, flushed: old.Flushed()}
	if old.Restored() {
		r.flushed, r.strict = old.recovered.flushed, d.pointsLost
	}
	if opened, err := d.open(r, false); !opened {
		d.logger.Warn("no data could be recovered from failed log", "log", l.id.String(), "error", err)
		d.unregister(old)
		return nil
	}
	old.mu.Lock()
	old.countProducersLocked()
	old.mu.Unlock()
	d.mu.Lock()
	d.logs[l.id.key()], d.sorted = l, nil
	d.mu.Unlock()
	// The log has no segment file, but its stored recovery point may still name one. Save the new recovery
	// point now, because after a crash the old one would not match the file that the next append creates.
	if l.active().noFile {
		if err := d.checkpoints.save(true); err != nil {
			_ = l.fence("save the recovery point", err)
		}
	}
	// A lowered clean point must be durable before the next append. Otherwise compaction would treat new
	// records as already cleaned after a crash.
	if l.cleaning.point.Load() < old.cleaning.point.Load() {
		if err := d.cleaner.points.save(); err != nil {
			_ = l.fence("lower the clean point", err)
		}
	}
	// A stored high watermark above the log end would cover new records after a crash, even uncommitted ones.
	if l.Err() == nil && d.watermarks.stored(l.id.String()) > l.End() {
		if err := d.watermarks.save(); err != nil {
			_ = l.fence("lower the high watermark", err)
		}
	}
	d.checkpoints.enqueue(l)
	l.inheritCorruptions(old)
	if l.NeedsRepair() && d.onCorruption != nil {
		d.onCorruption()
	}
	return l
}
