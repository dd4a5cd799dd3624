package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const boltFile = "raft.db"

// lockWait is how long opening the file waits for another process to close it.
const lockWait = time.Second

// pinnedBytes is how much of the file is locked in memory. Bolt's own option for that has no limit, and fails a write if the system refuses.
const pinnedBytes = 16 << 20

// The buckets of raft-boltdb. The first has the entries, with the index in big endian as their key;
// the second has the term and the vote.
var (
	bucketLogs   = []byte("logs")
	bucketValues = []byte("conf")
)

// boltOptions leaves the freelist out of the file. That halves the tail latency of writes, and costs
// rebuilding the list when the file is opened.
func boltOptions(readOnly bool) *bbolt.Options {
	return &bbolt.Options{
		Timeout:        lockWait,
		ReadOnly:       readOnly,
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
	}
}

// OpenBolt opens the stores of a node in a bolt file, and creates the file if needed. It first checks
// all of an existing file, so that damage is an error at the start and not a forgotten vote later.
// o.FS must be the machine's file system.
func OpenBolt(o Options) (*Stores, error) {
	o = o.withDefaults()
	if err := makeDir(o); err != nil {
		return nil, err
	}
	path := filepath.Join(o.Dir, boltFile)
	there, err := vfs.Exists(o.FS, path)
	if err != nil {
		return nil, err
	}
	run := uint64(0)
	if there {
		run, err = check(o.FS, path)
	} else {
		err = create(o.FS, path)
	}
	if err != nil {
		return nil, err
	}
	var b *raftboltdb.BoltStore
	err = catchDamage(path, func() error {
		options := raftboltdb.Options{Path: path, BoltOptions: boltOptions(false)}
		if b, err = raftboltdb.New(options); outOfSpace(err) && o.MakeRoom() {
			b, err = raftboltdb.New(options)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	backend := &boltBackend{store: b, path: path, fs: o.FS, pinned: vfs.PinFile(path, pinnedBytes)}
	backend.allocatePages()
	return open(o, backend, run)
}

// create makes an empty bolt file. It renames the complete file to its name, so that a crash never
// leaves a partial one there.
func create(f vfs.FS, path string) error {
	tmp := path + ".tmp"
	if err := f.RemoveAll(tmp); err != nil {
		return err
	}
	options := boltOptions(false)
	options.NoSync = true // one flush at the end is enough
	b, err := raftboltdb.New(raftboltdb.Options{Path: tmp, BoltOptions: options, NoSync: true})
	if err == nil {
		err = errors.Join(b.Sync(), b.Close())
	}
	if err != nil {
		return fmt.Errorf("cannot create the metadata log store: %w", err)
	}
	if err := f.Rename(tmp, path); err != nil {
		return err
	}
	return f.SyncDir(filepath.Dir(path))
}

// check reads every entry and value of a file. It returns the index from which on the entries have
// no gap up to the last one; 0 if there are no entries.
func check(f vfs.FS, path string) (run uint64, err error) {
	err = catchDamage(path, func() error {
		if _, err := checkMetas(f, path); err != nil {
			return err
		}
		return readBolt(path, func(b *raftboltdb.BoltStore, db *bbolt.DB) error {
			if err := checkPages(f, path); err != nil {
				return err
			}
			if err := checkValues(b, db); err != nil {
				return err
			}
			last := uint64(0)
			return eachIndex(db, func(index uint64) error {
				var l raft.Log
				if err := b.GetLog(index, &l); err != nil {
					return fmt.Errorf("%w: cannot read entry %d: %w", ErrDamaged, index, err)
				}
				if run == 0 || index != last+1 {
					run = index
				}
				last = index
				if err := unsealEntry(index, &l); err != nil {
					return err
				}
				return checkType(&l)
			})
		})
	})
	return run, err
}

// checkValues reads every value, also those with unknown keys: if the key of the vote is damaged, the
// vote would otherwise be forgotten without an error.
func checkValues(b getter, db *bbolt.DB) error {
	if _, _, err := loadTerm(b); err != nil {
		return err
	}
	if _, err := loadVote(b); err != nil {
		return err
	}
	return db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket(bucketValues).ForEach(func(k, v []byte) error {
			_, err := unsealValue(string(k), v)
			return err
		})
	})
}

// checkType returns an error for an entry of a type that raft cannot handle. Raft panics at a
// configuration that it cannot decode; here catchDamage turns that panic into an error.
func checkType(l *raft.Log) error {
	switch l.Type {
	case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
		return nil
	case raft.LogConfiguration:
		raft.DecodeConfiguration(l.Data)
		return nil
	default:
		return fmt.Errorf("%w: entry %d has the unknown type %d", ErrDamaged, l.Index, l.Type)
	}
}

// readBolt opens a file for reading, which also locks it against writers, and calls f with it.
func readBolt(path string, f func(*raftboltdb.BoltStore, *bbolt.DB) error) (err error) {
	b, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: boltOptions(true)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	db, err := bbolt.Open(path, 0, boltOptions(true))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return f(b, db)
}

// eachIndex calls f with the index of every entry, in order. It returns an error if the indexes do not ascend.
func eachIndex(db *bbolt.DB, f func(uint64) error) error {
	return db.View(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket(bucketLogs)
		if bucket == nil {
			return fmt.Errorf("%w: bucket %q is missing", ErrDamaged, bucketLogs)
		}
		last := uint64(0)
		c := bucket.Cursor()
		for k, _ := c.First(); k != nil; k, _ = c.Next() {
			if len(k) != 8 {
				return fmt.Errorf("%w: invalid entry key of %d bytes", ErrDamaged, len(k))
			}
			index := binary.BigEndian.Uint64(k)
			if index <= last {
				return fmt.Errorf("%w: entry %d follows entry %d", ErrDamaged, index, last)
			}
			last = index
			if err := f(index); err != nil {
				return err
			}
		}
		return nil
	})
}

// catchDamage runs f, which opens or reads a bolt file, and turns the effects of damage into an error.
// In a bolt file only the two meta pages have a checksum. A page of the wrong kind causes a panic in
// bolt, a page beyond the end of the file a memory fault.
func catchDamage(path string, f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = damaged(path, fmt.Errorf("%v", p))
		}
	}()
	err = f()
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("%w: %s; stop the chronik-server that uses this data directory, or choose another --data-dir", ErrLocked, path)
	case errors.Is(err, ErrDamaged), errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrVersionMismatch), errors.Is(err, bolterrors.ErrChecksum):
		return damaged(path, err)
	default:
		return fmt.Errorf("cannot open the metadata log store %s: %w", path, err)
	}
}

// damaged makes the error for a damaged file, which says what to do. The file must be neither repaired
// nor silently replaced: a voter that has forgotten its vote or its entries can help to elect a leader
// that lacks committed entries.
func damaged(path string, cause error) error {
	if !errors.Is(cause, ErrDamaged) {
		cause = fmt.Errorf("%w: %w", ErrDamaged, cause)
	}
	return fmt.Errorf("the metadata log store %s cannot be trusted (%w). This node does not start, because a voter that has lost its vote "+
		"could lose committed metadata. Keep a copy of the directory. For a single-node cluster, restore the whole data "+
		"directory from a backup. In a larger cluster, while all other nodes are running, restore only this directory "+
		"from this node's own backup. Without a backup, move the whole data directory away and start the node with "+
		"--replace-disk to copy its data from the other nodes", path, cause)
}
