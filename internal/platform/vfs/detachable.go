package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"
)

// ErrDetached is wrapped by the errors of a Detachable after Detach.
var ErrDetached = errors.New("the data directory is offline")

// Detachable wraps the file system of a disk that the process must outlive. After Detach, all calls fail
// immediately, including those that are waiting for the disk, and all files are closed so that it can be unmounted.
//
// A system call cannot be interrupted, so each call runs on its own goroutine and uses its own buffer. That costs
// a goroutine switch and a copy. Transfers through File.SyscallConn are not covered.
type Detachable struct {
	fs       FS
	marker   atomic.Pointer[Marker]
	running  atomic.Int64 // goroutines that may be in a call of fs
	detached chan struct{}
	err      error // valid once detached is closed

	mu   sync.Mutex
	open map[io.Closer]struct{} // nil after Detach
}

var _ FS = (*Detachable)(nil)

// NewDetachable wraps a file system.
func NewDetachable(fs FS) *Detachable {
	return &Detachable{fs: fs, detached: make(chan struct{}), open: map[io.Closer]struct{}{}}
}

// Require sets a marker that is checked before a name is created, and when a name is not found. If the check fails, the
// file system is detached. So an empty mount point or a copy of the disk gets no files, and does not make files look deleted.
func (d *Detachable) Require(marker Marker) { d.marker.Store(&marker) }

// Detach ends all use of the disk. Only the first cause is kept. It does not block.
func (d *Detachable) Detach(cause error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open == nil {
		return
	}
	d.err = fmt.Errorf("%w: %s", ErrDetached, cause.Error()) // not wrapped: callers must not see fs.ErrNotExist or ENOSPC
	close(d.detached)
	open := d.open
	d.open = nil
	d.running.Add(1)
	go func() {
		defer d.running.Add(-1)
		for c := range open {
			_ = c.Close() // nothing depends on these files any more
		}
	}()
}

// Detached returns a channel that Detach closes.
func (d *Detachable) Detached() <-chan struct{} { return d.detached }

// Err returns nil before Detach, and afterward an error with its cause.
func (d *Detachable) Err() error {
	select {
	case <-d.detached:
		return d.err
	default:
		return nil
	}
}

// Idle reports whether no call is in progress. After Detach, it means that nothing more will reach the disk.
func (d *Detachable) Idle() bool { return d.running.Load() == 0 }

// detachable runs a call, and waits until it returns or d is detached.
func detachable[T any](d *Detachable, call func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	var none T
	d.running.Add(1) // before the check, so that Idle cannot miss this call
	if err := d.Err(); err != nil {
		d.running.Add(-1)
		return none, err
	}
	done := make(chan result, 1)
	go func() {
		value, err := call()
		if errors.Is(err, fs.ErrNotExist) {
			d.checkMarker()
		}
		d.running.Add(-1)
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		if d.Err() == nil {
			return r.value, r.err
		}
	case <-d.detached:
	}
	return none, d.err
}

func (d *Detachable) do(call func() error) error {
	_, err := detachable(d, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// checkMarker detaches the file system if the check of its marker fails, and returns Err.
func (d *Detachable) checkMarker() error {
	if marker := d.marker.Load(); marker != nil {
		if err := marker.Check(d.fs); err != nil {
			d.Detach(err)
		}
	}
	return d.Err()
}

// create runs a call that adds a name.
func (d *Detachable) create(call func() error) error {
	return d.do(func() error {
		if err := d.checkMarker(); err != nil {
			return err
		}
		return call()
	})
}

// hold runs a call that opens something, which Detach will close.
func hold[T io.Closer](d *Detachable, open func() (T, error)) (T, error) {
	return detachable(d, func() (T, error) {
		c, err := open()
		if err != nil {
			return c, err
		}
		d.mu.Lock()
		late := d.open == nil
		if !late {
			d.open[c] = struct{}{}
		}
		d.mu.Unlock()
		if late {
			_ = c.Close() // the caller has already received an error
		}
		return c, nil
	})
}

// held is something that hold has opened.
type held struct {
	d     *Detachable
	inner io.Closer
}

// Close implements io.Closer.
func (h held) Close() error {
	return h.d.do(func() error {
		h.d.mu.Lock()
		detached := h.d.open == nil
		delete(h.d.open, h.inner)
		h.d.mu.Unlock()
		if detached {
			return nil // Detach closes it
		}
		return h.inner.Close()
	})
}

func (d *Detachable) openFile(open func() (File, error)) (File, error) {
	f, err := hold(d, open)
	if err != nil {
		return nil, err
	}
	return &detachableFile{held{d, f}, f}, nil
}

// Create implements FS.
func (d *Detachable) Create(name string) (File, error) {
	return d.openFile(func() (File, error) {
		if err := d.checkMarker(); err != nil {
			return nil, err
		}
		return d.fs.Create(name)
	})
}

// OpenReadWrite implements FS.
func (d *Detachable) OpenReadWrite(name string) (File, error) {
	return d.openFile(func() (File, error) { return d.fs.OpenReadWrite(name) })
}

// Open implements FS.
func (d *Detachable) Open(name string) (File, error) {
	return d.openFile(func() (File, error) { return d.fs.Open(name) })
}

// Mkdir implements FS.
func (d *Detachable) Mkdir(name string) error {
	return d.create(func() error { return d.fs.Mkdir(name) })
}

// MkdirAll implements FS.
func (d *Detachable) MkdirAll(name string) error {
	return d.create(func() error { return d.fs.MkdirAll(name) })
}

// Remove implements FS.
func (d *Detachable) Remove(name string) error {
	return d.do(func() error { return d.fs.Remove(name) })
}

// RemoveAll implements FS.
func (d *Detachable) RemoveAll(name string) error {
	return d.do(func() error { return d.fs.RemoveAll(name) })
}

// Rename implements FS.
func (d *Detachable) Rename(oldname, newname string) error {
	return d.do(func() error { return d.fs.Rename(oldname, newname) })
}

// Link implements FS.
func (d *Detachable) Link(oldname, newname string) error {
	return d.do(func() error { return d.fs.Link(oldname, newname) })
}

// Protect implements FS.
func (d *Detachable) Protect(name string) error {
	return d.do(func() error { return d.fs.Protect(name) })
}

// SetModTime implements FS.
func (d *Detachable) SetModTime(name string, t time.Time) error {
	return d.do(func() error { return d.fs.SetModTime(name, t) })
}

// ReadDir implements FS.
func (d *Detachable) ReadDir(name string) ([]FileInfo, error) {
	return detachable(d, func() ([]FileInfo, error) {
		infos, err := d.fs.ReadDir(name)
		if err == nil {
			err = d.checkMarker()
		}
		return infos, err
	})
}

// Stat implements FS.
func (d *Detachable) Stat(name string) (FileInfo, error) {
	return detachable(d, func() (FileInfo, error) { return d.fs.Stat(name) })
}

// SyncDir implements FS.
func (d *Detachable) SyncDir(name string) error {
	return d.do(func() error {
		if err := d.fs.SyncDir(name); err != nil {
			return err
		}
		return d.checkMarker() // the sync of an empty mount point succeeds too
	})
}

// Lock implements FS.
func (d *Detachable) Lock(name string) (io.Closer, error) {
	lock, err := hold(d, func() (io.Closer, error) { return d.fs.Lock(name) })
	if err != nil {
		return nil, err
	}
	return held{d, lock}, nil
}

// Usage implements FS.
func (d *Detachable) Usage(name string) (total, free uint64, err error) {
	return d.count(d.fs.Usage, name)
}

// Inodes implements FS.
func (d *Detachable) Inodes(name string) (total, free uint64, err error) {
	return d.count(d.fs.Inodes, name)
}

func (d *Detachable) count(call func(string) (uint64, uint64, error), name string) (total, free uint64, err error) {
	n, err := detachable(d, func() (n [2]uint64, err error) {
		n[0], n[1], err = call(name)
		if err == nil { // after an unmount, these are the numbers of another file system
			err = d.checkMarker()
		}
		return n, err
	})
	return n[0], n[1], err
}

// Volume implements FS.
func (d *Detachable) Volume(name string) (Volume, error) {
	v, err := hold(d, func() (Volume, error) { return d.fs.Volume(name) })
	if err != nil {
		return nil, err
	}
	return &detachableVolume{held{d, v}, v}, nil
}

type detachableVolume struct {
	held
	volume Volume
}

// Holds implements Volume.
func (v *detachableVolume) Holds(f File) bool {
	if wrapped, ok := f.(*detachableFile); ok {
		f = wrapped.file
	}
	holds, _ := detachable(v.d, func() (bool, error) { return v.volume.Holds(f), nil }) // false after Detach
	return holds
}

// Sync implements Volume.
func (v *detachableVolume) Sync() error { return v.d.do(v.volume.Sync) }
