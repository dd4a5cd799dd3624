package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/tailcache"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

// Directory is one data directory: its logs, their committer, and the background work.
//
// Call OpenDirectory, then Recover once, then Run in a goroutine, and Close after Run has returned. Between
// Recover and Close, logs may be created, appended to and read, but nothing is flushed in the background
// without Run.
type Directory struct {
	fs           vfs.FS
	path         string
	id           [16]byte
	set          *Directories
	failure      func() error
	blocked      func() bool
	abandoned    atomic.Int32   // running calls that Try no longer waits for
	lingering    sync.WaitGroup // of the same calls
	metadataOnly atomic.Bool
	cordoned     atomic.Bool
	slow         atomic.Bool
	clock        clock.Clock
	logger       *slog.Logger
	metrics      *metrics
	onFlush      func(moved []*Log)
	onFail       func(*Log, error)
	onCorruption func()
	needed       func(s StrayLog, spaceShort bool) bool
	opened       time.Time // the origin of times that are stored as durations, such as flushRequest

	clean       bool
	bootID      string
	defaults    LogOptions
	walEnds     map[wal.Key]int64 // where the WAL entries end that Recover could not replay
	loaded      *checkpoint       // the recovery points of the previous process; nil if missing or corrupt
	pointsLost  bool              // at startup, the recovery-point file was corrupt, or missing although logs existed
	gapsUnknown bool              // the clean points or imported ends were lost too, so only its batches show a log's compaction
	relocated   Relocated         // the entries of loaded that come from other directories

	// recovered is set once Recover has finished. Until then, Close must not write the recovery points, because
	// those of the logs that are not open yet exist only in the file.
	recovered bool

	recoveryThreads int
	flushThreads    int
	retentionEvery  time.Duration
	expiration      atomic.Int64 // milliseconds after which idle producers are forgotten
	maxProducers    int64        // soft limit on the producers that all logs of the node track; see maxAllProducers
	producers       atomic.Int64 // approximate number of producers that all logs track
	cleanerOptions  atomic.Pointer[CleanerOptions]
	strayDelay      time.Duration

	committer     committer
	wal           *wal.Log
	tails         *tailcache.Cache
	checkpoints   checkpointer
	remover       remover
	snapshotFiles sync.Map // the *logSegment of each open *snapshotFile
	cleaner       cleaner
	watermarks    *watermarks
	clockWatch    clockWatch
	files         fileCache
	reserve       *datadir.Reserve
	lack          atomic.Pointer[lackOfSpace] // set by SetSpace; nil for SpaceForAll
	copyRoom      atomic.Pointer[copyRoom]    // nil until LimitCopies is called
	flushed       *flushedOffsets
	retainNow     chan struct{} // capacity 1: starts retention before its next interval
	reclaims      chan int64    // capacity 1: the free bytes that Reclaim has requested
	copiesCramped chan struct{} // capacity 1: starts makeRoomForCopies

	copiedSegmentBytes atomic.Int64 // 0 until SetCapacity is called; see segmentBytes
	dropCache          func()       // deletes the cached remote records; see SetCache
	onEviction         func()       // called when a log requests an eviction; see OnEviction
	trails             trails
	searches           searches
	reads              readChecks

	inheritedPurges *offsetFile
	inheritedReach  *offsetFile
	imports         imports
	preallocator    *preallocator

	mu        sync.RWMutex
	logs      map[logKey]*Log
	sorted    []*Log // the logs in name order; nil when it must be rebuilt
	missing   map[string]checkpointEntry
	deleted   map[string]uint64 // deleted logs that the recovery-point file may still list, with a sequence number
	deletions uint64
}

type logKey struct {
	topic     string
	partition int32
}

func (id LogID) key() logKey { return logKey{id.Topic, id.Partition} }

func (d *Directory) offsetFiles() []*offsetFile {
	return []*offsetFile{d.cleaner.points, d.watermarks.offsetFile, d.inheritedPurges, d.inheritedReach, d.imports.ends}
}

// SetProducerExpiration changes how long a producer must be idle before its state expires.
func (d *Directory) SetProducerExpiration(after time.Duration) {
	d.expiration.Store(after.Milliseconds())
}

// OpenDirectory reads the recovery points of a data directory, or creates their file in a new directory. It
// starts no goroutine and opens no log. The caller must hold the directory's lock (datadir.Lock).
func OpenDirectory(o DirectoryOptions) (*Directory, error) {
	set := o.Set
	if set == nil {
		set = NewDirectories(1, o.Registerer)
	}
	o.TailBytes /= int64(set.shares)
	d := &Directory{
		id: o.ID, set: set, failure: o.Failure, blocked: o.Blocked, metrics: set.metrics, searches: set.searches,
		fs: o.FS, path: o.Path, clock: o.Clock, logger: o.Logger, onFlush: o.OnFlush, onFail: o.OnFail, onCorruption: o.OnCorruption, needed: o.Needed,
		opened: time.Now(), clean: o.Clean, bootID: o.BootID, reserve: o.Reserve, retainNow: make(chan struct{}, 1), defaults: o.Defaults,
		reclaims:        make(chan int64, 1),
		copiesCramped:   make(chan struct{}, 1),
		recoveryThreads: cmp.Or(o.RecoveryThreads, 8), flushThreads: cmp.Or(o.FlushThreads, 8),
		retentionEvery: cmp.Or(o.RetentionInterval, 5*time.Minute),
		strayDelay:     cmp.Or(o.StrayDelay, 10*time.Minute),
		maxProducers:   maxAllProducers,
		logs:           map[logKey]*Log{}, missing: map[string]checkpointEntry{}, deleted: map[string]uint64{},
	}
	d.metadataOnly.Store(o.MetadataOnly)
	d.SetProducerExpiration(cmp.Or(o.ProducerExpiration, 24*time.Hour))
	if d.clock == nil {
		d.clock = clock.Wall{}
	}
	if d.logger == nil {
		d.logger = slog.New(slog.DiscardHandler)
	}
	d.files.max = cmp.Or(o.MaxOpenFiles, max(1, filesKeptOpen(vfs.FileLimit())/set.shares))
	d.files.exceeded = make(chan struct{}, 1)
	d.initWAL(&o)
	d.trails.parts = make([]*trailMarks, trailParts)
	d.committer = committer{dir: d, threads: d.flushThreads, onRound: o.OnRound, wake: make(chan struct{}, 1), round: newIOMutex()}
	var err error
	if d.committer.volumeSync, err = openVolumeSync(d.fs, d.path, cmp.Or(o.VolumeSyncLogs, defaultVolumeSyncLogs)); err != nil {
		return nil, err
	}
	d.checkpoints = checkpointer{dir: d, interval: cmp.Or(o.CheckpointInterval, time.Second), wake: make(chan struct{}, 1), writing: newIOMutex()}
	if d.checkpoints.volumeSync, err = openVolumeSync(d.fs, d.path, cmp.Or(o.VolumeSyncLogs, defaultVolumeSyncLogs)); err != nil {
		return nil, errors.Join(err, d.committer.volumeSync.close())
	}
	d.remover = remover{dir: d, wake: make(chan struct{}, 1), strays: map[string]bool{}}
	d.reads = newReadChecks(d)
	d.cleaner = newCleaner(d, o.Cleaner)
	d.watermarks = newWatermarks(d, o.WatermarkInterval)
	d.inheritedPurges, d.inheritedReach = newInheritedPurges(d), newInheritedReach(d)
	d.imports = newImports(d)
	d.preallocator = newPreallocator(d)
	d.clockWatch = newClockWatch(d)
	if o.Set == nil {
		set.Add(d)
	}
	if d.flushed, err = openFlushed(d.fs, d.path); err != nil {
		d.logger.Warn("cannot read the flushed offsets of the last run; recovering from the recovery points only", "error", err)
		// The next start must not find offsets that this run has not kept up to date.
		if err := d.fs.Remove(filepath.Join(d.path, flushedName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("remove %s: %w", filepath.Join(d.path, flushedName), err)
		}
	}
	d.checkpoints.starts.load(d)
	return d, d.loadCheckpoint()
}

// loadCheckpoint reads the recovery points. In a directory that has neither their file nor any log, it creates
// the file, because recovery may mistake a torn write for corruption if it finds logs without that file.
func (d *Directory) loadCheckpoint() error {
	var err error
	d.loaded, err = loadCheckpoint(d.fs, d.path)
	if errors.Is(err, ErrCorrupt) {
		d.logger.Warn("recovery points are corrupt; scanning all logs", "data_dir", d.path, "error", err)
		d.clean, d.pointsLost = false, true
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", filepath.Join(d.path, checkpointName), err)
	}
	if d.loaded != nil {
		return nil
	}
	infos, err := d.fs.ReadDir(d.path)
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	for _, info := range infos {
		if _, _, ok := datadir.ParseLogName(info.Name); ok && info.IsDir {
			d.clean, d.pointsLost = false, true
			return nil
		}
	}
	if err := d.checkpoints.save(true); err != nil {
		return fmt.Errorf("write %s: %w", filepath.Join(d.path, checkpointName), err)
	}
	return nil
}

// Run does the background work until ctx ends, and returns when all its goroutines have ended:
//
//   - committer: rounds of flushes (committer.go, wal_commit.go, volume_sync.go). It raises flushed offsets
//     and calls OnFlush. During a round, up to FlushThreads goroutines sync segment files.
//   - checkpointer: the recovery points, and what must be written before them (checkpointer.go).
//   - retention: deletes old segments and expires idle producers (retention.go).
//   - remover: unlinks the files of deleted logs and segments (remove.go).
//   - cleaner: compacts logs, one after the other, and replaces their sealed segments (cleaner.go).
//   - watermarks: stores the high watermarks of replicated logs (watermarks.go).
//   - readChecks: rereads records that a consumer could not read (unreadable.go).
//   - scrub: rereads the flushed records to find corruption (scrub.go).
//   - aging: marks writes as no longer recent, so that reads verify them (verified_read.go).
//   - reserve: keeps space for a full disk (datadir.Reserve).
//   - preallocator: releases preallocated space (preallocate.go).
//   - file cache: closes the idle segment files that exceed its limit (files.go).
func (d *Directory) Run(ctx context.Context) error {
	var parts sync.WaitGroup
	for _, run := range []func(context.Context){
		d.committer.run, d.checkpoints.run, d.runRetention, d.remover.run, d.cleaner.run, d.watermarks.run,
		d.reads.run, d.runScrub, d.runAging, d.runReserve, d.preallocator.run, d.files.run,
	} {
		parts.Go(func() { run(ctx) })
	}
	parts.Wait()
	return nil
}

// Logs returns all logs in name order. The slice is shared and must not be changed.
func (d *Directory) Logs() []*Log {
	d.mu.RLock()
	sorted := d.sorted
	d.mu.RUnlock()
	if sorted != nil {
		return sorted
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.sorted == nil {
		d.sorted = make([]*Log, 0, len(d.logs))
		for _, l := range d.logs {
			d.sorted = append(d.sorted, l)
		}
		slices.SortFunc(d.sorted, func(a, b *Log) int { return a.id.compare(b.id) })
	}
	return d.sorted
}

// Log returns the log of a partition, nil if there is none.
func (d *Directory) Log(topic string, partition int32) *Log {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.logs[logKey{topic, partition}]
}

// Path returns the data directory.
func (d *Directory) Path() string { return d.path }

// FS returns the directory's file system, whose calls fail once the directory is offline.
func (d *Directory) FS() vfs.FS { return d.fs }

// ID returns the directory's ID.
func (d *Directory) ID() [16]byte { return d.id }

// Set returns the directories of the node.
func (d *Directory) Set() *Directories { return d.set }

// Err returns why the directory's disk can no longer be used, or nil.
func (d *Directory) Err() error {
	if d.failure == nil {
		return nil
	}
	return d.failure()
}

// Usage returns the total and the free bytes of the file system that holds the directory; zeros where unknown.
func (d *Directory) Usage() (total, free uint64, err error) { return d.fs.Usage(d.path) }

// Missing returns the logs that had records at the last checkpoint and were not removed, but whose directories
// Recover did not find. They may have been moved, or a different disk may be mounted, so the caller must not
// assume that they were empty. Create removes a log from this list.
func (d *Directory) Missing() []LogID {
	d.mu.RLock()
	defer d.mu.RUnlock()
	ids := make([]LogID, 0, len(d.missing))
	for _, e := range d.missing {
		ids = append(ids, e.id)
	}
	return ids
}

// ForgetMissing removes a log from Missing, because it was found elsewhere or a new log replaces it.
func (d *Directory) ForgetMissing(id LogID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, missing := d.missing[id.String()]; missing {
		delete(d.missing, id.String())
		d.deletions++
		d.deleted[id.String()] = d.deletions
		d.checkpoints.signal()
	}
}

func (d *Directory) count() int {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return len(d.logs)
}

func (d *Directory) lost() map[string]checkpointEntry {
	d.mu.RLock()
	defer d.mu.RUnlock()
	all := make(map[string]checkpointEntry, len(d.missing))
	for name, e := range d.missing {
		all[name] = e
	}
	return all
}

// register adds a log to the directory. It reports false if the name is taken.
func (d *Directory) register(l *Log) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, taken := d.logs[l.id.key()]; taken {
		return false
	}
	d.logs[l.id.key()] = l
	d.sorted = nil
	return true
}

func (d *Directory) unregister(l *Log) bool {
	l.mu.Lock()
	l.countProducersLocked()
	l.mu.Unlock()
	d.flushed.forget(l)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.logs[l.id.key()] != l {
		return false
	}
	delete(d.logs, l.id.key())
	d.deletions++
	d.deleted[l.id.String()] = d.deletions
	d.sorted = nil
	return true
}

// deletedLogs returns the deleted logs that the recovery-point file may still list, each with the sequence
// number of its deletion.
func (d *Directory) deletedLogs() map[string]uint64 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return maps.Clone(d.deleted)
}

// forgetDeleted drops the deletions that the durable recovery-point file now reflects.
func (d *Directory) forgetDeleted(gone map[string]uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.deleted, func(name string, n uint64) bool { return gone[name] == n })
}

// Create creates an empty log: a directory with its partition.metadata. The first append creates the first
// segment. The log is durable after SyncCreated, or once one of its records is flushed.
func (d *Directory) Create(id LogID, o LogOptions) (*Log, error) {
	if d.reserve.LacksInodes() {
		return nil, fmt.Errorf("%w: create log %s: out of inodes: %w", ErrStorage, id, errDiskFull)
	}
	if err := d.forgetEarlier(id); err != nil {
		return nil, err
	}
	path := filepath.Join(d.path, id.String())
	l := newLog(d, id, path, o)
	l.mu.flush.newLog, l.mu.flush.filesMade = true, 1
	l.beginAt(0)
	if !d.register(l) {
		return nil, fmt.Errorf("%w: %s", ErrExists, id)
	}
	err := d.flushed.begin(l)
	if err == nil {
		err = d.forgetWAL(id) // revokes the WAL entries of an earlier log with this name
	}
	if err == nil {
		err = d.fs.Mkdir(path)
	}
	if errors.Is(err, fs.ErrExist) { // a leftover directory has the name, for example after a failed removal
		if err = d.setNameFree(id); err == nil {
			err = d.fs.Mkdir(path)
		}
	}
	made := err == nil
	if made {
		err = writePartitionMetadata(d.fs, filepath.Join(path, partitionName), id.TopicID)
	}
	if vfs.OutOfSpace(err) {
		d.reserve.ReportFull()
	}
	if err != nil {
		d.unregister(l)
		l.health.closed.Store(true)
		if made {
			_ = d.fs.RemoveAll(path)
		}
		return nil, fmt.Errorf("%w: create log %s: %w", ErrStorage, id, err)
	}
	d.checkpoints.enqueue(l)
	return l, nil
}

// forgetEarlier removes an earlier log with the same name from the recovery points and the offset files. Otherwise
// recovery could mistake a new log for the old one, and report missing records.
func (d *Directory) forgetEarlier(id LogID) error {
	d.ForgetMissing(id)
	d.mu.RLock()
	_, again := d.deleted[id.String()]
	d.mu.RUnlock()
	if again {
		if err := d.checkpoints.save(true); err != nil {
			return fmt.Errorf("%w: recreate log %s: %w", ErrStorage, id, err)
		}
	}
	for _, f := range d.offsetFiles() {
		if err := f.forget(id.String()); err != nil {
			return fmt.Errorf("create log %s: %w", id, err)
		}
	}
	return nil
}

// beginAt makes the log start and end at offset, with one empty segment whose file does not exist yet.
func (l *Log) beginAt(offset int64) {
	s := newSegment(l, offset)
	s.noFile = true
	l.setSegments([]*logSegment{s})
	l.offsets.start.Store(offset)
	l.offsets.end.Store(offset)
	l.offsets.flushed.Store(offset)
	l.offsets.watermark.Store(offset)
	l.mu.flush.durable = point{offset: offset, base: offset}
	l.mu.checkpoint.recovery = l.mu.flush.durable
	l.mu.checkpoint.noProducers = offset
}

// SyncCreated makes all logs that were created so far durable, by syncing the recovery-point file and the data
// directory. It need not sync each partition.metadata, because recovery restores a lost topic id from the
// recovery-point file.
func (d *Directory) SyncCreated() error {
	if err := d.checkpoints.save(true); err != nil {
		return fmt.Errorf("%w: sync new logs: %w", ErrStorage, err)
	}
	return nil
}

// Flush runs a flush round for all logs, which makes their earlier appends durable. It returns an error only if
// ctx ends before the round starts. The failure of a log is reported through Log.Err and OnFail. A log that is
// being truncated, or whose flush runs out of file descriptors, may remain unflushed.
func (d *Directory) Flush(ctx context.Context) error {
	select {
	case d.committer.round <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer d.committer.round.Unlock()
	for _, l := range d.Logs() {
		d.committer.enqueue(l)
	}
	d.committer.doRound()
	return nil
}

// forEach calls f for each item, on at most threads goroutines, and waits for all calls. It starts no further
// call after ctx has ended.
func forEach[T any](ctx context.Context, threads int, items []T, f func(T)) {
	parallel(threads, len(items), func(i int) {
		if ctx.Err() == nil {
			f(items[i])
		}
	})
}

// parallel calls f with 0 to n-1, on at most threads goroutines, and waits for all calls.
func parallel(threads, n int, f func(i int)) {
	var next atomic.Int64
	work := func() {
		for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
			f(i)
		}
	}
	var helpers sync.WaitGroup
	for range min(threads, n) - 1 {
		helpers.Go(work)
	}
	work()
	helpers.Wait()
}
