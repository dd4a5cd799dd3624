package storage

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/storage/tailcache"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

const (
	// defaultWALBytes is the default size of the WAL. On a small disk, the default is 1/walDiskShare of the
	// disk.
	defaultWALBytes = 64 << 20
	walDiskShare    = 64

	// smallBatch is the largest average batch size of an append that goes to the tail cache, and smallFlush is
	// the most that one log adds to the WAL in a round. Above these sizes, copying the bytes costs as much as
	// the system calls that it saves.
	smallBatch = 8 << 10
	smallFlush = 64 << 10
)

func (id LogID) walKey() wal.Key { return wal.Key{Topic: id.Topic, Partition: id.Partition} }

// initWAL creates the tail cache and the WAL. A quarter of TailBytes goes to the WAL's frame buffer, and the
// rest to the cache.
func (d *Directory) initWAL(o *DirectoryOptions) {
	size := int64(defaultWALBytes)
	if total, _, err := d.Usage(); err == nil && total > 0 {
		size = min(size, int64(total/walDiskShare))
	}
	frame := o.TailBytes / 4
	d.tails = tailcache.New(o.TailBytes - frame)
	d.wal = wal.New(wal.Options{
		FS: d.fs, Dir: d.path, Size: cmp.Or(o.WALBytes, size), MaxFrame: int(frame), Replace: d.replaceFile,
		MaxHeld: d.files.max, // an unsynced segment keeps its file open
	})
}

// EnableWAL allows flushes through the write-ahead log. Releases that do not know the WAL must not open the
// directory afterward. Recover replays a WAL in any case.
func (d *Directory) EnableWAL() { d.committer.walEnabled.Store(true) }

// cacheLocked copies the batches that were just written to s into the tail cache, if they are small.
func (l *Log) cacheLocked(s *logSegment) tailcache.Ref {
	w := &l.mu.write
	if w.bytes > min(smallFlush, smallBatch*int64(len(w.bufs))) {
		return 0
	}
	return l.dir.tails.Add(s.tail.cached, s.size, w.bufs)
}

// small reports whether a WAL entry can replace the job's syncs. The job must add at most smallFlush bytes,
// which come from the tail cache, to a single segment. That segment's directory entry must already be durable,
// because a WAL commit does not sync the log's directory.
func (j *flushJob) small() bool {
	return !j.writeBack && !j.newFiles && !j.newLog && len(j.files) == 1 && j.cached != 0 && j.bytes > 0 && j.bytes <= smallFlush
}

// sync makes the jobs of a round durable. It commits the jobs that addToWAL accepts to the WAL, and
// concurrently syncs the files of the others. If the WAL commit fails, it syncs the files of the accepted jobs
// too. A job whose sync fails has the error in job.err.
func (c *committer) sync(jobs []*flushJob) {
	logged := c.addToWAL(jobs)
	if logged == 0 {
		c.quick = false
		c.syncSegments(jobs)
		return
	}
	var others sync.WaitGroup
	if logged < len(jobs) {
		others.Go(func() { c.syncFiles(jobs[logged:]) })
	}
	began := time.Now()
	err := c.dir.wal.Commit()
	took := time.Since(began)
	c.dir.metrics.walSync.Observe(took.Seconds())
	c.quick = logged == len(jobs) && took <= quickRound
	others.Wait()
	if err != nil {
		c.walFailed(err)
		for _, job := range jobs {
			job.inWAL = false
		}
		c.syncSegments(jobs[:logged])
	}
}

// addToWAL adds as many small jobs to the WAL's next frame as it can, moves them to the front of jobs, and
// returns their number. It adds none if the WAL is disabled, the disk is full, or the other jobs justify a sync
// of the volume.
func (c *committer) addToWAL(jobs []*flushJob) (logged int) {
	if !c.walEnabled.Load() || c.dir.reserve.Full() {
		return 0
	}
	small, now := 0, time.Now()
	for _, job := range jobs {
		if job.small() {
			small++
		}
	}
	// If the other jobs justify a sync of the volume, skip the WAL, because that sync covers the small jobs
	// too.
	if small == 0 || c.volumeSync.worthwhile(len(jobs)-small, now) {
		return 0
	}
	c.walFailed(c.dir.wal.Prepare())
	for i, job := range jobs {
		job.inWAL = job.small() && c.addJob(job)
		if job.inWAL {
			jobs[i], jobs[logged] = jobs[logged], job
			logged++
		}
	}
	return logged
}

func (c *committer) addJob(j *flushJob) bool {
	l := j.log
	c.entry = slices.Grow(c.entry[:0], int(j.bytes))[:j.bytes]
	e := wal.Entry{Key: l.id.walKey(), TopicID: l.id.TopicID, Segment: j.to.base, Position: j.to.pos - j.bytes, End: j.to.offset, Data: c.entry}
	if !c.dir.tails.Read(j.cached, e.Data, e.Position) {
		return false
	}
	l.mu.Lock() // a concurrent truncation or deletion either prevents the entry or sees it in the WAL
	defer l.mu.Unlock()
	if l.Err() != nil || l.tail.truncations.Load() != j.truncations {
		return false
	}
	if !c.dir.wal.Add(&e) {
		c.dir.metrics.walBypasses.Inc()
		return false
	}
	l.mu.flush.inWAL = true
	return true
}

// shouldGrowWAL reports whether the WAL's file should grow before a commit needs that; the caller holds round.
func (c *committer) shouldGrowWAL() bool { return c.dir.wal.ShouldGrow() && !c.dir.reserve.Full() }

// walFailed reports err unless it is nil. No log fails, because the segments have all the data.
func (c *committer) walFailed(err error) {
	if err != nil {
		c.dir.metrics.walFailures.Inc()
		c.dir.logger.Warn("write-ahead log failed; flushing segments directly until it can be recreated", "error", err)
	}
}

// enqueueWriteBacks queues the logs whose WAL entries are due (see wal.Log.Due), so that the round that is
// starting syncs their segments. These syncs are part of the rounds because the kernel reports a write error
// only to one of two concurrent syncs of a descriptor.
func (c *committer) enqueueWriteBacks() {
	for _, key := range c.dir.wal.Due() {
		l := c.dir.Log(key.Topic, key.Partition)
		if l == nil {
			continue
		}
		l.mu.Lock()
		l.mu.flush.writeBack = true
		l.mu.Unlock()
		c.add(l)
	}
}

// releaseWALLocked lets the WAL discard the log's entries. The segments must be synced up to the last entry.
func (l *Log) releaseWALLocked() {
	if l.mu.flush.inWAL {
		l.mu.flush.inWAL = false
		l.dir.wal.Release(l.id.walKey())
	}
}

// revokeCuts revokes the WAL entries of logs that are about to be truncated. Otherwise a replay could write
// removed records over the records that have replaced them. It first syncs the segments of the logs with
// unreleased entries. A failed sync abandons that log's truncation, and a failed revocation abandons them all.
func (d *Directory) revokeCuts(cuts []*truncation) {
	var keys []wal.Key
	var held []*truncation
	for _, cut := range cuts {
		l := cut.log
		keys = append(keys, l.id.walKey())
		l.mu.Lock()
		if l.mu.flush.inWAL {
			held = append(held, cut)
		}
		l.mu.Unlock()
	}
	if len(held) > 0 {
		d.committer.writeBackCuts(held)
	}
	if err := d.wal.Revoke(keys...); err != nil {
		d.eachCut(cuts, func(cut *truncation) { cut.abandon(err) })
	}
}

// writeBackCuts syncs the segments of logs that are about to be truncated, between two rounds, and releases
// their WAL entries. If a log or its sync has failed, it keeps the entries and abandons the truncation. It does
// not move the flushed offsets.
func (c *committer) writeBackCuts(cuts []*truncation) {
	c.round.Lock()
	defer c.round.Unlock()
	jobs := make([]*flushJob, len(cuts))
	for i, cut := range cuts {
		jobs[i] = &flushJob{log: cut.log}
		cut.log.mu.Lock()
		jobs[i].addUnsyncedLocked()
		cut.log.mu.Unlock()
	}
	c.syncSegments(jobs)
	for i, job := range jobs {
		l := job.log
		job.release()
		if job.err != nil && !tooManyFiles(job.err) {
			_ = l.fence(job.op, job.err)
		}
		if err := cmp.Or(job.err, l.Err()); err != nil {
			cuts[i].abandon(err)
			continue
		}
		l.mu.Lock()
		l.releaseWALLocked()
		l.mu.Unlock()
	}
}
