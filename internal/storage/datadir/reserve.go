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

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// reserveName is the file that keeps space free; docs/development/formats/data-directory.md.
const reserveName = "reserve"

// maxReserve is the size of the reserve; on a small disk it is a sixteenth of that.
const maxReserve = 32 << 20

// reserveEvery is how often a reserve that was given up is tried again, and withoutReserveEvery one for which there has never been room.
const (
	reserveEvery        = time.Second
	withoutReserveEvery = time.Minute
)

// Reserve is a file that takes up some space of the disk. When the disk is full the node gives it up, to have room for the writes that
// delete topics, and for those of a start. Producers do not get that space: from that moment they are refused (Full), until there is room
// to take it again.
//
// The reserve is given up by a truncation of the file, not by its removal, so that the next start knows of it. A node whose disk has never
// had room for the file does without.
type Reserve struct {
	fs     vfs.FS
	dir    string
	logger *slog.Logger
	wake   chan struct{} // capacity 1: given up, or there may be room

	full   atomic.Bool // the reserve is given up
	low    atomic.Bool // and half of it is used up
	wanted atomic.Bool // a write has found no space

	inodesUnknown atomic.Bool // the file system does not count its free inodes

	mu   sync.Mutex // held across changes of the file
	held bool
	// stuck is set while the file cannot be given up; that is logged once.
	stuck bool
	left  uint64 // what was free when a write had found too little
}

// OpenReserve looks at the reserve of a data directory, and gives it up if the disk has less space than it holds: the start that follows
// has to write.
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
	return r
}

func (r *Reserve) path() string { return filepath.Join(r.dir, reserveName) }

// usage returns the size of the disk, what is free of it, and how much the reserve takes: zeros where that is not known.
func (r *Reserve) usage() (total, free, size uint64) {
	total, free, err := r.fs.Usage(r.dir)
	if err != nil {
		return 0, 0, 0
	}
	return total, free, ReserveSize(total)
}

// ReserveSize is what the reserve takes of a disk. With less than that free, the disk is full: records are refused.
func ReserveSize(total uint64) uint64 { return min(total/16, maxReserve) }

// Full reports that the disk is full: the reserve is given up.
func (r *Reserve) Full() bool { return r != nil && r.full.Load() }

// Refuses reports whether an append has to wait for space. Those to internal topics, such as the committed offsets, get half of the reserve.
func (r *Reserve) Refuses(internal bool) bool {
	return r.Full() && (!internal || r.low.Load())
}

// Release gives up the reserve for a caller that has found the disk full. It reports whether there was one: then another try is worth it.
func (r *Reserve) Release() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.held {
		return false
	}
	r.full.Store(true) // first: it is not for producers
	r.low.Store(false)
	f, err := r.fs.OpenReadWrite(r.path())
	if err == nil {
		err = errors.Join(f.Truncate(0), f.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // somebody who needed the space may have removed it
		r.full.Store(false) // so that the next write that finds no space comes here again
		if r.stuck {
			return false
		}
		r.stuck = true
		r.logger.Error("cannot release reserved disk space", "file", r.path(), "error", err,
			"advice", "remove the file manually")
		return false
	}
	r.held, r.stuck = false, false
	r.logger.Error("disk is full; rejecting produce requests", "data_dir", r.dir,
		"advice", "delete topics, lower retention.ms or retention.bytes, or add space")
	r.signal()
	return true
}

// MakeRoom is Release for a caller to whom it is the same if another has released it.
func (r *Reserve) MakeRoom() bool { return r.Release() || r.Full() }

// Room runs a write that must succeed on a full disk, too: if it finds no space, it is done once more with that of the reserve.
func (r *Reserve) Room(write func() error) error {
	err := write()
	if vfs.OutOfSpace(err) && r.MakeRoom() {
		err = write()
	}
	return err
}

// ReportFull says that a write has found no space. It does no I/O: Run gives up the reserve.
func (r *Reserve) ReportFull() {
	if r != nil && !r.full.Load() {
		r.wanted.Store(true)
		r.signal()
	}
}

func (r *Reserve) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// ReportFreed says that there may be room again.
func (r *Reserve) ReportFreed() {
	if r.Full() {
		r.signal()
	}
}

// Run gives up the reserve when a write has found the disk full, and takes it back as soon as there is room, until ctx ends. While the disk
// is full it calls free every second, which is to free space.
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
			timer.Reset(reserveEvery) // the write that has failed comes first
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

// remember takes note of what is free. A large record may have been refused while there was space for small ones: then nothing is better
// until more is free. With much free space the reason was another, as a quota: then it is the test that the reserve and some more can be written.
func (r *Reserve) remember() {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, free, size := r.usage()
	r.left = min(free, 4*size)
}

// take makes the file, if there is room for it and some more. It reports false if that has to be tried again.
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

// write gives the file its space, if there is room for more beside it. After an error it is as it was: empty if it had been given up, else not there.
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
