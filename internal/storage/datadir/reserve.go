package datadir

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// reserveName is the file that keeps space free; docs/development/formats/data-directory.md.
const reserveName = "reserve"

// maxReserve is the size of the reserve. On a small disk, the reserve is a sixteenth of the disk.
const maxReserve = 32 << 20

// reserveEvery is the interval between attempts to restore a released reserve. withoutReserveEvery applies
// instead if there has never been room for one.
const (
	reserveEvery        = time.Second
	withoutReserveEvery = time.Minute
)

// Reserve is a file that sets disk space aside. When the disk is full, the node releases it to make room for
// the writes that delete topics, and for those at startup. Producers do not get that space: their appends are
// rejected (Full) until the reserve can be restored.
//
// Releasing truncates the file instead of removing it, so that the next start knows that the disk was full. A
// node whose disk has never had room for the file runs without a reserve.
type Reserve struct {
	fs     vfs.FS
	dir    string
	logger *slog.Logger
	wake   chan struct{} // capacity 1: the disk is full, or there may be room again

	full   atomic.Bool // the reserve is released
	low    atomic.Bool // less than half of the released space is left
	wanted atomic.Bool // a write has found no space

	inodesUnknown atomic.Bool // the file system does not count its free inodes

	mu   sync.Mutex // held across changes of the file
	held bool
	// stuck is set while the file cannot be released, so that this is logged only once.
	stuck bool
	left  uint64 // the free space after a write had failed; see remember
}

// OpenReserve opens the reserve of a data directory. It releases the reserve if less than its size is free,
// because startup must be able to write.
func OpenReserve(fsys vfs.FS, dir string, logger *slog.Logger) *Reserve {
	r := &Reserve{fs: fsys, dir: dir, logger: logger, wake: make(chan struct{}, 1)}
	info, err := fsys.Stat(r.path())
	if err != nil {
		return r
	}
	r.held = info.Size > 0
	r.full.Store(!r.held)
	if _, free, size := r.usage(); r.held && size > 0 && free < size {
		r.Release()
	}
	if info.Allocated < info.Size/2 { // a sparse copy reserves nothing; Run allocates the file again
		r.held = false
	}
	return r
}

func (r *Reserve) path() string { return filepath.Join(r.dir, reserveName) }

// usage returns the disk's total and free bytes, and the size of the reserve. All are 0 if unknown.
func (r *Reserve) usage() (total, free, size uint64) {
	total, free, err := r.fs.Usage(r.dir)
	if err != nil {
		return 0, 0, 0
	}
	return total, free, ReserveSize(total)
}

// ReserveSize returns the size of the reserve on a disk of total bytes. With less than that free, the disk
// counts as full.
func ReserveSize(total uint64) uint64 { return min(total/16, maxReserve) }

// Full reports whether the disk is full, so that the reserve has been released.
func (r *Reserve) Full() bool { return r != nil && r.full.Load() }

// Rejects reports whether an append must be rejected for lack of space. Appends to internal topics, such as
// offset commits, may use half of the reserve.
func (r *Reserve) Rejects(internal bool) bool {
	return r.Full() && (!internal || r.low.Load())
}

// Release releases the reserve for a caller that has found the disk full. It reports whether it freed any
// space, so that a retry is worthwhile.
func (r *Reserve) Release() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.held {
		return false
	}
	r.full.Store(true) // first, so that producers do not get the space
	r.low.Store(false)
	f, err := r.fs.OpenReadWrite(r.path())
	if err == nil {
		err = errors.Join(f.Truncate(0), f.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // an operator who needed the space may have removed it
		r.full.Store(false) // so that the next failed write tries again
		if r.stuck {
			return false
		}
		r.stuck = true
		r.logger.Error("cannot release reserved disk space", "file", r.path(), "error", err,
			"advice", "remove the file manually")
		return false
	}
	r.held, r.stuck = false, false
	r.logger.Warn("released reserved disk space, because the disk is full", "data_dir", r.dir)
	r.signal()
	return true
}

// MakeRoom is like Release, but also succeeds if the reserve has already been released.
func (r *Reserve) MakeRoom() bool { return r.Release() || r.Full() }

// Room runs a write that must succeed even on a full disk. If the write runs out of space, Room releases the
// reserve and retries it once.
func (r *Reserve) Room(write func() error) error {
	err := write()
	if vfs.OutOfSpace(err) && r.MakeRoom() {
		err = write()
	}
	return err
}

// ReportFull records that a write has run out of space. It does no I/O: Run releases the reserve.
func (r *Reserve) ReportFull() {
	if r != nil && !r.full.Load() {
		r.wanted.Store(true)
		r.signal()
	}
}

func (r *Reserve) signal() {
	chans.Signal(r.wake)
}

// ReportFreed notifies Run that there may be room again.
func (r *Reserve) ReportFreed() {
	if r.Full() {
		r.signal()
	}
}

// Run releases the reserve when a write has found the disk full, and restores it as soon as there is room,
// until ctx ends. While the disk is full, it calls free every second, which should delete what it can.
func (r *Reserve) Run(ctx context.Context, free func()) {
	if r == nil {
		return
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-timer.C:
		}
		if r.wanted.Swap(false) && r.Release() {
			r.remember()
			free()
			select {
			case <-r.wake: // from Release
			default:
			}
			timer.Reset(reserveEvery) // lets the failed write use the space before the reserve is restored
			continue
		}
		switch {
		case r.take():
			timer.Stop()
		case r.Full():
			free()
			timer.Reset(reserveEvery)
		default:
			timer.Reset(withoutReserveEvery)
		}
	}
}

// remember records the free space after a failed write. A large batch may have failed although small ones would
// fit, so the disk stays full until more than that is free. If much is free, the cause was another, such as a
// quota. The value is therefore capped, and writing the reserve serves as the test.
func (r *Reserve) remember() {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, free, size := r.usage()
	r.left = min(free, 4*size)
}

// take creates the reserve, if there is room for it and a margin. It reports false if it must be retried.
func (r *Reserve) take() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held {
		return true
	}
	total, free, size := r.usage()
	if total == 0 {
		r.full.Store(false)
		return true // nothing is known of the disk's space
	}
	r.low.Store(free < size/2)
	if free < max(size, r.left)+size/8 || r.LacksInodes() {
		return false
	}
	if err := r.write(int64(size), int64(size/8)); err != nil {
		if !vfs.OutOfSpace(err) {
			r.logger.Warn("cannot reserve disk space for use when the disk is full", "file", r.path(), "error", err)
		}
		return false
	}
	r.held, r.left = true, 0
	if r.full.Swap(false) {
		r.logger.Info("disk has free space again; accepting produce requests", "data_dir", r.dir)
	}
	return true
}

// write allocates size bytes for the file, if there is room for more bytes besides. After an error, the file is
// as before: empty if the reserve had been released, and otherwise absent.
func (r *Reserve) write(size, more int64) (err error) {
	f, err := vfs.OpenOrCreate(r.fs, r.path())
	if err != nil {
		return err
	}
	if err = vfs.Allocate(f, size+more); err == nil {
		err = f.Truncate(size)
	}
	if err == nil {
		err = f.Datasync()
	}
	if err == nil {
		return f.Close()
	}
	if r.full.Load() {
		return errors.Join(err, f.Truncate(0), f.Close())
	}
	err = errors.Join(err, f.Close())
	return cmp.Or(r.fs.Remove(r.path()), err)
}
