package wal

import (
	"container/list"
	"errors"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	minSize = 8 * blockSize
	maxSize = 1 << 30
	// growStep bounds the zeros that are written ahead of the frames during the first lap. A sync of blocks that
	// were written before changes no metadata, so it needs no commit of the file system's journal.
	growStep = 1 << 20
	// aheadStep is how much one call of GrowAhead writes. A round that becomes due meanwhile waits for it.
	aheadStep = 256 << 10
	// retryAfter is the pause after an I/O error.
	retryAfter = 10 * time.Second
)

// zeros is never written, so it takes no memory.
var zeros [growStep]byte

// Options configure a Log.
type Options struct {
	FS       vfs.FS
	Dir      string // the data directory
	Size     int64  // of the ring, in bytes
	MaxFrame int    // in bytes
	MaxHeld  int    // how many partitions may have held entries
	// Replace replaces a file atomically, like vfs.ReplaceFile.
	Replace func(name string, p []byte) error
}

type state int

const (
	absent state = iota // there are no files
	active
	sealed
)

// Log is the WAL of a data directory.
type Log struct {
	opts Options

	// These belong to the writer.
	file      vfs.File
	allocated int64     // the length of the file
	goal      int64     // the length that GrowAhead works toward
	frame     []byte    // the next frame
	committed int64     // bytes since the last call of Due
	retryAt   time.Time // no file is created or removed before it

	// saving serializes changes of the checkpoint file. It is a channel because it is held across I/O.
	saving chan struct{}

	mu         sync.Mutex // guards the rest; never held across I/O
	state      state
	ring       ring
	end        int64 // the position of the next frame
	partitions map[Key]*partition
	queue      list.List // of the held partitions that Due has not returned, oldest first
	held       int       // partitions with held entries
	savedAt    time.Time // of the checkpoint file
	freed      bool      // entries were released since Reclaim last looked for space
}

// New returns the WAL of a directory, without any I/O.
func New(o Options) *Log {
	o.Size = min(max(o.Size/blockSize*blockSize, minSize), maxSize)
	return &Log{opts: o, frame: make([]byte, frameHeaderSize), saving: make(chan struct{}, 1), partitions: map[Key]*partition{}}
}

// Prepare creates the files if there are none.
func (w *Log) Prepare() (err error) {
	w.mu.Lock()
	create := w.state == absent && !time.Now().Before(w.retryAt)
	if create {
		w.state, w.ring, w.end = active, ring{salt: rand.Uint64(), size: w.opts.Size}, 0
	}
	w.mu.Unlock()
	if !create {
		return nil
	}
	w.allocated, w.goal = 0, 0
	if w.file, err = w.opts.FS.Create(filepath.Join(w.opts.Dir, FileName)); err == nil {
		err = w.grow(0)
	}
	if err == nil {
		err = w.save()
	}
	return w.sealOn(err)
}

// Add copies an entry into the next frame and holds it, unless the WAL has no room. The caller must call Commit
// after a successful Add.
func (w *Log) Add(e *Entry) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	size := len(w.frame) + e.size()
	if w.state != active || size > w.opts.MaxFrame || w.end+padded(size) > w.ring.start+w.ring.size {
		return false
	}
	if w.held >= w.opts.MaxHeld && !w.partitions[e.Key].held() {
		return false
	}
	w.holdLocked(e.Key, w.end)
	w.frame = e.appendTo(w.frame)
	return true
}

// Commit makes the added entries durable. After an error, a crash may or may not replay them.
func (w *Log) Commit() error {
	w.mu.Lock()
	r, pos := w.ring, w.end
	w.mu.Unlock()
	frame := finishFrame(w.frame, r.salt, pos)
	w.frame = frame[:frameHeaderSize]
	end := pos + int64(len(frame))
	if err := w.grow(end); err != nil {
		return w.sealOn(err)
	}
	if err := wrap(w.file.WriteAt, frame, pos, r.size); err != nil {
		return w.sealOn(err)
	}
	if err := w.file.Datasync(); err != nil {
		return w.sealOn(err)
	}
	w.committed += end - pos
	w.mu.Lock()
	defer w.mu.Unlock()
	w.end = end
	return nil
}

// grow durably extends the file beyond position end before a frame is written there. A file that ends with or inside
// a frame has therefore been truncated, unless it has the size of the ring.
func (w *Log) grow(end int64) error {
	if w.allocated >= min(end+blockSize, w.opts.Size) {
		return nil
	}
	return w.extend(end + min(max(end, minSize), growStep))
}

// ShouldGrow reports whether GrowAhead has work. That starts when frames fill half of the file, and ends when they
// fill a quarter, so a WAL that is hardly used stays small.
func (w *Log) ShouldGrow() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.state != active || w.allocated == w.opts.Size {
		return false
	}
	if w.allocated < 2*w.end {
		w.goal = 4 * w.end
	}
	return w.allocated < w.goal
}

// GrowAhead extends the file by one step, so that Commit does not have to. The caller has checked ShouldGrow.
func (w *Log) GrowAhead() error {
	return w.sealOn(w.extend(min(w.allocated+aheadStep, w.goal)))
}

// extend durably fills the file with zeros up to a length, or up to the size of the ring.
func (w *Log) extend(length int64) error {
	from, to := w.allocated, min(length, w.opts.Size)
	for at := from; at < to; at += growStep {
		if _, err := w.file.WriteAt(zeros[:min(growStep, to-at)], at); err != nil {
			return err
		}
	}
	err := w.file.Datasync()
	if err == nil {
		w.allocated = to
		_ = vfs.DropCache(w.file, from, to-from) // else a small frame could dirty a large folio of the page cache
	}
	return err
}

// sealOn seals the WAL if err is not nil, and returns err.
func (w *Log) sealOn(err error) error {
	if err != nil {
		w.retryAt = time.Now().Add(retryAfter)
		w.seal()
	}
	return err
}

func (w *Log) seal() {
	if w.file != nil {
		_ = w.file.Close() // every committed frame was synced
		w.file = nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.state == active {
		w.state = sealed
	}
}

// Used returns how many bytes a recovery would read.
func (w *Log) Used() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(0, w.end-w.ring.start)
}

// Close seals the WAL, and removes its files unless entries are held.
func (w *Log) Close() error {
	w.seal()
	w.retryAt = time.Time{}
	return w.Reclaim()
}

// Remove durably removes the WAL in dir. Its entries must have been replayed.
func Remove(fsys vfs.FS, dir string) error {
	if err := fsys.SyncDir(dir); err != nil { // see Release
		return err
	}
	if err := fsys.Rename(filepath.Join(dir, CheckpointName), filepath.Join(dir, retiredName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	removeLeftovers(fsys, dir)
	return nil
}

// removeLeftovers removes the files of a WAL that is retired or was never used. The next start repeats what fails.
func removeLeftovers(fsys vfs.FS, dir string) {
	err := fsys.Remove(filepath.Join(dir, FileName))
	if errors.Is(err, fs.ErrNotExist) || err == nil && fsys.SyncDir(dir) == nil {
		_ = fsys.Remove(filepath.Join(dir, retiredName))
	}
}
