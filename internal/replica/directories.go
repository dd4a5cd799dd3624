package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/storage"
)

// This file finds the logs of a broker with several data directories. The metadata names the directory of each
// replica, and a log in any other directory is an obsolete copy.
//
// While that directory is offline, the replica is offline too, and is not copied again: the disk may return, and
// the other disks may not have room. Once the directory is given up, the log counts as missing (failed.go).

// ErrDirectoryOffline means that the data directory of a replica has failed or is missing.
var ErrDirectoryOffline = fmt.Errorf("%w: the replica's data directory is offline", storage.ErrStorage)

func errOffline(directory metadata.ID) error {
	return fmt.Errorf("%w (directory.id %s)", ErrDirectoryOffline, metadata.FormatID(directory))
}

// DirectoriesChanged must be called after a directory has failed, was given up, or was accepted by the controller.
// It does not block.
func (m *Manager) DirectoriesChanged() {
	for _, p := range m.all() {
		if log := p.LocalLog(); log != nil && log.Directory().Err() != nil && p.hasLog() {
			p.fail(errOffline(log.Directory().ID()))
		}
		m.mark(p)
	}
	chans.Signal(m.wake)
}

// DirectoryAdded is SetStraysAside for a directory that has joined the set while the broker runs. It returns when
// the logs are open, so that an election can compare them.
func (m *Manager) DirectoryAdded(ctx context.Context, dir *storage.Directory) (err error) {
	ended := m.onRun(ctx, func() {
		m.applyMissedDeletions(dir)
		err = m.setStraysAside(m.img.Load(), dir.Logs())
	})
	if ended != nil {
		return ended
	}
	m.DirectoriesChanged()
	return errors.Join(err, m.Wait(ctx))
}

// recordMissedDeletion remembers a removed replica if its topic was deleted and its directory is offline. Its log would otherwise
// return as a stray, which even a full disk keeps, because the metadata may only have lost its topic.
func (m *Manager) recordMissedDeletion(dir metadata.ID, id storage.LogID) {
	if slices.Contains(m.dirs.Offline(), dir) && m.img.Load().TopicByID(id.TopicID) == nil {
		m.missedDeletions[dir] = append(m.missedDeletions[dir], id)
	}
}

func (m *Manager) applyMissedDeletions(dir *storage.Directory) {
	for _, id := range m.missedDeletions[dir.ID()] {
		if log := dir.Log(id.Topic, id.Partition); log != nil && log.ID() == id {
			m.deleteLog(log)
		}
	}
	delete(m.missedDeletions, dir.ID())
}

// onRun calls task on Run's goroutine, between two passes.
func (m *Manager) onRun(ctx context.Context, task func()) error {
	done := make(chan struct{})
	select {
	case m.tasks <- func() { task(); close(done) }:
		<-done
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// awaitsDirectoryLocked reports whether a failure must not be reported to the controller, because the replica's
// directory is offline, or has returned and Run has yet to open the log.
func (p *Partition) awaitsDirectoryLocked() bool {
	dirs := p.manager.dirs
	return errors.Is(p.failed, ErrDirectoryOffline) || slices.Contains(dirs.Offline(), p.want.directory) ||
		p.strandedIn == p.want.directory && dirs.Online(p.strandedIn) != nil
}

// locate prepares the reconciliation of a partition: it releases a log whose directory has failed, and removes
// obsolete copies. It reports false if the partition must wait for a directory or for a move.
func (m *Manager) locate(p *Partition) bool {
	p.mu.Lock()
	w, log, move, stranded := p.want, p.log, p.move, p.strandedIn
	if p.released {
		log = nil
	}
	paused := move != nil && (!move.reported || w.epoch <= move.epoch)
	if !paused {
		p.move = nil
	}
	p.mu.Unlock()
	if paused {
		return false
	}
	if log != nil && log.Directory().Err() != nil {
		m.release(p, log)
		log = nil
	}
	if m.blocked(p, &w, log) { // the partitions on other disks must not wait for this one
		m.postponed[p] = struct{}{}
		return false
	}
	if log == nil && m.awaitsDirectory(p, &w) {
		p.setStranded(w.directory, errOffline(w.directory))
		return false
	}
	online := m.dirs.Online(w.directory) != nil
	if errors.Is(p.failure(), ErrDirectoryOffline) || stranded == w.directory && online || created(stranded) && !created(w.directory) {
		p.setStranded(metadata.ID{}, nil)
	}
	if log == nil && !online && (!metadata.ReservedID(w.directory) || w.directory == metadata.ImportedDirectory) {
		p.mu.Lock()
		p.strandedIn = w.directory // the disk may still return, with the last copy
		p.mu.Unlock()
	}
	m.removeObsolete(p, &w, log, move != nil)
	if home := m.dirs.Online(w.directory); home != nil && home.Log(p.Topic, p.Index) != nil {
		m.dirs.ForgetMissing(storage.LogID{Topic: p.Topic, Partition: p.Index})
	}
	return true
}

// blocked reports whether a partition would wait for a disk, to use its open log or to remove an earlier topic's log.
func (m *Manager) blocked(p *Partition, w *want, log *storage.Log) bool {
	if log != nil {
		return log.Directory().Blocked()
	}
	return slices.ContainsFunc(m.dirs.Copies(p.Topic, p.Index), func(l *storage.Log) bool {
		return (l.ID().TopicID != p.TopicID || !w.deleted && m.outdatesLog(w.state, w.directory)) && l.RemovalWaits()
	})
}

// forgetAbandoned clears the failure of a sole replica whose loss the operator has accepted. It stands in for locate
// on a broker with one directory, which may have had another one earlier.
func (p *Partition) forgetAbandoned() {
	p.mu.Lock()
	abandoned := created(p.strandedIn) && !created(p.want.directory) && len(p.want.state.Replicas) == 1
	p.mu.Unlock()
	if abandoned {
		p.setStranded(metadata.ID{}, nil)
	}
}

// awaitsDirectory reports whether a partition's log is in an offline directory, or may be.
func (m *Manager) awaitsDirectory(p *Partition, w *want) bool {
	offline := m.dirs.Offline()
	if w.directory == metadata.ImportedDirectory {
		return len(offline) > 0 && m.dirs.Log(p.Topic, p.Index) == nil
	}
	return slices.Contains(offline, w.directory)
}

// release makes Run open the partition's log again, because its directory has failed.
func (m *Manager) release(p *Partition, log *storage.Log) {
	m.forget(log)
	delete(m.unopened, p)
	p.mu.Lock()
	p.released, p.corrupt = true, nil
	p.mu.Unlock()
	p.setStranded(log.Directory().ID(), errOffline(log.Directory().ID()))
}

func (p *Partition) failure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed
}

// setStranded replaces the partition's failure with err, which may be nil.
func (p *Partition) setStranded(directory metadata.ID, err error) {
	n := new(Notifications)
	p.mu.Lock()
	p.strandedIn, p.wasInSync = directory, false // the disk may lose records, or return as an older copy
	if err == nil || !errors.Is(p.failed, ErrDirectoryOffline) {
		p.clearFailureLocked()
	}
	if err != nil {
		p.failLocked(n, err)
	}
	p.mu.Unlock()
	n.Send()
}

// removeObsolete removes all copies of a partition's log but the current one, which is the open log if there is
// one. After a move, the other copy is deleted; otherwise it is set aside. If no copy is current, all of them stay.
func (m *Manager) removeObsolete(p *Partition, w *want, current *storage.Log, moved bool) {
	copies := m.dirs.Copies(p.Topic, p.Index)
	if len(copies) > 1 && current == nil {
		current = m.current(p, w)
	}
	if current == nil || current.Err() != nil && !metadata.ReservedID(w.directory) {
		return
	}
	for _, log := range copies {
		if log == current {
			continue
		}
		m.forget(log)
		remove := log.Directory().Discard
		if !moved {
			remove = log.Directory().Stray
			m.opts.Logger.Warn("moving aside log that has a current copy in another directory",
				"log", log.String(), "data_dir", log.Directory().Path(), "current", current.Directory().Path())
		}
		if err := remove(log); err != nil && log.Directory().Err() == nil {
			m.opts.Logger.Error("cannot remove obsolete copy of a log", "log", log.String(), "data_dir", log.Directory().Path(), "error", err)
		}
	}
}

// current returns the log that a partition should use, or nil if it has none. It reopens a log that a move has
// closed.
func (m *Manager) current(p *Partition, w *want) *storage.Log {
	if !m.dirs.Several() {
		return m.dirs.Log(p.Topic, p.Index)
	}
	home := m.dirs.Online(w.directory)
	var best *storage.Log
	for _, log := range m.dirs.Copies(p.Topic, p.Index) {
		switch {
		case log.Directory() == home && errors.Is(log.Err(), storage.ErrClosed):
			m.forget(log)
			return home.Reopen(log)
		case log.Directory() == home:
			return log
		case best == nil || p.prefers(log, best):
			best = log
		}
	}
	if best == nil || metadata.ReservedID(w.directory) {
		return best
	}
	// An operator may have moved the log's files while the node was stopped.
	if home == nil || best.ID().TopicID != p.TopicID || best.Err() != nil || p.LocalLog() != nil {
		return nil
	}
	if err := home.HandOver(best); err != nil {
		m.opts.Logger.Error("cannot use log that was found in another data directory", "log", best.String(), "data_dir", best.Directory().Path(), "error", err)
		return nil
	}
	return best
}

// prefers compares two copies of a log whose directory the metadata does not name.
func (p *Partition) prefers(a, b *storage.Log) bool {
	usable := func(l *storage.Log) bool { return l.ID().TopicID == p.TopicID && l.Err() == nil }
	if usable(a) != usable(b) {
		return usable(a)
	}
	return a.End() > b.End()
}
