package storage

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// A log moves to another data directory as a copy of its files, so it keeps its segments, producer state and
// modification times. The copy grows in a staging directory of the destination, whose existence also records that
// the move was requested. docs/development/formats/data-directory.md has the steps.

const (
	moveDirSuffix = "-move"
	stagedLogName = "log" // the subdirectory with the copy
)

// MoveID identifies the log of a move. The name of a staging directory may have only a part of the topic's name.
type MoveID struct {
	TopicID   [16]byte
	Partition int32
}

// MoveID returns the ID of the log's moves.
func (id LogID) MoveID() MoveID { return MoveID{id.TopicID, id.Partition} }

// MoveName returns the name of the log's staging directory.
func (id LogID) MoveName() string {
	return removedPrefix(id, moveDirSuffix+tmpSuffix) + "." + hex.EncodeToString(id.TopicID[:]) + moveDirSuffix
}

// parseMoveName returns the ID in the name of a staging directory.
func parseMoveName(name string) (id MoveID, ok bool) {
	head, ok := strings.CutSuffix(name, moveDirSuffix)
	dot := strings.LastIndexByte(head, '.')
	if !ok || dot < 0 {
		return id, false
	}
	raw, err := hex.DecodeString(head[dot+1:])
	_, id.Partition, ok = datadir.ParseLogName(head[:dot])
	copy(id.TopicID[:], raw)
	return id, ok && err == nil && len(raw) == len(id.TopicID)
}

// IsMove reports whether an entry of a data directory belongs to an unfinished or canceled move. It is never the
// only copy of a log.
func IsMove(name string) bool {
	_, ok := parseMoveName(strings.TrimSuffix(name, tmpSuffix))
	return ok
}

// Move is a move of a log into a directory. Only Destination and Copied may be called concurrently.
type Move struct {
	ID   MoveID
	to   *Directory
	path string // the staging directory

	from   *Log                      // the log that copied describes
	copied map[string]*copiedSegment // by file name
	idle   *[]*logSegment            // the log's segments at the last Sweep
	buffer []byte
	size   atomic.Int64 // of the copy's segments
}

// BeginMove durably records that a log is to move into the directory.
func (d *Directory) BeginMove(id LogID) (*Move, error) {
	m := &Move{ID: id.MoveID(), to: d, path: filepath.Join(d.path, id.MoveName())}
	err := d.fs.Mkdir(m.path)
	if err == nil || errors.Is(err, fs.ErrExist) {
		err = d.fs.SyncDir(d.path)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: start to move log %s to %s: %w", ErrStorage, id, d.path, err)
	}
	return m, nil
}

// Moves returns the moves into the directory that have not ended, and removes the files of those that have.
func (d *Directory) Moves() (moves []*Move, err error) {
	infos, err := d.fs.ReadDir(d.path)
	for _, info := range infos {
		path := filepath.Join(d.path, info.Name)
		if id, ok := parseMoveName(info.Name); ok {
			m := &Move{ID: id, to: d, path: path}
			staged, _ := d.fs.ReadDir(filepath.Join(path, stagedLogName)) // Copy creates it, and reports other errors
			m.size.Store(segmentFileBytes(slices.Values(staged)))
			moves = append(moves, m)
		} else if IsMove(info.Name) {
			err = errors.Join(err, d.fs.RemoveAll(path))
		}
	}
	return moves, err
}

// Destination returns the directory into which the log moves.
func (m *Move) Destination() *Directory { return m.to }

// Copied returns the size of the copy's segments.
func (m *Move) Copied() int64 { return m.size.Load() }

// End durably ends a finished or canceled move, and removes the staging directory.
func (m *Move) End() error {
	d, ended := m.to, m.path+tmpSuffix
	defer d.reserve.ReportFreed()
	err := d.fs.RemoveAll(ended)
	if err == nil {
		err = d.reserve.Room(func() error { return d.fs.Rename(m.path, ended) })
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = d.fs.SyncDir(d.path)
	}
	if err == nil {
		err = d.fs.RemoveAll(ended)
	}
	return err
}

// CheckRecoverable returns an error if the log's first segment is missing, or its last one is missing or truncated. Such a log
// serves its other records while it is open, but neither it nor its copy could be opened after Move.Finish. A concurrent
// deletion or truncation can cause an error too, and a repair can end it, so the caller must retry.
func (l *Log) CheckRecoverable() error {
	segments := *l.segments.Load()
	last := segments[len(segments)-1]
	for _, s := range []*logSegment{segments[findSegment(segments, l.LocalStart())], last} {
		size, end := s.extent()
		if size == 0 { // it may have no file yet
			continue
		}
		info, err := l.dir.fs.Stat(s.path(logSuffix))
		missing := errors.Is(err, fs.ErrNotExist)
		if missing && end > l.LocalStart() || err == nil && s == last && info.Size < size {
			s.requestRepair()
			return fmt.Errorf("%w: %s is missing or truncated, so the move would take the replica offline; if no other replica has its records, "+
				"save those that consumers can still read, stop the node, and restore that file or accept the loss with 'chronik-server repair-log %s %s'",
				ErrMoveSource, s.path(logSuffix), text.ShellWord(l.dir.path), l.id)
		}
		if err != nil && !missing {
			return sourceError(err)
		}
	}
	return nil
}

// Finish closes the log, copies the rest of its files, and returns the copy as a durable log of the destination.
// The original stays in its directory, closed, even after an error. The caller decides which of the two remains: it
// deletes one, and calls Reopen if it keeps the original.
func (m *Move) Finish(ctx context.Context, l *Log) (*Log, error) {
	l.mu.Lock()
	l.mu.stopped, l.mu.flush.writeBack = true, true
	l.mu.Unlock()
	c := &l.dir.committer
	c.round.Lock()
	c.add(l)
	c.doRound()
	c.round.Unlock()
	_ = l.checkpoint() // it only shortens the recovery of the copy

	l.maint.Lock()
	defer l.maint.Unlock()
	err := l.Err()
	if err == nil {
		// Otherwise the recovery of the copy scans for abort markers, and one corrupt batch would invalidate intact indexes.
		_ = l.saveAborted(l.Flushed(), true)
		// It would also replay batches for the index and the producer state, and one corrupt header would take the log offline.
		if l.Flushed() == l.End() && l.active().writeIndex(true) == nil && l.saveLastSnapshot() == nil {
			_ = l.syncNames()
		}
	}
	l.shut()
	if err == nil {
		_, err = m.copyFiles(ctx, l, true, func(int) error { return nil })
	}
	if err != nil {
		return nil, err
	}
	moved, err := m.install(l)
	if err != nil {
		return nil, fmt.Errorf("%w: open the copy of log %s in %s: %w", ErrStorage, l.id, m.to.path, err)
	}
	return moved, nil
}

// install renames the complete copy of a closed log into place, and recovers it with the original's recovery point.
func (m *Move) install(old *Log) (*Log, error) {
	d, id := m.to, old.id
	if d.Log(id.Topic, id.Partition) != nil {
		return nil, ErrExists
	}
	l := newLog(d, id, filepath.Join(d.path, id.String()), old.Options())
	l.health.scrubDue.Store(true) // the rounds of both directories may miss it
	l.importedEnd.Store(old.ImportedEnd())
	l.cleaning.point.Store(old.cleaning.point.Load())
	l.cleaning.reach.Store(old.cleaning.reach.Load())
	l.cleaning.inheritedReach.Store(old.cleaning.inheritedReach.Load())
	l.cleaning.holes.Store(old.cleaning.holes.Load())
	if err := m.takeName(l); err != nil {
		return nil, err
	}
	opened, err := d.open(&recovery{log: l, entry: old.checkpointEntry(), known: true, flushed: old.End()}, false)
	if !opened {
		return nil, errors.Join(errors.New("the copy is not a log"), err)
	}
	l.replicated.Store(old.replicated.Load())
	l.SetRetentionBound(old.RetentionBound())
	l.cleaning.purged.Store(old.cleaning.purged.Load())
	l.cleaning.inherited.Store(old.cleaning.inherited.Load())
	l.cleaning.repairs.Store((old.PurgingRepairs() + 1) &^ 1) // a running repair ends with the old log
	old.mu.Lock()
	l.mu.producers.Inherit(old.mu.producers) // l is not shared yet
	old.mu.Unlock()
	if !d.register(l) {
		l.shut()
		return nil, ErrExists
	}
	if err == nil && l.End() != old.End() {
		err = fmt.Errorf("it ends at offset %d instead of %d", l.End(), old.End())
	}
	for _, f := range d.offsetFiles() {
		if err == nil {
			err = f.save()
		}
	}
	if err == nil {
		err = d.checkpoints.save(true)
	}
	if err != nil {
		return nil, errors.Join(err, d.Discard(l))
	}
	l.inheritCorruptions(old)
	return l, nil
}

// takeName clears what the destination knows of an earlier log with the name, and renames the copy.
func (m *Move) takeName(l *Log) error {
	d := m.to
	if err := d.forgetEarlier(l.id); err != nil {
		return err
	}
	if err := errors.Join(d.flushed.begin(l), d.forgetWAL(l.id)); err != nil {
		return err
	}
	taken, err := vfs.Exists(d.fs, l.dirPath())
	if taken {
		err = d.setNameFree(l.id)
	}
	if err != nil {
		return err
	}
	m.from = nil
	if err := d.fs.Rename(filepath.Join(m.path, stagedLogName), l.dirPath()); err != nil {
		return err
	}
	return errors.Join(d.fs.SyncDir(d.path), d.fs.SyncDir(m.path))
}

// HandOver accepts a log of another directory as the one that is missing here, after an operator has moved its files.
// The log's start offset, its imported end and its newest records may be only in this directory's files. HandOver applies
// the offsets, and returns an error if records are missing.
func (d *Directory) HandOver(l *Log) error {
	e := d.loaded.line(l.id)
	if e.id != l.id {
		return fmt.Errorf("%s has no recovery point for it", d.path)
	}
	if end := max(e.point.offset, d.walEnds[l.id.walKey()], d.flushed.left(l.id)); l.End() < end {
		return fmt.Errorf("it ends at offset %d instead of %d; stop the node, and move the log's files back to %s", l.End(), end, d.path)
	}
	if l.LocalStart() > e.start {
		return fmt.Errorf("it starts at offset %d instead of %d; stop the node, and move all of the log's files back to %s", l.LocalStart(), e.start, d.path)
	}
	l.claim()
	if err := l.TrimBefore(min(e.start, l.End())); err != nil {
		return err
	}
	if end := d.imports.ends.stored(l.id.String()); end > l.ImportedEnd() {
		l.importedEnd.Store(end)
	}
	if err := l.dir.imports.ends.save(); err != nil {
		return err
	}
	if err := l.dir.checkpoints.save(true); err != nil {
		return err
	}
	return d.forgetWAL(l.id)
}
