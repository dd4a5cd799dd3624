package storage

import "context"

// epochFile is a pending rewrite of a log's leader-epoch-checkpoint.
type epochFile struct {
	log     *Log
	newest  int32
	version int64 // the log's epochsVersion when the content was taken
	ready   bool  // the latest step (write or rename) has succeeded
}

// epochsToSave returns the leader epochs of the records that are synced in the segments, the newest of those
// epochs or -1, and the log's epochsVersion. needed reports whether leader-epoch-checkpoint must be rewritten.
func (l *Log) epochsToSave() (all []Epoch, newest int32, version int64, needed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all, newest = cutEpochs(*l.epochs.Load(), l.mu.flush.durable.offset), -1
	if len(all) > 0 {
		newest = all[len(all)-1].Epoch
	}
	return all, newest, l.mu.checkpoint.epochsVersion, l.mu.checkpoint.epochsCut || newest > l.mu.checkpoint.savedEpoch
}

// replaceEpochs atomically replaces leader-epoch-checkpoint, but does not sync the log's directory. It
// increments epochsVersion, so that a pending epochFile does not overwrite the new content.
func (l *Log) replaceEpochs(all []Epoch) error {
	l.mu.Lock()
	l.mu.checkpoint.epochsVersion++
	l.mu.Unlock()
	return l.dir.replaceFile(l.file(epochsName), encodeEpochs(all))
}

// saveEpochs rewrites the log's leader-epoch-checkpoint if it is outdated. The caller holds maint.
func (l *Log) saveEpochs() error {
	all, newest, _, needed := l.epochsToSave()
	if !needed {
		return nil
	}
	if err := l.replaceEpochs(all); err != nil {
		return err
	}
	l.maint.renamed = true
	l.mu.Lock()
	l.mu.checkpoint.savedEpoch, l.mu.checkpoint.epochsCut = newest, false
	l.mu.Unlock()
	return nil
}

// saveEpochs writes the leader epochs of many logs with two syncs of the volume, instead of two syncs per log.
// That helps after an election, when thousands of logs start a new epoch together. It does nothing without
// syncfs, or if too few logs need a write. Log.checkpoint later saves the epochs that saveEpochs has skipped or
// failed to write.
func (c *checkpointer) saveEpochs(ctx context.Context, logs []*Log) {
	var files []*epochFile
	for _, l := range logs {
		if _, _, _, needed := l.epochsToSave(); needed {
			files = append(files, &epochFile{log: l})
		}
	}
	if c.volumeSync.volume == nil || len(files) < c.volumeSync.minLogs {
		return
	}
	for _, step := range []func(f *epochFile) bool{c.writeEpochs, (*epochFile).name} {
		forEach(ctx, c.dir.flushThreads, files, func(f *epochFile) {
			f.log.maint.Lock()
			defer f.log.maint.Unlock()
			f.ready = step(f)
		})
		if ctx.Err() != nil {
			return
		}
		if err := c.volumeSync.volume.Sync(); err != nil {
			c.volumeSync.disable()
			return
		}
	}
	for _, f := range files {
		f.done()
	}
}

// writeEpochs writes a log's leader-epoch-checkpoint under a temporary name, if the file is outdated and the
// log is neither fenced nor closed. It reports whether it wrote the file and a sync of the volume will cover
// it.
func (c *checkpointer) writeEpochs(f *epochFile) bool {
	l := f.log
	all, newest, version, needed := l.epochsToSave()
	if !needed || l.Err() != nil || l.health.closed.Load() {
		return false
	}
	f.newest, f.version = newest, version
	file, err := l.dir.fs.Create(l.file(epochsName) + tmpSuffix)
	if err != nil {
		return false
	}
	_, err = file.WriteAt(encodeEpochs(all), 0)
	held := c.volumeSync.volume.Holds(file)
	return file.Close() == nil && err == nil && held
}

// name renames the temporary file into place, and reports whether it did. If writeEpochs has reported false, or
// the log's epochsVersion has changed since the write, it removes the temporary file instead.
func (f *epochFile) name() bool {
	l := f.log
	l.mu.Lock()
	current := f.ready && l.mu.checkpoint.epochsVersion == f.version
	l.mu.Unlock()
	if !current {
		_ = l.dir.fs.Remove(l.file(epochsName) + tmpSuffix)
	}
	return current && l.dir.fs.Rename(l.file(epochsName)+tmpSuffix, l.file(epochsName)) == nil
}

// done marks the log's epochs as saved, unless a step has failed or the log's epochsVersion has changed.
func (f *epochFile) done() {
	l := f.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.ready && l.mu.checkpoint.epochsVersion == f.version {
		l.mu.checkpoint.savedEpoch, l.mu.checkpoint.epochsCut = f.newest, false
	}
}
