package storage

import (
	"errors"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/tailcache"
)

// flushJob is the data of one log that is to be made durable. A flush round fills it with beginFlush. A
// truncation builds its own jobs, only to sync their files.
type flushJob struct {
	log         *Log
	files       []flushFile
	one         [1]flushFile // backs files in the usual case of one file, to avoid an allocation
	to          point
	bytes       int64
	records     int64
	truncations uint64
	filesMade   uint64 // the log's filesMade count when the round started
	newFiles    bool
	newLog      bool
	cached      tailcache.Ref // the active segment's latest bytes in the tail cache, for a WAL entry
	writeBack   bool          // the segments must be synced; a WAL entry is not enough
	inWAL       bool          // the WAL has the bytes, and the segment is not synced

	op  string
	err error
}

// flushFile is a file with bytes to sync.
type flushFile struct {
	segment *logSegment
	handle  *handle
	size    int64
	cuts    int // logSegment.cuts when the job was filled; if it has changed by endFlush, the segment stays dirty
}

func (j *flushJob) fail(op string, err error) {
	if j.err == nil {
		j.op, j.err = op, err
	}
}

// beginFlush fills the job with the unflushed data of the log. It reports false if the log has failed, is
// closed or is being truncated, or if there is nothing to flush. Bytes that are durable in the WAL need a flush
// only if writeBack is set.
func (l *Log) beginFlush(job *flushJob) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.flush.bytes, l.mu.flush.timed = 0, false
	if l.Err() != nil || l.mu.truncating || l.mu.flush.unflushed == 0 && len(l.mu.flush.unsynced) == 0 {
		return false
	}
	if l.mu.flush.unflushed == 0 && l.mu.flush.inWAL && !l.mu.flush.writeBack {
		return false
	}
	active := l.active()
	size, end := active.extent()
	*job = flushJob{
		log: l, to: point{offset: end, base: active.base, pos: size},
		bytes: l.mu.flush.unflushed, records: l.mu.flush.records, truncations: l.tail.truncations.Load(),
		filesMade: l.mu.flush.filesMade, newFiles: l.mu.flush.filesMade != l.mu.flush.filesSynced, newLog: l.mu.flush.newLog,
		cached: active.tail.cached, writeBack: l.mu.flush.writeBack,
	}
	l.mu.flush.writeBack = false
	job.addUnsyncedLocked()
	return true
}

// addUnsyncedLocked sets the job's files to the log's unsynced segments.
func (j *flushJob) addUnsyncedLocked() {
	j.files = j.one[:0]
	for _, s := range j.log.mu.flush.unsynced {
		f := flushFile{segment: s, cuts: s.cuts}
		f.size, _ = s.extent()
		j.files = append(j.files, f)
	}
}

// open acquires a handle for each of the job's files that has none yet, and skips retired segments. After an
// error, it fails the job and reports false.
func (j *flushJob) open() bool {
	for i := range j.files {
		f := &j.files[i]
		if f.handle != nil {
			continue
		}
		h, err := f.segment.acquire()
		if errors.Is(err, ErrClosed) {
			continue // the segment was retired after the job was filled
		}
		if err != nil {
			j.fail("open for flush", err)
			return false
		}
		f.handle = h
	}
	return true
}

// release releases the job's file handles.
func (j *flushJob) release() {
	for i := range j.files {
		if f := &j.files[i]; f.handle != nil {
			f.handle.release()
		}
	}
}

// liesOn reports whether a sync of the volume covers the job's open files: a symbolic link may have
// moved a log to another disk.
func (j *flushJob) liesOn(v vfs.Volume) bool {
	return !slices.ContainsFunc(j.files, func(f flushFile) bool { return f.handle != nil && !v.Holds(f.handle.File) })
}

// sync makes the job's bytes durable. If the log has new files, it also syncs the log's directory, because a
// crash that loses a file's directory entry loses its bytes. It records any error in j.err.
func (j *flushJob) sync() {
	if j.err != nil || !j.open() {
		return
	}
	for i := range j.files {
		if j.files[i].handle == nil {
			continue
		}
		began := time.Now()
		err := j.files[i].handle.Datasync()
		j.log.dir.metrics.fsync.Observe(time.Since(began).Seconds())
		if err != nil {
			j.fail("flush", err)
			return
		}
	}
	if j.newLog {
		if err := j.log.syncFile(partitionName); err != nil {
			j.fail("flush "+partitionName, err)
			return
		}
	}
	if j.newFiles {
		if err := j.log.dir.fs.SyncDir(j.log.dirPath()); err != nil {
			j.fail("sync the log directory", err)
		}
	}
}

// syncFile makes one of the log's files durable.
func (l *Log) syncFile(name string) error {
	f, err := l.dir.fs.OpenReadWrite(l.file(name))
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Datasync()
}

// endFlush publishes the result of a flush, and reports whether the flushed offset has moved. A failed flush
// fences the log: the disk's contents are unknown, and a second sync would succeed, because the kernel marks
// the lost pages as clean. The exception is a flush that ran out of file descriptors. It has lost nothing, and
// the caller retries it.
func (l *Log) endFlush(j *flushJob) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	j.release()
	if j.err != nil && !tooManyFiles(j.err) {
		_ = l.fenceLocked(j.op, j.err) // does nothing if the log was closed in the meantime
		return false
	}
	if j.err != nil || l.Err() != nil || l.tail.truncations.Load() != j.truncations {
		l.mu.flush.writeBack = l.mu.flush.writeBack || j.writeBack
		return false // out of file descriptors, or the log was fenced, closed or truncated in the meantime
	}
	l.mu.flush.unflushed -= j.bytes
	l.mu.flush.records -= j.records
	if j.inWAL {
		return l.raiseFlushed(j.to.offset)
	}
	l.releaseWALLocked()
	for i := range j.files {
		f := &j.files[i]
		f.segment.synced = f.size
		if size, _ := f.segment.extent(); size == f.size && f.segment.cuts == f.cuts {
			f.segment.dirty.Store(false)
		}
	}
	l.mu.flush.unsynced = stillUnsynced(l.mu.flush.unsynced)
	l.mu.flush.filesSynced = j.filesMade
	l.mu.flush.newLog = l.mu.flush.newLog && !j.newLog
	l.mu.flush.durable = j.to
	return l.raiseFlushed(j.to.offset)
}

func stillUnsynced(all []*logSegment) []*logSegment {
	kept := all[:0]
	for _, s := range all {
		if s.dirty.Load() {
			kept = append(kept, s)
		}
	}
	clear(all[len(kept):])
	return kept
}

// raiseFlushed raises the flushed offset, and reports false if it is already at or above the offset to.
func (l *Log) raiseFlushed(to int64) bool {
	if to <= l.offsets.flushed.Load() {
		return false
	}
	l.offsets.flushed.Store(to)
	return true
}
