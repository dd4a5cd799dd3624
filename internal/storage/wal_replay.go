package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

// replay writes WAL entries into their segment files. It restores bytes only: the recovery of each log then
// rebuilds the indexes, leader epochs, producer state and transactions from them, as after any crash.
type replay struct {
	fs     vfs.FS
	dir    string
	room   func(write func() error) error // see datadir.Reserve.Room
	logs   map[wal.Key]*replayedLog
	points *checkpoint // the recovery points that the previous process left; may be nil
}

// replayedLog is the state of a replay for one log: its progress, its open segment file, and its error, if any.
type replayedLog struct {
	id      LogID // the log that now has the name; entries with another known topic id are skipped
	end     int64 // the end offset of the latest entry that was not skipped for its topic id
	segment int64
	file    vfs.File // the open file of that segment; nil if none is open
	err     error
}

func (d *Directory) newReplay() *replay {
	return &replay{fs: d.fs, dir: d.path, room: d.reserve.Room, points: d.loaded, logs: map[wal.Key]*replayedLog{}}
}

// apply is a wal.Visitor that writes an entry into its segment file, and records any error in the log's
// replayedLog. It skips an entry whose topic id differs from the log's. That is an error if the recovery points
// list the entry's topic id for the log, because partition.metadata has then changed since the last run.
func (r *replay) apply(_ int64, e *wal.Entry) {
	l := r.logs[e.Key]
	if l == nil {
		l = &replayedLog{id: r.points.identify(r.fs, r.dir, LogID{Topic: e.Topic, Partition: e.Partition})}
		r.logs[e.Key] = l
	}
	if l.id.Known() && l.id.TopicID != e.TopicID {
		if r.points.line(LogID{Topic: e.Topic, Partition: e.Partition, TopicID: e.TopicID}).id.Known() {
			l.err = fmt.Errorf("%s has a different topic id than in the last run; remove that file to restore the id", partitionName)
		}
		return
	}
	l.end = e.End
	if l.segment != e.Segment {
		l.sync()
	}
	if l.err == nil {
		l.err = r.write(l, e)
	}
}

// write writes an entry into its segment file, even if the file already seems to have the bytes: after a failed
// sync, they may be only in the page cache. If the file is missing, write recreates it if the recovery points
// show that the log still needs the entry's records. Otherwise it skips the entry.
func (r *replay) write(l *replayedLog, e *wal.Entry) error {
	if l.file == nil {
		name := filepath.Join(r.dir, l.id.String(), offsetName(e.Segment, logSuffix))
		f, err := r.fs.OpenReadWrite(name)
		if tooManyFiles(err) {
			r.sync(1)
			f, err = r.fs.OpenReadWrite(name)
		}
		if line := r.points.line(l.id); errors.Is(err, fs.ErrNotExist) && line.id.Known() && e.End > line.start {
			f, err = r.recreate(name, e.Segment)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // the segment or its log was deleted
		}
		if err != nil {
			return err
		}
		l.file, l.segment = f, e.Segment
	}
	return r.room(func() error {
		_, err := l.file.WriteAt(e.Data, e.Position)
		return err
	})
}

// recreate creates a lost segment file, because the WAL has the only copy of some of its records. It removes the
// offset index, so that recovery reads the file from its start and finds that the other records are missing.
func (r *replay) recreate(name string, base int64) (vfs.File, error) {
	f, err := r.fs.Create(name)
	if err != nil {
		return nil, err
	}
	if err := removeFiles(r.fs, filepath.Dir(name), offsetName(base, indexSuffix)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (l *replayedLog) sync() {
	if l.file != nil {
		l.err = cmp.Or(l.err, l.file.Datasync(), l.file.Close())
		l.file = nil
	}
}

// sync syncs and closes all files.
func (r *replay) sync(threads int) {
	logs := slices.SortedFunc(maps.Values(r.logs), func(a, b *replayedLog) int { return a.id.compare(b.id) })
	forEach(context.Background(), threads, logs, (*replayedLog).sync)
}

// finish syncs and closes all files, and returns the errors of all logs.
func (r *replay) finish() (err error) {
	r.sync(1)
	for _, l := range r.logs {
		err = errors.Join(err, l.err)
	}
	return err
}

// recoverWAL replays the WAL of the last run and removes it, or salvages it if it is corrupt. It returns the
// replay's result for each log. If a log cannot be written, or its directory is unexpectedly missing, the WAL
// stays on disk with that log's entries, and accepts no new ones until they are released.
func (d *Directory) recoverWAL(removed map[string]bool) (map[wal.Key]*replayedLog, error) {
	r := d.newReplay()
	err := d.wal.Recover(r.apply)
	r.sync(d.recoveryThreads)
	if errors.Is(err, wal.ErrCorrupt) {
		err = d.salvageWAL()
	}
	if err != nil {
		return nil, fmt.Errorf("recover the write-ahead log: %w", err)
	}
	d.walEnds = map[wal.Key]int64{}
	for key, l := range r.logs {
		if l.err == nil && d.expects(l.id, removed) {
			// Keep the entries of a log whose directory is missing, because its disk may not be mounted.
			_, l.err = d.fs.Stat(filepath.Join(d.path, l.id.String()))
		}
		if l.err != nil {
			d.walEnds[key] = l.end
			d.logger.Error("cannot replay the write-ahead log; keeping it, and flushing segments directly", "log", key.String(), "error", l.err)
			continue
		}
		d.wal.Release(key)
	}
	invariant.Sometimes(len(r.logs) > 0, "recovery replays the write-ahead log")
	if len(r.logs) > 0 {
		d.logger.Info("replayed the write-ahead log", "logs", len(r.logs), "bytes", d.wal.Used())
	}
	d.committer.walFailed(d.wal.Reclaim())
	return r.logs, nil
}

// expects reports whether the last run had a log of this name and did not remove it.
func (d *Directory) expects(id LogID, removed map[string]bool) bool {
	if d.loaded == nil {
		return false
	}
	_, known := d.loaded.entries[id.String()]
	return known && !removed[removedPrefix(id, deleteDirSuffix)] && !removed[removedPrefix(id, strayDirSuffix)]
}

// replayLog makes the WAL entries of a failed or closed log durable in its segments.
func (d *Directory) replayLog(l *Log) error {
	r := d.newReplay()
	r.points = nil // the recovery points loaded at startup are outdated
	r.logs[l.id.walKey()] = &replayedLog{id: l.id}
	err := d.wal.Replay(l.id.walKey(), r.apply)
	return errors.Join(err, r.finish())
}

// forgetWAL releases and revokes all WAL entries for a log's name.
func (d *Directory) forgetWAL(id LogID) error {
	d.wal.Release(id.walKey())
	return d.wal.Revoke(id.walKey())
}

// ReplayWAL writes the entries of a data directory's WAL into the segments, and then removes the WAL. No other
// process may be using the directory. If the WAL is corrupt, ReplayWAL fails and keeps it; see PlanWALSalvage.
func ReplayWAL(fsys vfs.FS, dir string) error {
	points, err := loadCheckpoint(fsys, dir)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return err
	}
	r := (&Directory{fs: fsys, path: dir, loaded: points}).newReplay()
	err = wal.Scan(fsys, dir, r.apply)
	if err := errors.Join(err, r.finish()); err != nil {
		return err
	}
	return wal.Remove(fsys, dir)
}
