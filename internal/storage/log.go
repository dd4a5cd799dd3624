package storage

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// Log is the log of one partition: segments in a dedicated directory.
//
// Its fields are grouped by the lock that guards them. Recovery may set them without locks, before it publishes
// the log. Reading batches does not take mu, so it does not wait for the write of an append. The lock order is
// markerSearches, rewriting, indexing, maint, scanning, mu, tail, logSegment.mu.
type Log struct {
	id  LogID
	dir *Directory

	// recovered is the outcome of recovery. It does not change afterwards.
	recovered struct {
		intact   bool             // the result of Log.Intact
		flushed  int64            // recovery expected all records below this offset to exist
		unopened *checkpointEntry // the recovery-point entry if recovery.open failed, or in a Log from openFiles; else nil
	}

	// Access to the fields from path to checkpointing needs neither mu nor maint, except where noted.

	path       atomic.Pointer[string] // the log's directory; changes when the log is deleted, set aside or reopened
	options    atomic.Pointer[LogOptions]
	segments   atomic.Pointer[[]*logSegment] // never empty; ascending; the last is active
	epochs     atomic.Pointer[[]Epoch]
	txns       atomic.Pointer[producers.Transactions] // the part of mu.producers that readers use without the lock
	size       atomic.Int64
	replicated atomic.Bool                 // other brokers have replicas, so the high watermark is checkpointed
	skipped    atomic.Pointer[skippedRuns] // ranges that BatchTimestamp need not read again
	evictions  evictions
	// provisional is set while no replica uses a log whose start recovery has inferred from its files. The earlier
	// segments may still be copied from another disk, so no checkpoint may record that start.
	provisional atomic.Bool

	offsets struct {
		tieredStart  atomic.Int64 // the first offset in the object store, or notTiered; see SetTiered
		tieredEnd    atomic.Int64
		start        atomic.Int64 // the local start
		durableStart atomic.Int64 // a lower bound of the local start after a crash; written under maint
		watermark    atomic.Int64 // the high watermark: retention and compaction keep records at or above it
		flushed      atomic.Int64
		end          atomic.Int64
		abortEnd     atomic.Int64 // no abort marker lies at or above it; written under mu
	}

	cleaning struct {
		point  atomic.Int64 // the clean point: compaction has processed the records below it; -1 if there is none
		holes  atomic.Bool  // a follower may append offset gaps, because a clean point is known to be durable
		empty  atomic.Bool  // a verified read has found a batch without records
		failed atomic.Bool  // a pass has failed with an error that would recur; see Uncleanable
		reach  atomic.Int64 // the highest end of a dirty part that a pass has worked on; see CompactionReach
		passed atomic.Int64 // where the last pass of this process ended; see trustedCleanPoint

		inheritedReach atomic.Int64 // see inherited_reach.go

		deferredUntil atomic.Pointer[<-chan struct{}] // see DeferCompaction
		postponed     atomic.Bool                     // see cleaner.postpones

		// See purges.go.
		purged    atomic.Int64 // this log's cleaner has purged nothing at or above it
		inherited atomic.Int64 // a purge offset that was taken from a leader, or stored by a repair
		repairs   atomic.Int64 // see PurgingRepairs
		limit     atomic.Pointer[func() int64]
		settled   atomic.Int64 // see settledEnd
		arrived   atomic.Int64 // the log end at arrivedAt
		arrivedAt atomic.Int64
	}

	importedEnd atomic.Int64 // Kafka may have written the segments below it; see imported.go
	stamp       atomic.Int32 // see stamp.go

	markerSearches markerSearches

	health struct {
		failure      atomic.Pointer[FailedError]
		announced    atomic.Bool                // keeps announce from reporting the failure twice, or one from recovery
		closed       atomic.Bool                // set at shutdown, on removal, by Reopen, and in a Log from openFiles
		unreadable   atomic.Pointer[unreadable] // records that could not be read, or await verification; nil if none
		suspectAfter atomic.Int64               // Suspect starts no check before this time (nanoseconds since Directory.opened)
		scrubDue     atomic.Bool                // the scrub has yet to verify the log in this round
		repairs      atomic.Int64               // the ranges that were repaired
		corrupt      corruptions
		trust        trust
		files        atomic.Pointer[Log] // for an offline log, the verified view of its files; see survey
		restored     atomic.Bool         // Repair has changed the files of the offline log; see Restored
		readers      readers             // the positions of recent reads, to detect a stuck consumer; has its own lock
	}

	flush flushState

	checkpointing struct {
		queued         atomic.Bool // the log is in the checkpointer's list
		brokenIndex    atomic.Bool // the index of some segment must be rebuilt
		brokenSnapshot atomic.Bool // a producer snapshot was unusable, so a clean shutdown must write one
	}

	// tail is write-locked while a truncation changes the log's offsets in memory, so that Tail sees a
	// consistent state.
	tail struct {
		sync.RWMutex
		truncations atomic.Uint64 // rises with each truncation; readers compare it, without the lock, to detect one
		reopening   atomic.Bool   // a truncation is removing committed markers, and txns may not show that yet
	}

	// flushedSlot is the log's slot in Directory.flushed, counted from 1, or 0 if it has none.
	// flushedOffsets.mu guards it.
	flushedSlot int64

	// indexing serializes the calls of logSegment.indexTimes, so that concurrent lookups share one rebuild.
	indexing ioMutex
	// scanning serializes the scans of logSegment.greatestTimestamp, so that concurrent lookups share one.
	scanning ioMutex

	// rewriting is held while compaction or a repair writes replacement segments.
	rewriting ioMutex

	// maint serializes the maintenance of the log's files, such as truncation, the deletion and replacement of
	// segments, checkpoints and removal. It may be held across syncs. Writing and flushing batches do not need
	// it.
	maint struct {
		ioMutex
		renamed   bool    // a file was written whose directory entry awaits syncNames
		snapshots []int64 // offsets of the producer snapshots whose directory entries await syncNames
		aborted   abortedFiles
	}

	// mu serializes appends, and guards the state of the log's end. It is held across the write of an append,
	// which goes to the page cache, but not across the syncs of a flush or a checkpoint.
	mu struct {
		sync.Mutex
		stopped     bool // the directory is closing: no more appends
		truncating  bool
		planned     *truncation // a truncation that has removed nothing yet; nil if there is none
		leaderEpoch int32       // the highest leader epoch that BeginEpoch or Follow has accepted
		producers   *producers.State
		barrier     ProducerBarrier
		ownEpoch    int32 // batches of earlier leader epochs were mirrored from another cluster; see SetOwnEpoch
		counted     int   // this log's share of Directory.producers
		write       writeBuffers

		// active describes the active segment.
		active struct {
			begun     int64   // when the segment started, in Unix milliseconds; 0 until begunLocked estimates an unknown time
			firstTime int64   // timeOf its first batch, or 0; valid if begun is set and the segment is not empty
			jitter    float64 // the random fraction of segment.jitter.ms that applies to it
		}

		// flush tracks what is durable, and what the next flush must do.
		flush struct {
			unsynced    []*logSegment // the segments that need a sync, oldest first
			unflushed   int64         // appended bytes that are not flushed yet
			records     int64         // appended records that are not flushed yet
			bytes       int64         // bytes appended since the log was last in a round of the committer
			timed       bool          // a deferred flush was requested since the log was last in a round
			filesMade   uint64        // grows when a segment file is created; above filesSynced, the directory needs a sync
			filesSynced uint64        // the value of filesMade that a flush or a truncation has made durable
			newLog      bool          // the log's directory and partition.metadata may not be durable yet
			durable     point         // the segments are synced up to here; the WAL has the rest below the flushed offset
			inWAL       bool          // the log has WAL entries that it has not released
			writeBack   bool          // the next flush must sync the segments
		}

		// checkpoint tracks what checkpoints have saved, and what the next one must write.
		checkpoint struct {
			recovery      point    // below it the data and all that recovery needs are durable
			sealed        []sealed // segments whose indexes and producer state are not written, oldest first
			savedEpoch    int32    // the newest leader epoch known to be in leader-epoch-checkpoint, or -1
			epochsCut     bool     // leader-epoch-checkpoint must be rewritten, for example after a truncation
			epochsVersion int64    // incremented to invalidate a pending epochFile
			snapshots     []int64  // offsets of the durable producer snapshots
			noProducers   int64    // an offset from which producersAt may replay, starting with an empty state
			grown         int64    // bytes appended since the log was opened
			snapshotMark  int64    // the value of grown when saveSnapshot last took a snapshot
			abortEnd      int64    // an exclusive upper bound of the abort markers below the recovery point
		}
	}
}

// ioMutex is a mutex that may be held across I/O. It is a channel because testing/synctest advances fake time
// while a goroutine waits for a channel, but not while it waits for a sync.Mutex.
type ioMutex chan struct{}

func newIOMutex() ioMutex { return make(ioMutex, 1) }

func (m ioMutex) Lock()   { m <- struct{}{} }
func (m ioMutex) Unlock() { <-m }

func (m ioMutex) held() bool { return len(m) > 0 }

// point is a batch boundary: an offset, and its segment and byte position.
type point struct {
	offset int64
	base   int64 // base offset of the segment
	pos    int64
}

// sealed is a rolled segment, with its end offset and the producer state at that offset.
type sealed struct {
	segment  *logSegment
	at       int64
	snapshot []byte
}

func newLog(d *Directory, id LogID, path string, o LogOptions) *Log {
	l := &Log{id: id, dir: d, indexing: newIOMutex(), scanning: newIOMutex(), rewriting: newIOMutex()}
	l.markerSearches.ioMutex = newIOMutex()
	l.maint.ioMutex = newIOMutex()
	l.mu.checkpoint.savedEpoch = -1
	l.path.Store(&path)
	l.cleaning.point.Store(-1)
	l.offsets.tieredStart.Store(notTiered)
	o = o.withDefaults()
	l.options.Store(&o)
	l.epochs.Store(&[]Epoch{})
	l.setProducersLocked(producers.New())
	l.mu.active.jitter = rand.Float64()
	return l
}

// ID returns the log's topic, partition and topic id.
func (l *Log) ID() LogID { return l.id }

// Directory returns the data directory that holds the log.
func (l *Log) Directory() *Directory { return l.dir }

// String returns topic-partition.
func (l *Log) String() string { return l.id.String() }

// Options returns the options in force.
func (l *Log) Options() LogOptions { return *l.options.Load() }

// SetOptions replaces the log's options. If write caching is off, it requests a flush of any unflushed records.
// A replica calls it before it uses a log, so it also ends the provisional state.
func (l *Log) SetOptions(o LogOptions) {
	o = o.withDefaults()
	l.options.Store(&o)
	l.claim()
	if !o.WriteCaching && l.offsets.flushed.Load() < l.offsets.end.Load() {
		l.dir.committer.enqueue(l)
	}
}

// Start returns the log start offset. The records from there to LocalStart are only in the object store.
func (l *Log) Start() int64 { return min(l.LocalStart(), l.offsets.tieredStart.Load()) }

// LocalStart returns the first offset that can be read from the disk.
func (l *Log) LocalStart() int64 { return l.offsets.start.Load() }

// End returns the offset that the next record will get.
func (l *Log) End() int64 { return l.offsets.end.Load() }

// Flushed returns the offset below which all records are durable.
func (l *Log) Flushed() int64 { return l.offsets.flushed.Load() }

// Tail returns the flushed offset, the log end offset, and the leader epoch of the last record, all from either
// before or after a concurrent truncation. The epoch is -1 if the log is empty or the epoch is unknown.
func (l *Log) Tail() (flushed, end int64, epoch int32) {
	l.tail.RLock()
	defer l.tail.RUnlock()
	flushed, end, epoch = l.Flushed(), l.End(), -1 // read Flushed before End, so that flushed <= end
	if end > l.Start() {
		epoch = l.EpochAt(end - 1)
	}
	return flushed, end, epoch
}

// Size returns the bytes of all segments.
func (l *Log) Size() int64 { return l.size.Load() }

// Segments returns the number of segments.
func (l *Log) Segments() int { return len(*l.segments.Load()) }

// Err returns a FailedError if the log is fenced, ErrClosed if it is closed, and nil otherwise.
func (l *Log) Err() error {
	if f := l.health.failure.Load(); f != nil {
		return f
	}
	if l.health.closed.Load() {
		return ErrClosed
	}
	return nil
}

func (l *Log) dirPath() string { return *l.path.Load() }

func (l *Log) active() *logSegment {
	s := *l.segments.Load()
	return s[len(s)-1]
}

func (l *Log) segmentsCopy() []*logSegment { return slices.Clone(*l.segments.Load()) }

func (l *Log) setSegments(all []*logSegment) { l.segments.Store(&all) }

// fenceLocked records err as the log's failure, unless it already has one, and returns the failure. For a
// closed log, it records nothing and returns ErrClosed, because the log's files may have been removed during
// a flush.
func (l *Log) fenceLocked(op string, err error) error {
	if l.health.closed.Load() {
		return ErrClosed
	}
	f := &FailedError{Log: l.id.String(), Op: op, Err: err}
	if !l.health.failure.CompareAndSwap(nil, f) {
		return l.health.failure.Load()
	}
	return f
}

// fence is fenceLocked for callers without the lock. It also reports the failure.
func (l *Log) fence(op string, err error) error {
	l.mu.Lock()
	err = l.fenceLocked(op, err)
	l.mu.Unlock()
	l.announce()
	return err
}

// announce counts and logs the log's failure, and calls OnFail. It does nothing if the log has not failed, or
// if health.announced is already set. The caller must not hold mu.
func (l *Log) announce() {
	f := l.health.failure.Load()
	if f == nil || l.health.announced.Swap(true) {
		return
	}
	l.dir.metrics.failures.Inc()
	if l.dir.Err() == nil { // the failure of a whole directory is logged once
		l.dir.logger.Error("log failed; it rejects appends until it is recovered",
			"log", l.id.String(), "op", f.Op, "error", f.Err, "flushed", l.Flushed(), "end", l.End(),
			"advice", "check the disk")
	}
	if l.dir.onFail != nil {
		l.dir.onFail(l, f)
	}
}

// withDefaults replaces unset options with their defaults, and limits segment.ms of a compacted log to
// max.compaction.lag.ms.
func (o LogOptions) withDefaults() LogOptions {
	if o.SegmentBytes <= 0 {
		o.SegmentBytes = 1 << 30
	}
	if o.SegmentMillis <= 0 {
		o.SegmentMillis = 7 * 24 * time.Hour.Milliseconds()
	}
	if o.SegmentIndexBytes <= 0 {
		o.SegmentIndexBytes = 10 << 20
	}
	if o.IndexIntervalBytes <= 0 {
		o.IndexIntervalBytes = 4096
	}
	if o.RetentionMillis == 0 {
		o.RetentionMillis = -1
	}
	if o.RetentionBytes == 0 {
		o.RetentionBytes = -1
	}
	if o.FlushMessages <= 0 {
		o.FlushMessages = math.MaxInt64
	}
	if o.FlushMillis <= 0 {
		o.FlushMillis = math.MaxInt64
	}
	if o.MaxCompactionLagMillis <= 0 {
		o.MaxCompactionLagMillis = math.MaxInt64
	}
	if o.Compacted { // roll in time for the maximum lag, because the cleaner skips the active segment
		o.SegmentMillis = min(o.SegmentMillis, o.MaxCompactionLagMillis)
	}
	return o
}
