package raftstore

import (
	"errors"
	"fmt"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// boltBackend is the bolt file of a running node. Bolt reads the file through a memory mapping. A page
// that the disk cannot read, or that was cut off the file, then causes a signal, which normally ends a
// Go program. All goroutines use bolt through the methods of this type, which turn that signal into an
// error.
//
// A panic in bolt may leave its locks held. After one, the methods do not call bolt again, and the file
// stays open until the process ends.
type boltBackend struct {
	store  *raftboltdb.BoltStore
	path   string
	fs     vfs.FS
	pinned *vfs.PinnedFile
	broken atomic.Pointer[error]

	allocatedAt atomic.Int64 // the file size at the last successful allocatePages
}

var _ backend = (*boltBackend)(nil)

// guard runs a call of bolt, and turns a panic or a memory fault in it into an error.
func (m *boltBackend) guard(call func() error) (err error) {
	if lost := m.broken.Load(); lost != nil {
		return *lost
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		err = fmt.Errorf("%w: bolt panicked: %v", ErrDamaged, p)
		var fault interface{ Addr() uintptr } // implemented by the runtime's error for a memory fault
		if e, ok := p.(error); ok && errors.As(e, &fault) {
			err = fmt.Errorf("%w: cannot read a page of %s: the disk has failed, or the file was truncated", ErrDamaged, m.path)
		}
		m.broken.Store(&err)
	}()
	return call()
}

// FirstIndex implements backend.
func (m *boltBackend) FirstIndex() (index uint64, err error) {
	err = m.guard(func() error {
		index, err = m.store.FirstIndex()
		return err
	})
	return index, err
}

// LastIndex implements backend.
func (m *boltBackend) LastIndex() (index uint64, err error) {
	err = m.guard(func() error {
		index, err = m.store.LastIndex()
		return err
	})
	return index, err
}

// GetLog implements backend.
func (m *boltBackend) GetLog(index uint64, l *raft.Log) error {
	return m.guard(func() error { return m.store.GetLog(index, l) })
}

// Get implements backend.
func (m *boltBackend) Get(key []byte) (value []byte, err error) {
	err = m.guard(func() error {
		value, err = m.store.Get(key)
		return err
	})
	return value, err
}

// write implements backend. Each value is a transaction of its own, and so are all entries together.
func (m *boltBackend) write(b batch) error {
	defer m.pinned.Extend()
	defer m.allocatePages()
	return m.guard(func() error {
		for _, v := range b.values {
			if err := m.store.Set([]byte(v.key), v.data); err != nil {
				return err
			}
		}
		switch {
		case len(b.entries) > 0:
			return m.store.StoreLogs(b.entries)
		case b.high > 0:
			return m.store.DeleteRange(b.low, b.high)
		}
		return nil
	})
}

// probeFile is written to find out whether the disk responds. Its content has no meaning.
const probeFile = "probe"

// probe implements backend.
func (m *boltBackend) probe() error {
	f, err := m.fs.Create(filepath.Join(filepath.Dir(m.path), probeFile))
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte{1}, 0)
	return errors.Join(err, f.Datasync(), f.Close())
}

// Close implements io.Closer.
func (m *boltBackend) Close() error { return errors.Join(m.guard(m.store.Close), m.pinned.Close()) }
