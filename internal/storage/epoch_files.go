package storage

import "context"

// epochFile is the next leader-epoch-checkpoint of a log.
type epochFile struct {
	log     *Log
	newest  int32
	version int64 // of the log's epochs, as the file has them
	ready   bool  // the last step has succeeded
}

// epochsToSave returns the leader epochs of durable records if the file lacks one or has others, and the newest of them.
func (l *Log) epochsToSave() (all []Epoch, newest int32, version int64, needed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all, newest = cutEpochs(*l.epochs.Load(), l.mu.flush.durable.offset), -1
	if len(all) > 0 {
		newest = all[len(all)-1].Epoch
	}
	return all, newest, l.mu.checkpoint.epochsVersion, l.mu.checkpoint.epochsCut || newest > l.mu.checkpoint.savedEpoch
}

// replaceEpochs replaces the file at once.
func (l *Log) replaceEpochs(all []Epoch) error {
	l.mu.Lock()
	l.mu.checkpoint.epochsVersion++
	l.mu.Unlock()
	return l.dir.replaceFile(l.file(epochsName), encodeEpochs(all))
}

// saveEpochs writes the leader epochs of one log.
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

// saveEpochs writes the leader epochs of many logs with two syncs of the volume in place of two for each log: after an election thousands of logs begin
// a new epoch at the same time. What it leaves out is written log by log.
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
			c.volumeSync.giveUp()
			return
		}
	}
	for _, f := range files {
		f.done()
	}
}

// writeEpochs writes the file, which has no name yet.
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

// name gives the file its name, unless the epochs have changed or the file was replaced meanwhile.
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

// done notes what the file has, which is durable now.
func (f *epochFile) done() {
	l := f.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.ready && l.mu.checkpoint.epochsVersion == f.version {
		l.mu.checkpoint.savedEpoch, l.mu.checkpoint.epochsCut = f.newest, false
	}
}
