package storage

import "path/filepath"

// Reopen recovers a log that has failed in use, as a start would: what a failed flush has left in memory only is written again, and read back from the disk.
// An incomplete log is truncated at its first missing record, so another replica must lead.
// It returns the Log that is there now, with the reason as its Err if that cannot be used either, and nil if there is none.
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
	// Recovery removes segments below the start, which may have changed in memory only. And the recovery points have the topic id: if the flush of its own
	// file has failed, another one would succeed without writing it.
	if unsaved && d.checkpoints.save(true) != nil {
		return old
	}
	if d.replayLog(old) != nil || d.forgetWAL(old.id) != nil || d.abandonTail(old) != nil {
		return old
	}
	old.shut()
	path, none := old.dirPath(), filepath.Join(d.path, removedName(old.id, deleteDirSuffix))
	old.path.Store(&none) // what is still at work on the old Log must not find its files any more
	l := newLog(d, old.id, path, old.Options())
	l.cleaning.point.Store(old.cleaning.point.Load())
	l.cleaning.holes.Store(old.cleaning.holes.Load())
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
	if l.active().noFile { // the recovery points name a segment that has gone: after a crash the new one would not continue it
		if err := d.checkpoints.save(true); err != nil {
			_ = l.fence("save the recovery point", err)
		}
	}
	if l.cleaning.point.Load() < old.cleaning.point.Load() { // durable before appends go on: else, after a crash, new records would count as clean
		if err := d.cleaner.points.save(); err != nil {
			_ = l.fence("lower the clean point", err)
		}
	}
	d.checkpoints.enqueue(l)
	if l.NeedsRepair() && d.onCorruption != nil {
		d.onCorruption()
	}
	return l
}
