package vfs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// ErrHung says that the disk does not answer.
var ErrHung = errors.New("disk stalled")

// Watch wraps a file system and notices when its disk hangs. A system call that hangs cannot be ended, and neither can the
// process while it lasts. But the node can report it, and give up the work that others wait for.
//
// A slow or busy disk does not hang, and the removal of a large file or a sync of the whole volume may take long. So the age of
// a call does not count, but that no sync has returned since it began. If no other caller syncs, Watch writes a few bytes to a
// file of its own. While no call is under way it does not look: an idle node pays for how often it wakes up.
//
// Reads are not watched, because most are answered from memory, and neither are writes to the descriptors of SyscallConn.
type Watch struct {
	fs      FS
	probe   string                // the file it writes to
	tick    time.Duration         // between two looks at the calls
	now     atomic.Int64          // number of looks, from 1 on; a process that was stopped has not looked, and so does not blame the disk
	flushed atomic.Int64          // the number of the look before the end of the last sync
	err     atomic.Pointer[error] // what Err returns
	resting atomic.Bool           // Run waits for a call
	called  chan struct{}         // of capacity 1: one has begun while it did
	calls   [256]place
	span    atomic.Uint32 // the number of places in use; it grows with the number of concurrent calls
	ticks   int64         // looks in the time that the disk has to answer
	pace    pace
}

var _ FS = (*Watch)(nil)

// Watch looks watchTicks times in the time that the disk has to answer, or more often, so that Latency is exact enough.
const (
	watchTicks  = 20
	longestTick = 100 * time.Millisecond
)

// placeTries is the number of adjacent places that a call tries before it widens the span.
const placeTries = 4

// The disk counts as hung a little before the end of its time, so that the node has reacted by then.
func (w *Watch) probeAfter() int64 { return w.ticks / 4 }
func (w *Watch) tellAfter() int64  { return w.ticks / 2 }
func (w *Watch) hungAfter() int64  { return w.ticks - w.ticks/10 }

// stuckAfter is for a short call that does not return although others do: a single file hangs, or a disk behind a link.
func (w *Watch) stuckAfter() int64 { return 30 * w.ticks }

// call is a system call that is under way.
type call struct {
	began int64 // the number of the look before it; 0 if there is no call
	kind  callKind
	name  string
}

// place holds a call that is under way.
type place struct {
	packed atomic.Int64 // began and kind; 0 while it is free
	name   atomic.Pointer[string]
	_      [48]byte // calls that run at once do not share a cache line
}

func (p *place) load() call {
	packed := p.packed.Load()
	c := call{began: packed >> callKindBits, kind: callKind(packed & (1<<callKindBits - 1))}
	if name := p.name.Load(); name != nil {
		c.name = *name
	}
	return c
}

// end frees the place; p may be nil.
func (p *place) end() {
	if p != nil {
		p.packed.Store(0)
	}
}

type callKind int64

const (
	callWrite callKind = iota
	callTruncate
	callOpen
	callCreate
	callRename
	callRead
	callFlush
	callFlushDir
	callLong // the kinds from here on may take long on a disk that is well
	callRemove
	callFlushVolume

	callKindBits = 4
)

var callNames = [...]string{
	callWrite: "write to", callTruncate: "truncation of", callOpen: "open of", callCreate: "creation of",
	callRename: "rename of", callRead: "lookup of", callFlush: "flush of", callFlushDir: "flush of directory",
	callRemove: "removal of", callFlushVolume: "flush of the file system of",
}

// NewWatch watches fs. timeout is the time that the disk has to answer, and dir a directory where Watch may write.
func NewWatch(fs FS, dir string, timeout time.Duration) *Watch {
	w := &Watch{fs: fs, probe: filepath.Join(dir, "disk-probe.tmp"), called: make(chan struct{}, 1)}
	w.tick = max(min(timeout/watchTicks, longestTick), time.Millisecond)
	w.ticks = max(int64(timeout/w.tick), watchTicks)
	w.now.Store(1)
	w.span.Store(placeTries)
	return w
}

// Run watches until ctx ends, or returns an error that wraps ErrHung.
func (w *Watch) Run(ctx context.Context) error {
	t := time.NewTicker(w.tick)
	defer t.Stop()
	var probing chan struct{}
	for done := ctx.Done(); ; {
		select {
		case <-done:
			if done = nil; probing == nil {
				return nil
			}
		case <-probing:
			if probing = nil; done == nil {
				return nil
			}
		case <-t.C:
			if probing == nil && w.Err() == nil && w.rest(done) {
				t.Reset(w.tick)
			}
			silent, hung := w.look()
			if hung {
				return w.Err()
			}
			if silent >= w.probeAfter() && probing == nil && done != nil {
				// One goroutine at a time writes the probe. It ends when the disk answers; Run waits for it unless the disk hangs.
				probing = make(chan struct{})
				go func() {
					defer close(probing)
					w.writeProbe()
				}()
			}
		}
	}
}

// rest waits until a call begins or done is closed. It returns false, at once, if a call is under way.
func (w *Watch) rest(done <-chan struct{}) bool {
	w.resting.Store(true) // first: a call that is not found below sees it
	defer w.resting.Store(false)
	for range w.running {
		return false
	}
	select {
	case <-w.called:
	case <-done:
	}
	return true
}

// look returns for how many looks the disk has not answered.
func (w *Watch) look() (silent int64, hung bool) {
	now, flushed := w.now.Add(1), w.flushed.Load()
	oldest, stuck := call{began: now}, call{began: now}
	for c := range w.running {
		if c.began < oldest.began {
			oldest = c
		}
		if c.began < stuck.began && c.kind < callLong {
			stuck = c
		}
	}
	silent = now - max(oldest.began, flushed)
	if now-stuck.began >= w.stuckAfter() {
		oldest, hung = stuck, true
	}
	hung = hung || silent >= w.hungAfter()
	if silent < w.tellAfter() && !hung {
		w.err.Store(nil)
		return silent, false
	}
	err := fmt.Errorf("%w: %s %s has not completed after %v", ErrHung, callNames[oldest.kind], oldest.name, time.Duration(now-oldest.began)*w.tick)
	w.err.Store(&err)
	return silent, hung
}

// writeProbe has the disk make a few bytes durable. An error is an answer too, for example that the disk is full.
func (w *Watch) writeProbe() {
	f, err := w.Create(w.probe)
	if err != nil {
		return
	}
	if _, err := f.WriteAt([]byte("does the disk answer?\n"), 0); err == nil {
		_ = f.Datasync()
	}
	_ = f.Close()
	_ = w.Remove(w.probe)
}

// Err returns which call has not been answered for half of the timeout or longer; nil while the disk answers.
func (w *Watch) Err() error {
	if err := w.err.Load(); err != nil {
		return *err
	}
	return nil
}

// begin notes a call. Without a free place for it the call is not watched: many others are.
func (w *Watch) begin(kind callKind, name *string) *place {
	packed := w.now.Load()<<callKindBits | int64(kind)
	for {
		at, span := rand.Uint32(), w.span.Load()
		for i := range uint32(placeTries) {
			p := &w.calls[(at+i)%span]
			if p.packed.Load() == 0 && p.packed.CompareAndSwap(0, packed) {
				p.name.Store(name)
				w.rouse()
				return p
			}
		}
		if int(span) == len(w.calls) {
			return nil
		}
		w.span.CompareAndSwap(span, 2*span)
	}
}

// running yields the calls that are in progress.
func (w *Watch) running(yield func(call) bool) {
	for i := range w.span.Load() {
		c := w.calls[i].load()
		if c.began != 0 && !yield(c) {
			return
		}
	}
}

// rouse ends the rest of Run.
func (w *Watch) rouse() {
	if w.resting.Load() {
		chans.Signal(w.called)
	}
}

// flush runs a call that makes data or names durable.
func (w *Watch) flush(kind callKind, name *string, call func() error) error {
	p := w.begin(kind, name)
	began, before := time.Now(), w.now.Load()
	err := call()
	p.end()
	after := w.now.Load()
	w.flushed.Store(after)
	// Time without looks is time in which the process stood still, and not the disk. Parts of two ticks lie before the first look and behind the last.
	w.pace.note(time.Now(), min(time.Since(began), time.Duration(after-before+2)*w.tick))
	return err
}

// Latency returns how long the disk takes to make something durable at the moment. That is what the slowest hundredth of the flushes in the last ten seconds
// has taken, or how long a write or a flush has been under way, if that is longer.
func (w *Watch) Latency() time.Duration {
	now := w.now.Load()
	oldest := now
	for c := range w.running {
		switch c.kind {
		case callWrite, callFlush, callFlushDir, callFlushVolume:
			oldest = min(oldest, c.began)
		}
	}
	return max(time.Duration(now-oldest-1)*w.tick, w.pace.slowest(time.Now()))
}

// Blocked reports whether a call that normally only changes memory, such as a write, has been under way for more
// than one check. That is the case on a frozen file system.
func (w *Watch) Blocked() bool {
	now := w.now.Load()
	for c := range w.running {
		if c.kind < callRead && now-c.began > 1 {
			return true
		}
	}
	return false
}

// Flushing runs call, which syncs the file name without f, and watches it if f is a Watch.
func Flushing(f FS, name string, call func() error) error {
	if w, ok := f.(*Watch); ok {
		return w.flush(callFlush, &name, call)
	}
	return call()
}

func (w *Watch) do(kind callKind, name string, call func(string) error) error {
	p := w.begin(kind, &name)
	defer p.end()
	return call(name)
}

func (w *Watch) open(kind callKind, name string, open func(string) (File, error)) (File, error) {
	p := w.begin(kind, &name)
	f, err := open(name)
	p.end()
	if err != nil {
		return nil, err
	}
	return &watchedFile{File: f, w: w, name: name}, nil
}

// Create implements FS.
func (w *Watch) Create(name string) (File, error) { return w.open(callCreate, name, w.fs.Create) }

// OpenReadWrite implements FS.
func (w *Watch) OpenReadWrite(name string) (File, error) {
	return w.open(callOpen, name, w.fs.OpenReadWrite)
}

// Open implements FS.
func (w *Watch) Open(name string) (File, error) { return w.open(callOpen, name, w.fs.Open) }

// Mkdir implements FS.
func (w *Watch) Mkdir(name string) error { return w.do(callCreate, name, w.fs.Mkdir) }

// MkdirAll implements FS.
func (w *Watch) MkdirAll(name string) error { return w.do(callCreate, name, w.fs.MkdirAll) }

// Protect implements FS.
func (w *Watch) Protect(name string) error { return w.do(callCreate, name, w.fs.Protect) }

// SetModTime implements FS.
func (w *Watch) SetModTime(name string, t time.Time) error {
	return w.do(callCreate, name, func(name string) error { return w.fs.SetModTime(name, t) })
}

// Remove implements FS.
func (w *Watch) Remove(name string) error { return w.do(callRemove, name, w.fs.Remove) }

// RemoveAll implements FS.
func (w *Watch) RemoveAll(name string) error { return w.do(callRemove, name, w.fs.RemoveAll) }

// Rename implements FS.
func (w *Watch) Rename(oldname, newname string) error {
	return w.do(callRename, oldname, func(string) error { return w.fs.Rename(oldname, newname) })
}

// ReadDir implements FS.
func (w *Watch) ReadDir(name string) (infos []FileInfo, err error) {
	err = w.do(callRead, name, func(string) error {
		infos, err = w.fs.ReadDir(name)
		return err
	})
	return infos, err
}

// Stat implements FS.
func (w *Watch) Stat(name string) (info FileInfo, err error) {
	err = w.do(callRead, name, func(string) error {
		info, err = w.fs.Stat(name)
		return err
	})
	return info, err
}

// SyncDir implements FS.
func (w *Watch) SyncDir(name string) error {
	return w.flush(callFlushDir, &name, func() error { return w.fs.SyncDir(name) })
}

// Lock implements FS.
func (w *Watch) Lock(name string) (lock io.Closer, err error) {
	err = w.do(callOpen, name, func(string) error {
		lock, err = w.fs.Lock(name)
		return err
	})
	return lock, err
}

// Usage implements FS.
func (w *Watch) Usage(name string) (total, free uint64, err error) {
	err = w.do(callRead, name, func(string) error {
		total, free, err = w.fs.Usage(name)
		return err
	})
	return total, free, err
}

// Inodes implements FS.
func (w *Watch) Inodes(name string) (total, free uint64, err error) {
	err = w.do(callRead, name, func(string) error {
		total, free, err = w.fs.Inodes(name)
		return err
	})
	return total, free, err
}

// Volume implements FS.
func (w *Watch) Volume(name string) (Volume, error) {
	v, err := w.fs.Volume(name)
	if err != nil {
		return nil, err
	}
	return &watchedVolume{Volume: v, w: w, name: name}, nil
}

type watchedVolume struct {
	Volume
	w    *Watch
	name string
}

// Holds implements Volume.
func (v *watchedVolume) Holds(f File) bool {
	if wf, ok := f.(*watchedFile); ok {
		f = wf.File
	}
	return v.Volume.Holds(f)
}

// Sync implements Volume.
func (v *watchedVolume) Sync() error { return v.w.flush(callFlushVolume, &v.name, v.Volume.Sync) }

// watchedFile is an open file of a Watch.
type watchedFile struct {
	File
	w    *Watch
	name string
}

// WriteAt implements File.
func (f *watchedFile) WriteAt(b []byte, off int64) (int, error) {
	p := f.w.begin(callWrite, &f.name)
	n, err := f.File.WriteAt(b, off)
	p.end()
	return n, err
}

// WritevAt implements File.
func (f *watchedFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	p := f.w.begin(callWrite, &f.name)
	n, err := f.File.WritevAt(bufs, off)
	p.end()
	return n, err
}

// Truncate implements File.
func (f *watchedFile) Truncate(size int64) error {
	p := f.w.begin(callTruncate, &f.name)
	defer p.end()
	return f.File.Truncate(size)
}

// Preallocate implements File.
func (f *watchedFile) Preallocate(off, size int64) error {
	p := f.w.begin(callTruncate, &f.name)
	defer p.end()
	return f.File.Preallocate(off, size)
}

// Sync implements File.
func (f *watchedFile) Sync() error { return f.w.flush(callFlush, &f.name, f.File.Sync) }

// Datasync implements File.
func (f *watchedFile) Datasync() error { return f.w.flush(callFlush, &f.name, f.File.Datasync) }

// DropCache implements cacheDropper.
func (f *watchedFile) DropCache(off, size int64) error { return DropCache(f.File, off, size) }
