package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// remover unlinks files that were renamed to be deleted, one after the other and in a goroutine of its own: a file system takes
// long to free a large file, and no other work waits for that.
type remover struct {
	dir  *Directory
	wake chan struct{} // capacity 1: due has changed

	mu  sync.Mutex
	due []removal
}

// removal is a file to be unlinked, or the directory of a log.
type removal struct {
	path  string
	at    time.Time
	tree  bool
	tried bool // a try has failed
}

// removeAgain is the pause before another try to remove a file: some systems refuse it while the file is open.
const removeAgain = time.Minute

func (r *remover) add(after time.Duration, tree bool, paths ...string) {
	at := time.Now().Add(after)
	due := make([]removal, 0, len(paths))
	for _, p := range paths {
		due = append(due, removal{path: p, at: at, tree: tree})
	}
	r.plan(due...)
}

func (r *remover) plan(due ...removal) {
	r.mu.Lock()
	r.due = append(r.due, due...)
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// take returns what is due, and the time until more is. On a full disk all deleted files are due at once.
func (r *remover) take() (now []removal, wait time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := time.Now()
	wait = time.Hour
	full := r.dir.reserve.Full()
	early := func(d *removal) bool { return full && !d.tried && removedSuffix(d.path) != strayDirSuffix }
	r.due = slices.DeleteFunc(r.due, func(d removal) bool {
		if after := d.at.Sub(t); after > 0 && !early(&d) {
			wait = min(wait, after)
			return false
		}
		now = append(now, d)
		return true
	})
	return now, wait
}

func (r *remover) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-timer.C:
		}
		due, wait := r.take()
		r.remove(ctx, due)
		timer.Reset(wait)
	}
}

// remove removes what is due, until ctx ends; the next start removes the rest. Deleted logs share what their removal has to write: that may be much, and on a
// full disk all wait for the space.
func (r *remover) remove(ctx context.Context, due []removal) {
	var logs []removal
	for _, d := range due {
		switch {
		case ctx.Err() != nil:
			return
		case d.tree && r.dir.isNeeded(d.path):
			d.at = time.Now().Add(removeAgain)
			r.plan(d)
		case d.tree:
			logs = append(logs, d)
		default:
			r.unlink(d)
		}
	}
	if len(logs) == 0 {
		return
	}
	// Recovery knows by the name of the directory that a log was deleted, and is not lost. So the names must be durable before the files go.
	if err := r.dir.fs.SyncDir(r.dir.path); err != nil {
		r.again("cannot sync data directory; keeping the files of deleted logs and retrying every minute", err, logs...)
		return
	}
	for _, d := range logs {
		infos, _ := r.dir.fs.ReadDir(d.path)
		for _, info := range infos {
			if ctx.Err() != nil {
				return
			}
			_ = r.dir.fs.Remove(filepath.Join(d.path, info.Name))
		}
		r.dir.reserve.ReportFreed()
	}
	// The directories themselves stay until the logs are not in the recovery points. On a full disk there may be room to write them only now.
	if err := r.dir.checkpoints.save(true); err != nil {
		r.again("cannot write recovery points; keeping the empty directories of deleted logs and retrying every minute", err, logs...)
		return
	}
	for _, d := range logs {
		r.unlink(d)
	}
}

// unlink removes a file or an empty directory.
func (r *remover) unlink(d removal) {
	if err := r.dir.fs.Remove(d.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.again("cannot remove deleted files; retrying every minute", err, d)
	}
	r.dir.reserve.ReportFreed()
}

// again plans another try of removals that have failed. The first failure is logged.
func (r *remover) again(failure string, err error, failed ...removal) {
	if !failed[0].tried {
		r.dir.logger.Warn(failure, "path", failed[0].path, "others", len(failed)-1, "error", err)
	}
	for i := range failed {
		failed[i].at, failed[i].tried = time.Now().Add(removeAgain), true
	}
	r.plan(failed...)
}

// runReserve gives up the reserve of a full disk, and takes it back, until ctx ends.
func (d *Directory) runReserve(ctx context.Context) { d.reserve.Run(ctx, d.freeSpace) }

// freeSpace is called while the disk is full: what was deleted goes at once, not after file.delete.delay.ms, and retention runs.
func (d *Directory) freeSpace() {
	d.remover.add(0, false)
	d.preallocator.signalPressure()
	select {
	case d.retainNow <- struct{}{}:
	default:
	}
}

// replaceFile replaces a file, with the space of the reserve if the disk is full.
func (d *Directory) replaceFile(name string, p []byte) error {
	return d.reserve.Room(func() error { return vfs.ReplaceFile(d.fs, name, p) })
}

// Delete takes the log out of the directory at once. The remover unlinks its files after the log's FileDeleteDelay. Slices of
// readers stay valid.
func (d *Directory) Delete(l *Log) error {
	return d.removeLog(l, deleteDirSuffix, l.Options().FileDeleteDelay)
}

// Stray takes a log that belongs to no topic, or has failed, out of the directory, and keeps its files for StrayDelay, or as long as they are needed, in a
// directory whose name ends with -stray: an operator can look at them, or move them.
func (d *Directory) Stray(l *Log) error { return d.removeLog(l, strayDirSuffix, d.strayDelay) }

// isNeeded reports whether the directory of a log that was set aside is to stay. Where space is short, what others need it for comes first.
func (d *Directory) isNeeded(path string) bool {
	name := filepath.Base(path)
	if d.needed == nil || removedSuffix(name) != strayDirSuffix || d.reserve.Full() || d.lack.Load() != nil {
		return false
	}
	p, err := vfs.ReadFile(d.fs, filepath.Join(path, partitionName))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist) // a disk that fails, or has too many open files, does not say whose they are
	}
	topic, partition, ok := datadir.ParseLogName(name[:strings.LastIndexByte(name, '.')])
	id, err := decodePartitionMetadata(p)
	return ok && err == nil && d.needed(LogID{Topic: topic, Partition: partition, TopicID: id})
}

// removeLog ends the log and renames its directory. The rename is not synced: if a crash undoes it, the log still belongs to no
// topic, and is removed again.
func (d *Directory) removeLog(l *Log, suffix string, keep time.Duration) error {
	l.maint.Lock() // else a checkpoint could write its files into a new log of the same name
	defer l.maint.Unlock()
	if d.Log(l.id.Topic, l.id.Partition) != l {
		return nil // another call has removed it
	}
	path := filepath.Join(d.path, removedName(l.id, suffix))
	l.shut() // before the rename: some systems do not rename what holds an open file
	if suffix == strayDirSuffix {
		if err := d.replayLog(l); err != nil {
			d.logger.Warn("log that is moved aside may lack its last records", "log", l.id.String(), "error", err)
		}
	}
	err := d.moveLog(l.dirPath(), path)
	d.wal.Release(l.id.walKey())
	if err == nil {
		l.path.Store(&path)
	}
	// Last: as soon as the name is free, Create may make a directory of that name.
	d.unregister(l)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the files have gone already
	}
	if err != nil {
		return fmt.Errorf("%w: move log %s aside: %w", ErrStorage, l.id, err)
	}
	d.remover.add(keep, true, path)
	d.checkpoints.enqueue(l)
	return nil
}

// setNameFree sets the directory aside that has the name of a log and belongs to none.
func (d *Directory) setNameFree(id LogID) error {
	path := filepath.Join(d.path, removedName(id, strayDirSuffix))
	if err := d.moveLog(filepath.Join(d.path, id.String()), path); err != nil {
		return err
	}
	d.remover.add(d.strayDelay, true, path)
	return nil
}

// moveLog renames the directory of a log that was removed. Some systems refuse that while a consumer still reads one of its
// files. Then the files move one by one: a file may be renamed while it is open.
func (d *Directory) moveLog(from, to string) error {
	err := d.fs.Rename(from, to)
	if !vfs.InUse(err) || d.fs.Mkdir(to) != nil {
		return err
	}
	infos, err := d.fs.ReadDir(from)
	if err != nil {
		return err
	}
	for _, info := range infos {
		if err := d.fs.Rename(filepath.Join(from, info.Name), filepath.Join(to, info.Name)); err != nil {
			return err
		}
	}
	return d.fs.Remove(from)
}

// dropSegments renames the files of segments that have left the list, in the order given, and has them unlinked later. The
// renames are durable when the directory has been synced. After an error the other segments stay, for the next start to drop,
// so that the log never has a hole.
func (l *Log) dropSegments(segments []*logSegment, reason string) error {
	for _, s := range segments {
		size, _ := s.extent()
		l.size.Add(-size)
		s.retire()
	}
	for _, s := range segments {
		delay := l.Options().FileDeleteDelay
		if _, end := s.extent(); 0 < end && end <= l.TieredEnd() {
			delay = 0 // nothing is lost, and Reclaim must see the space
		}
		for _, suffix := range segmentSuffixes {
			name := s.path(suffix)
			err := l.dir.fs.Rename(name, name+deletedSuffix)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return err
			}
			l.dir.remover.add(delay, false, name+deletedSuffix)
		}
		l.dir.metrics.deleted.WithLabelValues(reason).Inc()
	}
	return nil
}
