package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// remover unlinks the files that were renamed for deletion, one at a time on a dedicated goroutine. Freeing a
// large file is slow, and no other work should wait for it.
type remover struct {
	dir  *Directory
	wake chan struct{} // capacity 1: check due again

	mu     sync.Mutex
	due    []removal
	busy   bool            // the removals of the last take include a log, and have not ended
	strays map[string]bool // the paths of the stray logs, until they are removed
}

// removal is a file to be unlinked, or the directory of a log.
type removal struct {
	path  string
	at    time.Time
	tree  bool
	tried bool // an earlier attempt has failed
}

// removeAgain is the delay before a removal is retried, because it has failed or because a stray log is still
// needed. Some systems cannot remove a file while it is open.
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
	for _, d := range due {
		if d.tree && removedSuffix(d.path) == strayDirSuffix {
			r.strays[d.path] = true
		}
	}
	r.mu.Unlock()
	chans.Signal(r.wake)
}

// take dequeues the removals that are due, and returns them with the time until the next one, at most an hour.
// If the disk is full, or has little room for mirrored logs, removals are due immediately, except for stray
// logs and retries of failed removals.
func (r *remover) take() (now []removal, wait time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := time.Now()
	wait = time.Hour
	full := r.dir.reserve.Full() || r.dir.copyRoom.Load().cramped()
	early := func(d *removal) bool { return full && !d.tried && removedSuffix(d.path) != strayDirSuffix }
	r.due = slices.DeleteFunc(r.due, func(d removal) bool {
		if after := d.at.Sub(t); after > 0 && !early(&d) {
			wait = min(wait, after)
			return false
		}
		now = append(now, d)
		return true
	})
	r.busy = slices.ContainsFunc(now, func(d removal) bool { return d.tree })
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
		r.mu.Lock()
		r.busy = false
		r.mu.Unlock()
		timer.Reset(wait)
	}
}

// remove performs the due removals, and postpones those of stray logs that are still needed. If ctx ends, it
// leaves the rest for the next start. The removed logs share one write of the recovery points, because that
// file may be large.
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
	// The renamed directory shows recovery that a log was deleted, not lost. The renames must therefore be
	// durable before the files are removed.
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
	// The directories stay until the recovery points no longer list the logs. On a full disk, there may have
	// been no room to write that file until now.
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
	r.mu.Lock()
	delete(r.strays, d.path)
	r.mu.Unlock()
	if err := r.dir.fs.Remove(d.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.again("cannot remove deleted files; retrying every minute", err, d)
	}
	r.dir.reserve.ReportFreed()
}

// again schedules a retry of failed removals. It logs the failure, unless the first of them has failed before.
func (r *remover) again(failure string, err error, failed ...removal) {
	if !failed[0].tried {
		r.dir.logger.Warn(failure, "path", failed[0].path, "others", len(failed)-1, "error", err)
	}
	for i := range failed {
		failed[i].at, failed[i].tried = time.Now().Add(removeAgain), true
	}
	r.plan(failed...)
}

// runReserve releases the reserve when the disk is full and restores it afterward, until ctx ends.
func (d *Directory) runReserve(ctx context.Context) { d.reserve.Run(ctx, d.freeSpace) }

// freeSpace is called while the disk is full or nearly full. It signals the preallocator to release
// preallocated space, and starts retention. It also wakes the remover, which may then ignore
// file.delete.delay.ms (see remover.take).
func (d *Directory) freeSpace() {
	d.remover.add(0, false)
	d.preallocator.signalPressure()
	chans.Signal(d.retainNow)
}

// replaceFile replaces a file, with the space of the reserve if the disk is full.
func (d *Directory) replaceFile(name string, p []byte) error {
	return d.reserve.Room(func() error { return vfs.ReplaceFile(d.fs, name, p) })
}

// Delete closes the log and removes it from the directory immediately. The remover unlinks its files after the
// log's FileDeleteDelay, or sooner if disk space is short. Readers' slices stay valid.
func (d *Directory) Delete(l *Log) error {
	return d.removeLog(l, deleteDirSuffix, l.Options().FileDeleteDelay)
}

// Discard is Delete without the delay, for a log that has a complete copy in another directory.
func (d *Directory) Discard(l *Log) error { return d.removeLog(l, deleteDirSuffix, 0) }

// Freeing reports whether the files of a deleted log are being removed, or are about to be.
func (d *Directory) Freeing() bool {
	r := &d.remover
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	return r.busy || slices.ContainsFunc(r.due, func(due removal) bool { return due.tree && !due.at.After(now) })
}

// Stray closes a log and sets it aside, for example because it is not assigned to this broker or is outdated.
// Its files stay in a directory with the suffix -stray, so that an operator can inspect or rescue them. They
// are removed after StrayDelay, or later if DirectoryOptions.Needed reports that they are still needed.
func (d *Directory) Stray(l *Log) error { return d.removeLog(l, strayDirSuffix, d.strayDelay) }

// RemovalWaits reports whether the removal of the log would wait for its disk, although the node has others.
func (l *Log) RemovalWaits() bool {
	return l.dir.Frozen() || l.dir.set.Several() && l.maint.held()
}

// removeLog closes the log and renames its directory. The rename is not synced: if a crash undoes it, the next
// start finds the log, and the caller removes it again.
func (d *Directory) removeLog(l *Log, suffix string, keep time.Duration) error {
	l.maint.Lock() // otherwise a checkpoint could write its files into a new log with the same name
	defer l.maint.Unlock()
	if d.Log(l.id.Topic, l.id.Partition) != l {
		return nil // another call has removed it
	}
	path := filepath.Join(d.path, removedName(l.id, suffix))
	l.shut() // close the files first, because some systems cannot rename a directory with open files
	if suffix == strayDirSuffix {
		if err := d.replayLog(l); err != nil {
			d.logger.Warn("log that is moved aside may lack its last records", "log", l.id.String(), "error", err)
		}
		if err := l.restoreTopicID(); err != nil && !errors.Is(err, fs.ErrNotExist) {
			d.logger.Warn("log that is moved aside cannot be used for repairs", "log", l.id.String(), "error", err)
		}
	}
	err := d.moveLog(l.dirPath(), path)
	d.wal.Release(l.id.walKey())
	if err == nil {
		l.path.Store(&path)
	}
	// Unregister the log only after the rename, because Create may reuse the name as soon as it is free.
	d.unregister(l)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the files are already gone
	}
	if err != nil {
		return fmt.Errorf("%w: move log %s aside: %w", ErrStorage, l.id, err)
	}
	d.remover.add(keep, true, path)
	d.checkpoints.enqueue(l)
	return nil
}

// setNameFree sets aside a leftover directory that has the name of a new log.
func (d *Directory) setNameFree(id LogID) error {
	taken, path := filepath.Join(d.path, id.String()), filepath.Join(d.path, removedName(id, strayDirSuffix))
	if err := d.checkLeftover(taken); errors.Is(err, errNotALog) {
		return err
	} else if err != nil {
		d.logger.Warn("moving aside unreadable entry that has the name of a new log", "path", taken, "error", err)
	}
	if err := d.moveLog(taken, path); err != nil {
		return err
	}
	d.remover.add(d.strayDelay, true, path)
	return nil
}

var errNotALog = errors.New("not a log")

// checkLeftover returns errNotALog for an entry that only has the name of a log, such as a file, an object store or a mount
// point. Recovery ignores the same entries. Any other error means that the entry is missing or unreadable.
func (d *Directory) checkLeftover(path string) error {
	const advice = "move it out of the data directory, or use another topic name"
	info, err := d.fs.Stat(path)
	if err != nil {
		return err
	}
	if !info.IsDir {
		return fmt.Errorf("%s is a file, %w; %s", path, errNotALog, advice)
	}
	infos, err := d.fs.ReadDir(path)
	if err != nil {
		return err
	}
	other := slices.IndexFunc(infos, foreignToLog)
	if other < 0 || slices.ContainsFunc(infos, func(f vfs.FileInfo) bool { return f.Name == partitionName }) {
		return nil
	}
	return fmt.Errorf("%s is %w, and contains %s; %s", path, errNotALog, infos[other].Name, advice)
}

// moveLog renames the directory of a removed log. Some systems cannot do that while a consumer still reads one
// of its files. The files are then moved one by one, which works even if they are open.
func (d *Directory) moveLog(from, to string) error {
	err := d.fs.Rename(from, to)
	if !vfs.InUse(err) || d.fs.Mkdir(to) != nil {
		return err
	}
	infos, err := d.fs.ReadDir(from)
	moved := 0
	for err == nil && moved < len(infos) {
		name := infos[moved].Name
		if err = d.fs.Rename(filepath.Join(from, name), filepath.Join(to, name)); err == nil {
			moved++
		}
	}
	if err == nil {
		err = d.fs.Remove(from)
	}
	if err != nil && moved == 0 { // for example, at a mount point; each retry would leave another empty directory
		return errors.Join(err, d.fs.Remove(to))
	}
	return err
}

// dropSegments renames, in the given order, the files of segments that have left the log, and schedules their
// removal. The renames are durable after the next sync of the directory. After an error, it leaves the
// remaining segments for the next start, so that the log never has a gap.
func (l *Log) dropSegments(segments []*logSegment, reason string) error {
	for _, s := range segments {
		size, _ := s.extent()
		l.size.Add(-size)
		s.retire()
	}
	for _, s := range segments {
		delay := l.Options().FileDeleteDelay
		if _, end := s.extent(); 0 < end && end <= l.TieredEnd() {
			delay = 0 // the object store has these records, and Reclaim may need the space immediately
		}
		if reason == deletedByCompaction && l.Options().Copied {
			delay = 0 // a pass would otherwise double the log, and use the reserve of the other logs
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
