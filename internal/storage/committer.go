package storage

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// A log with write caching requests a flush at the latest when cachingBytes have been appended since its last
// flush started, or cachingMillis after the first of those appends.
//
// A follower uses followerCachingBytes instead. After a power failure, the replica with the longest log
// becomes the leader, so the leader's flushes already bound the loss. A busy follower with the leader's limit
// would flush continuously.
const (
	cachingBytes         = 256 << 10
	followerCachingBytes = 4 << 20
	cachingMillis        = 100
)

// flushEarly is how much sooner a deferred flush may run to share a round with one that is due.
const flushEarly = 25 * time.Millisecond

// flushAgain is the delay before a flush or another step is retried after running out of file descriptors.
const flushAgain = 100 * time.Millisecond

// committer makes appends durable, in rounds. A round takes the queued logs, syncs their new data, publishes
// the flushed offsets, and calls OnFlush with the logs whose offsets have moved. Logs that are queued during a
// round wait for the next one, so rounds batch appends without a timer.
//
// Two simpler designs measured slower: a sync in each append (a half to a fifth of the throughput), and workers
// without rounds (more and smaller syncs). Small appends share one sync of the write-ahead log (wal_commit.go).
// The committer never delays a round to gather more appends. A caller can gather them with AppendQueued and
// StartRound.
//
// With write caching, a log's flush is usually deferred; see flushRequestLocked.
type committer struct {
	dir        *Directory
	threads    int
	onRound    func(quick bool) // may be nil
	volumeSync volumeSync
	caching    atomic.Bool // a log has used write caching; never cleared; see tryInline
	walEnabled atomic.Bool
	wake       chan struct{} // capacity 1: makes committer.run do a round and reset its timer

	// round is held during a round, which runs in committer.run, RunRound or Flush. A truncation holds it too,
	// for syncs that must not overlap a round (writeBackCuts, syncBeside).
	round ioMutex
	jobs  []*flushJob // reused by each round
	moved []*Log
	entry []byte // the data of one WAL entry
	quick bool   // the last round with jobs put them all in one WAL commit, which took at most quickRound
	timed bool   // the timer of committer.run covers the next sync of segments with WAL entries
	ended bool   // committer.run has returned

	mu       sync.Mutex
	queue    []*Log        // logs that have requested a flush
	waits    []*flushWait  // callers that wait for the flushes of one or more logs
	spare    []*Log        // alternates with queue, to avoid allocations
	deferred []*Log        // logs that join the queue at flushState.due
	nextWake time.Duration // committer.run checks deferred by this time, relative to Directory.opened; 0 if unset
}

// flushState is the committer's state for one log.
type flushState struct {
	queued   atomic.Bool
	deferred atomic.Bool
	due      atomic.Int64 // when the deferred log joins the queue: nanoseconds since the directory was opened
}

// flushRequest specifies when the committer should flush a log after an append: flushNothing, flushNow, or a
// time in nanoseconds since Directory.opened.
type flushRequest int64

const (
	flushNothing flushRequest = 0
	flushNow     flushRequest = 1
)

// flushRequestLocked returns when the log should be flushed, or flushNothing if no new request is needed. With
// write caching, the flush is deferred unless the log has gathered maxBytes, has reached flush.messages, or
// has an unflushed transaction marker. The bytes are counted from the start of the last flush. If those of a
// running flush were included, every append during that flush would immediately trigger another one.
func (l *Log) flushRequestLocked(maxBytes int64) flushRequest {
	if l.mu.flush.unflushed == 0 {
		return flushNothing
	}
	o := l.options.Load()
	if o.WriteCaching && !l.dir.committer.caching.Load() {
		l.dir.committer.caching.Store(true)
	}
	if l.awaitsFlush() || l.mu.flush.bytes >= maxBytes || l.mu.flush.records >= o.FlushMessages {
		return flushNow
	}
	if l.mu.flush.timed || l.mu.flush.bytes == 0 {
		return flushNothing
	}
	l.mu.flush.timed = true
	wait := time.Duration(min(cachingMillis, o.FlushMillis)) * time.Millisecond
	return max(flushNow, flushRequest(time.Since(l.dir.opened)+wait))
}

// requestFlush queues the log for an immediate or a deferred flush, unless r is flushNothing.
func (l *Log) requestFlush(r flushRequest) {
	switch r {
	case flushNothing:
	case flushNow:
		l.dir.committer.enqueue(l)
	default:
		l.dir.committer.enqueueAt(l, time.Duration(r))
	}
}

// enqueue adds the log to the next round, and wakes the committer.
func (c *committer) enqueue(l *Log) {
	c.add(l)
	c.signal()
}

// add is enqueue without waking the committer. The queued flag is set under the same lock as the queue entry.
// If it were set earlier, Flush could miss a log whose appender is paused between the two steps.
func (c *committer) add(l *Log) {
	if l.flush.queued.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !l.flush.queued.Swap(true) {
		c.queue = append(c.queue, l)
	}
}

// enqueueAt schedules a flush of the log at due, which is relative to Directory.opened. If the log is already
// deferred, due replaces its earlier deadline.
func (c *committer) enqueueAt(l *Log, due time.Duration) {
	l.flush.due.Store(int64(due))
	if l.flush.deferred.Swap(true) {
		return
	}
	c.mu.Lock()
	c.deferred = append(c.deferred, l)
	first := c.nextWake == 0 || due < c.nextWake
	if first {
		c.nextWake = due
	}
	c.mu.Unlock()
	if first {
		c.signal()
	}
}

// StartRound wakes the committer if any log is queued for a flush, or any caller waits for one. It does not
// wait for the round.
func (d *Directory) StartRound() {
	if c := &d.committer; c.hasWork() {
		c.signal()
	}
}

func (c *committer) hasWork() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.queue) > 0 || len(c.waits) > 0
}

func (c *committer) signal() {
	chans.Signal(c.wake)
}

// run runs flush rounds until ctx ends.
func (c *committer) run(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	defer c.endInlineRounds()
	writeBack, held := c.dir.wal.NextDue()
	for {
		if c.takeDue() {
			c.signal()
		}
		next, ok := c.nextDue()
		if held && (!ok || writeBack < next) {
			next, ok = writeBack, true
		}
		if ok {
			timer.Reset(next)
		} else {
			timer.Stop()
		}
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		case <-timer.C:
			c.takeDue()
		}
		c.round.Lock()
		c.doRound()
		if c.shouldGrowWAL() { // after the round, so that its responses do not wait
			c.walFailed(c.dir.wal.GrowAhead())
			c.signal()
		}
		writeBack, held = c.dir.wal.NextDue()
		c.timed = held
		c.round.Unlock()
	}
}

// takeDue does nothing until a deferred log is due. It then queues that log, and all others that are due
// within flushEarly, for the next round. It reports whether it added any log to the queue.
func (c *committer) takeDue() (moved bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := int64(time.Since(c.dir.opened))
	if !slices.ContainsFunc(c.deferred, func(l *Log) bool { return l.flush.due.Load() <= now }) {
		return false
	}
	kept := c.deferred[:0]
	for _, l := range c.deferred {
		switch {
		case l.flush.due.Load() > now+int64(flushEarly):
			kept = append(kept, l)
		default:
			l.flush.deferred.Store(false)
			if !l.flush.queued.Swap(true) {
				c.queue, moved = append(c.queue, l), true
			}
		}
	}
	clear(c.deferred[len(kept):])
	c.deferred = kept
	return moved
}

// nextDue returns the time until the first deferred log is due, and records that deadline in nextWake. It
// reports false if no log is deferred.
func (c *committer) nextDue() (time.Duration, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.deferred) == 0 {
		c.nextWake = 0
		return 0, false
	}
	first := int64(math.MaxInt64)
	for _, l := range c.deferred {
		first = min(first, l.flush.due.Load())
	}
	c.nextWake = time.Duration(first)
	return max(0, c.nextWake-time.Since(c.dir.opened)), true
}

// doRound flushes the logs in the queue; the caller holds round.
func (c *committer) doRound() {
	c.enqueueWriteBacks()
	c.mu.Lock()
	logs := c.queue
	c.queue = c.spare[:0]
	c.mu.Unlock()
	c.flushAll(logs)
	clear(logs)
	c.mu.Lock()
	c.spare = logs[:0]
	c.mu.Unlock()
	c.endWaits()
	c.walFailed(c.dir.wal.Reclaim())
}

// flushAll flushes the given logs and publishes their flushed offsets.
func (c *committer) flushAll(logs []*Log) {
	for len(c.jobs) < len(logs) {
		c.jobs = append(c.jobs, new(flushJob))
	}
	jobs := c.jobs[:0]
	for _, l := range logs {
		l.flush.queued.Store(false) // cleared before beginFlush, so that a later append queues the log again
		if l.beginFlush(c.jobs[len(jobs)]) {
			jobs = c.jobs[:len(jobs)+1]
		}
	}
	if len(jobs) == 0 {
		return
	}
	c.sync(jobs)
	for _, job := range jobs {
		if job.log.endFlush(job) {
			c.moved = append(c.moved, job.log)
			c.dir.flushed.set(job.log, job.to.offset, job.truncations)
		}
		switch {
		case tooManyFiles(job.err):
			c.dir.logger.Warn("log flush is delayed: too many open files",
				"log", job.log.id.String(), "op", job.op, "error", job.err,
				"advice", "raise the open file limit of the process (ulimit -n)")
			c.enqueueAt(job.log, time.Since(c.dir.opened)+flushAgain)
		case job.err != nil:
			job.log.announce()
		default:
			c.dir.checkpoints.enqueue(job.log)
		}
		*job = flushJob{}
	}
	c.dir.metrics.rounds.Inc()
	if c.onRound != nil {
		c.onRound(c.quick)
	}
	if len(c.moved) > 0 {
		c.dir.flushed.write()
		if c.dir.onFlush != nil {
			c.dir.onFlush(c.moved)
		}
	}
	clear(c.moved)
	c.moved = c.moved[:0]
}

// syncSegments makes jobs durable in their segment files; the caller holds round.
func (c *committer) syncSegments(jobs []*flushJob) {
	if !c.syncVolume(jobs) {
		began := time.Now()
		c.syncFiles(jobs)
		c.volumeSync.tookFiles(len(jobs), time.Since(began))
	}
}

// syncVolume syncs the jobs with one sync of the file system; a job with files on another file system is
// synced individually. It reports false if that is not worthwhile, or if the sync of the file system fails.
// The caller then syncs the individual files, which after a failure shows which log has lost data. The files
// are kept open during the sync, because the kernel reliably reports a failed write only to descriptors that
// were open at the time.
func (c *committer) syncVolume(jobs []*flushJob) bool {
	began := time.Now()
	if !c.volumeSync.worthwhile(len(jobs), began) {
		return false
	}
	for _, job := range jobs {
		if job.open() && !job.liesOn(c.volumeSync.volume) {
			job.sync()
		}
	}
	if err := c.volumeSync.volume.Sync(); err != nil {
		c.dir.logger.Warn("syncfs failed; flushing logs individually from now on", "error", err)
		c.volumeSync.disable()
		return false
	}
	now := time.Now()
	c.dir.metrics.volumeSync.Observe(now.Sub(began).Seconds())
	c.volumeSync.took(len(jobs), now.Sub(began), now)
	return true
}

// syncParent syncs the data directory once if any job belongs to a new log, so that the directory entries of
// those logs are durable.
func (c *committer) syncParent(jobs []*flushJob) error {
	for i := range jobs {
		if jobs[i].newLog {
			return c.dir.fs.SyncDir(c.dir.path)
		}
	}
	return nil
}

// syncFiles syncs each job's files individually, on at most c.threads goroutines.
func (c *committer) syncFiles(jobs []*flushJob) {
	created := c.syncParent(jobs)
	parallel(c.threads, len(jobs), func(i int) {
		if job := jobs[i]; job.newLog && created != nil {
			job.fail("sync the data directory", created)
		} else {
			job.sync()
		}
	})
}

// syncBeside makes jobs durable outside a round. A sync of the whole file system still takes the round lock:
// the kernel reports its error only once, so a concurrent round could miss the loss of its own data.
func (c *committer) syncBeside(jobs []*flushJob) {
	if len(jobs) >= c.volumeSync.minLogs {
		c.round.Lock()
		synced := c.syncVolume(jobs)
		c.round.Unlock()
		if synced {
			return
		}
	}
	c.syncFiles(jobs)
}
