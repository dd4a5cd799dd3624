package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Options is what an Opener needs. Zero values stand for the defaults given with them.
type Options struct {
	FS      vfs.FS // the file system of Dir; bolt itself opens its file on the machine's file system
	Dir     string // <data>/__raft_metadata-0; it is created if needed
	Clock   clock.Clock
	Logger  *slog.Logger
	Metrics *Metrics

	WriteDeadline time.Duration // after which a StoreLogs is late; 300 ms, raft.storage.stall.timeout.ms
	HardDeadline  time.Duration // of any write; 10 s, disk.stall.timeout.ms
	Retain        int           // snapshots kept; 2

	// OnWrite is called after every write has returned; WriteLatency tells how long writes take. It must not block.
	OnWrite func()
	// OnLate is called when a StoreLogs has missed its deadline. The store then waits until the
	// write has returned, or until the owner gives it up. OnLate must not block. Without it, a
	// late write is given up at once.
	OnLate func(*LateWrite)
	// OnStall is called when a late StoreLogs was given up and the store is poisoned. The owner
	// should close the transport's instance: a raft that cannot write still answers heartbeats, and
	// a node whose disk hangs must not look alive.
	OnStall func()
	// OnDrained is called when every write of a poisoned store has returned without an error.
	// The owner can then restart raft in place: shut it down, Reset, NewRaft.
	OnDrained func()
	// MakeRoom is called when the disk is full. It frees space if it can, and reports whether
	// the write is worth another try.
	MakeRoom func() bool
	// OnFail is called once, when the store has failed for good. The owner must end the process,
	// and may do so before OnFail returns.
	OnFail func(error)
}

func (o Options) withDefaults() Options {
	if o.Clock == nil {
		o.Clock = clock.Wall{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Metrics == nil {
		o.Metrics = NewMetrics(nil)
	}
	if o.WriteDeadline == 0 {
		o.WriteDeadline = 300 * time.Millisecond
	}
	if o.HardDeadline == 0 {
		o.HardDeadline = 10 * time.Second
	}
	if o.Retain == 0 {
		o.Retain = 2
	}
	if o.OnWrite == nil {
		o.OnWrite = func() {}
	}
	if o.OnLate == nil {
		o.OnLate = (*LateWrite).GiveUp
	}
	if o.OnStall == nil {
		o.OnStall = func() {}
	}
	if o.OnDrained == nil {
		o.OnDrained = func() {}
	}
	if o.MakeRoom == nil {
		o.MakeRoom = func() bool { return false }
	}
	if o.OnFail == nil {
		o.OnFail = func(error) {}
	}
	return o
}

// Opener opens the stores of a node: OpenBolt, or Memory.Open in tests.
type Opener func(Options) (*Stores, error)

// Stores are the stores that raft.NewRaft needs. Each raft needs a new raft.LogCache in front of Log.
type Stores struct {
	// Log does not implement raft.MonotonicLogStore: raft would then also delete the entries after
	// a snapshot that it installs, and lose acknowledged ones.
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore

	store *store
}

var (
	// ErrDamaged says that the data on disk are damaged.
	ErrDamaged = errors.New("raftstore: corrupt")
	// ErrLocked says that another process has the store open.
	ErrLocked = errors.New("raftstore: in use by another process")
	// ErrStalled is returned while the store is poisoned by a write that missed its deadline.
	ErrStalled = errors.New("raftstore: the metadata log disk is stalled")
	// ErrFailed is returned after a write has failed.
	ErrFailed = errors.New("raftstore: the metadata log disk has failed")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("raftstore: closed")
)

// open puts the wrapper on a backend. The entries from index run to the last one have no gap.
// If open fails, it closes the backend.
func open(o Options, b backend, run uint64) (*Stores, error) {
	s, err := newStore(o, b)
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	sn, err := openSnapshots(o, s.fail)
	if err == nil {
		err = sn.checkReaches(run)
	}
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return &Stores{Log: logStore{s}, Stable: stableStore{s}, Snapshots: sn, store: s}, nil
}

// makeDir makes the directory of the store, and makes its entry in the parent directory durable.
// It syncs the parent even if the directory exists: an earlier process may have died before its sync.
func makeDir(o Options) error {
	if err := o.FS.MkdirAll(o.Dir); err != nil {
		return fmt.Errorf("cannot create the metadata log directory: %w", err)
	}
	protectAll(o, o.Dir)
	return syncParent(o.FS, o.Dir)
}

// protect keeps a file or directory from everybody but its owner: the keys of users are in the metadata, and earlier versions have kept passwords of
// brokers there. The node runs also where that cannot be done.
func (o Options) protect(name string) {
	if err := o.FS.Protect(name); err != nil {
		o.Logger.Warn("cannot restrict permissions of metadata files; other users can read them", "path", name, "error", err)
	}
}

// protectAll protects a directory and all that is in it.
func protectAll(o Options, dir string) {
	o.protect(dir)
	files, err := o.FS.ReadDir(dir)
	if err != nil {
		return // whoever needs them tells
	}
	for _, f := range files {
		if name := filepath.Join(dir, f.Name); f.IsDir {
			protectAll(o, name)
		} else {
			o.protect(name)
		}
	}
}

// Reset makes a poisoned store usable again. Call it after OnDrained, with raft shut down. It
// fails with ErrStalled while a late write has not returned.
func (s *Stores) Reset() error { return s.store.reset() }

// DeleteFrom deletes all entries from index on, the last ones first. It is for a restart in place
// after raftrpc's OnConflict; raft must be shut down.
func (s *Stores) DeleteFrom(index uint64) error {
	last, err := s.Log.LastIndex()
	if err != nil || last < index {
		return err
	}
	return s.Log.DeleteRange(index, last)
}

// Close closes the stores. Call it when raft is shut down and its transport is closed. It waits
// for running reads and writes, but not longer than the hard deadline: a store whose disk hangs
// stays open until the process ends.
func (s *Stores) Close() error {
	_ = s.store.syncTerm() // safety does not need it, for no answer has carried this term; but the files then show the last one
	return s.store.close()
}
