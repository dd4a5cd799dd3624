package cache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Range identifies bytes of an immutable object.
type Range struct {
	Key       string
	Pos, Size int64
}

// DownloadFunc writes the bytes of a Range to w. If it fails, the cache discards them.
type DownloadFunc func(ctx context.Context, w io.Writer) error

// Options configure Files.
type Options struct {
	FS  vfs.FS
	Dir string // belongs to the cache; created by the first download
	// Capacity bounds the bytes on disk, including downloads in progress. A larger range is cached alone.
	Capacity int64
	// Downloads returns the current limit on concurrent downloads. Prefetch leaves a quarter of it to Get.
	Downloads func() int
}

// Files caches ranges of objects on disk, one file each. It never overwrites a file, because a socket may still
// refer to pages that sendfile has queued. Nothing is synced, and nothing survives a restart. While the disk lacks
// space, the cache is small and in memory; see Drop.
type Files struct {
	*loader
	o     Options
	turn  chan struct{} // held by the download that is next to get space
	freed chan struct{} // wakes that download
	names atomic.Int64

	entries   map[Range]*File
	resident  map[*File]struct{} // the files that occupy space; a pinned one outlives its entry
	used      int64
	downloads int
	droppedAt time.Time
}

// File is a cached range. It stays readable until Release.
type File struct {
	load
	c          *Files
	key        Range
	data       vfs.File
	inMemory   bool
	prefetched bool
	pins       int
	wanted     bool // a reader has requested it
	consumed   bool // its latest reader has reached the end
	usedAt     time.Time
	pinnedAt   time.Time
}

// OpenFiles returns an empty cache. It removes the files of an earlier process.
func OpenFiles(o Options) (*Files, error) {
	if err := o.removeDir(); err != nil {
		return nil, fmt.Errorf("clear the remote read cache: %w", err)
	}
	return &Files{
		loader: newLoader(), o: o,
		turn: make(chan struct{}, 1), freed: make(chan struct{}, 1),
		entries: map[Range]*File{}, resident: map[*File]struct{}{},
	}, nil
}

// removeDir deletes the cache's directory. At a mount point, RemoveAll would empty the mounted disk before it fails.
func (o Options) removeDir() error {
	if err := o.FS.Remove(o.Dir); errors.Is(err, syscall.EBUSY) {
		return fmt.Errorf("%w; the cache must be on the disk of the metadata directory, so unmount that path, and limit the cache "+
			"with remote.storage.cache.bytes", err)
	}
	return o.FS.RemoveAll(o.Dir)
}

// Get returns a range without blocking. Downloads get space in the order of their requests. When one ends, the
// cache calls the last notify function that was passed for its range.
func (c *Files) Get(key Range, download DownloadFunc, notify func()) (*File, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.entries[key]
	if f == nil || f.due() {
		if err := c.admitLocked(); err != nil {
			return nil, err
		}
		if f == nil {
			f = c.addLocked(key)
		}
		c.startLocked(&f.load, func() error { return c.fillInTurn(f, download) })
	}
	f.wanted, f.consumed, f.usedAt = true, false, time.Now()
	if f.err != nil {
		f.notify = notify
		return nil, f.err
	}
	return f.pinLocked(), nil
}

// Peek returns a range if it is cached, and otherwise nil.
func (c *Files) Peek(key Range) *File {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.entries[key]; f != nil && f.err == nil {
		return f.pinLocked()
	}
	return nil
}

// Prefetch starts a download unless that would take space from a reader. It reports whether the cache has an entry
// for the range.
func (c *Files) Prefetch(key Range, download DownloadFunc) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.entries[key]; f != nil {
		f.usedAt = time.Now()
		return true
	}
	if c.downloads >= c.o.Downloads()*3/4 || len(c.turn) > 0 || c.admitLocked() != nil {
		return false
	}
	f := c.addLocked(key)
	victims, ok := c.reserveLocked(f, unneeded)
	if !ok {
		delete(c.entries, key)
		return false
	}
	f.prefetched = true
	c.startLocked(&f.load, func() error { return c.fill(f, victims, download) })
	return true
}

func (c *Files) addLocked(key Range) *File {
	f := &File{load: load{err: ErrPending}, c: c, key: key, usedAt: time.Now()}
	c.entries[key] = f
	return f
}

func (c *Files) fillInTurn(f *File, download DownloadFunc) error {
	victims, err := c.awaitSpace(f)
	if err != nil {
		return err
	}
	return c.fill(f, victims, download)
}

// fill downloads a range into the space that its victims had.
func (c *Files) fill(f *File, victims []*File, download DownloadFunc) error {
	c.remove(victims...)
	data, err := c.create(f)
	if err == nil {
		f.data = data
		if err = download(c.ctx, io.NewOffsetWriter(data, 0)); err != nil {
			c.remove(f)
		}
	} else {
		err = cmp.Or(download(c.ctx, failedWriter{err}), err)
	}
	if vfs.OutOfSpace(err) {
		c.Drop() // the next attempt needs no disk
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.vacateLocked(f)
	}
	c.downloads--
	c.signalFreed()
	return err
}

// failedWriter replaces a file that could not be created, so that a DownloadFunc sees and reports every failure.
type failedWriter struct{ err error }

func (w failedWriter) Write([]byte) (int, error) { return 0, w.err }

func (c *Files) create(f *File) (vfs.File, error) {
	if f.inMemory {
		return newMemoryFile(f.key.Size), nil
	}
	if err := c.o.FS.MkdirAll(c.o.Dir); err != nil {
		return nil, err
	}
	return c.o.FS.Create(filepath.Join(c.o.Dir, strconv.FormatInt(c.names.Add(1), 10)))
}

// remove deletes files. Close and the next start delete any that it cannot.
func (c *Files) remove(files ...*File) {
	for _, f := range files {
		_ = f.data.Close()
		if !f.inMemory {
			_ = c.o.FS.Remove(f.data.Name())
		}
	}
}

// Size returns the bytes in use.
func (c *Files) Size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used
}

// Close cancels the downloads and deletes all files, including pinned ones.
func (c *Files) Close() error {
	c.stop()
	c.evictAll(func(*File) bool { return true })
	return c.o.removeDir()
}

func (f *File) pinLocked() *File {
	f.pins++
	f.pinnedAt = time.Now()
	return f
}

// Data returns the open file. The range starts at its position 0.
func (f *File) Data() vfs.File { return f.data }

// Prefetched reports whether Prefetch started the download.
func (f *File) Prefetched() bool { return f.prefetched }

// Consume records that the reader has reached the end, so that the file is among the first to be evicted.
func (f *File) Consume() {
	f.c.mu.Lock()
	defer f.c.mu.Unlock()
	f.consumed = true
}

// Discard makes the next Get download the range again. The caller still releases the file.
func (f *File) Discard() {
	f.c.mu.Lock()
	defer f.c.mu.Unlock()
	f.c.forgetLocked(f)
}

// Release ends one Get or Peek. It does no I/O.
func (f *File) Release() {
	f.c.mu.Lock()
	defer f.c.mu.Unlock()
	f.pins--
	if f.pins == 0 {
		f.c.signalFreed()
	}
}
