package objectstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	uploadPrefix   = ".upload-"     // of files that are being written; no key starts with a dot
	abandonedAfter = 24 * time.Hour // the default of Options.AbandonedAfter
	maxFileCalls   = 128            // bounds the threads that a hung mount can block
	createAttempts = 10
	syncBytes      = 4 << 20 // between the syncs of an upload
)

type buffer [256 << 10]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// NewDir returns a store that keeps each object in a file under root. Several processes may share the directory.
// The store never creates root, because it would then write to the local disk while a share is not mounted.
func NewDir(fsys vfs.FS, root string) Store { return newDir(fsys, root, Options{}) }

func newDir(fsys vfs.FS, root string, o Options) *checked {
	d := &dir{fs: fsys, createRoot: o.CreateDir, root: filepath.Clean(root), calls: make(chan struct{}, maxFileCalls)}
	d.abandonedAfter = cmp.Or(o.AbandonedAfter, abandonedAfter)
	d.mount = newMount(fsys, d.root)
	return &checked{driver: d, location: "file://" + filepath.ToSlash(d.root)}
}

type dir struct {
	fs             vfs.FS
	root           string
	createRoot     bool
	abandonedAfter time.Duration
	mount          *mount
	calls          chan struct{} // a semaphore
}

func (d *dir) path(key string) string { return filepath.Join(d.root, filepath.FromSlash(key)) }

// start runs file calls on a separate goroutine, because a call to a hung network mount cannot be interrupted.
func (d *dir) start(ctx context.Context, calls func()) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case d.calls <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	go func() {
		defer func() { <-d.calls }()
		calls()
	}()
	return nil
}

// do starts calls and waits for them. If it returns an error, they may still be running.
func (d *dir) do(ctx context.Context, calls func() error) error {
	done := make(chan error, 1)
	if err := d.start(ctx, func() { done <- d.classify(calls()) }); err != nil {
		return err
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (d *dir) classify(err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %w; give the node's user read and write permission", ErrDenied, err)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := d.mount.check(); err != nil {
		return err
	}
	switch exists, err := vfs.Exists(d.fs, d.root); {
	case err != nil:
		return err
	case !exists && !d.createRoot:
		return fmt.Errorf("%w; create or mount %s", ErrNoBucket, d.root)
	}
	return ErrNotFound
}

func (d *dir) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	err := d.do(ctx, func() error {
		upload := path.Join(path.Dir(key), uploadPrefix+rand.Text())
		file, err := d.create(upload)
		if err != nil {
			return err
		}
		err = errors.Join(write(file, src, size), file.Close())
		if err == nil {
			err = d.fs.Rename(d.path(upload), d.path(key))
		}
		if err != nil {
			_ = d.fs.Remove(d.path(upload)) // or else a later List removes it
			return err
		}
		// Another process may have created any of the parents without syncing it yet.
		for folder := key; folder != "." && err == nil; {
			folder = path.Dir(folder)
			err = d.fs.SyncDir(d.path(folder))
		}
		return err
	})
	if err == ErrNotFound {
		return Transient(errors.New("a concurrent deletion removed the object's directory"))
	}
	return err
}

// create creates a file and its parents below the root. It retries, because Delete removes empty directories.
func (d *dir) create(key string) (vfs.File, error) {
	for attempt := 1; ; attempt++ {
		file, err := d.fs.Create(d.path(key))
		if !errors.Is(err, fs.ErrNotExist) || attempt == createAttempts {
			return file, err
		}
		if err := d.mount.check(); err != nil {
			return nil, err
		}
		if d.createRoot {
			if err := vfs.MkdirAllDurable(d.fs, d.root); err != nil {
				return nil, err
			}
		}
		for i, r := range key {
			if r != '/' {
				continue
			}
			if err := d.fs.Mkdir(d.path(key[:i])); err != nil && !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
		}
	}
}

// write syncs in steps. One sync of a whole object over a slow link would show no progress, and time out.
func write(file vfs.File, src io.ReaderAt, size int64) error {
	buf := buffers.Get().(*buffer)
	defer buffers.Put(buf)
	for off := int64(0); ; off += syncBytes {
		step := io.NewSectionReader(src, off, min(size-off, syncBytes))
		if _, err := io.CopyBuffer(io.NewOffsetWriter(file, off), step, buf[:]); err != nil {
			return err
		}
		if err := file.Datasync(); err != nil || off+syncBytes >= size {
			return err
		}
	}
}

func (d *dir) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	r, w := io.Pipe()
	if err := d.start(ctx, func() {
		defer context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })()
		w.CloseWithError(d.classify(d.send(w, key, off, length)))
	}); err != nil {
		return nil, err
	}
	// An empty read waits for the first write, so that Get itself reports a missing object.
	if _, err := r.Read(nil); err != nil && err != io.EOF {
		return nil, err
	}
	return r, nil
}

func (d *dir) send(w io.Writer, key string, off, length int64) error {
	file, err := d.fs.Open(d.path(key))
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return err
	}
	if off > 0 && off >= size {
		return fmt.Errorf("%w: it has %d bytes, and the range starts at %d", ErrTruncated, size, off)
	}
	if length == ToEnd {
		length = size - off
	}
	buf := buffers.Get().(*buffer)
	defer buffers.Put(buf)
	_, err = io.CopyBuffer(w, io.NewSectionReader(file, off, length), buf[:])
	return err
}

func (d *dir) List(ctx context.Context, prefix string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		observed := false
		d.walk(ctx, prefix, func(info Info, err error) bool {
			if err == nil && !observed {
				observed = true
				err = d.do(ctx, func() error {
					d.mount.observe(info.Key)
					return nil
				})
			}
			return yield(info, err) && err == nil
		})
	}
}

// walk yields the objects under prefix, and reports whether to continue.
func (d *dir) walk(ctx context.Context, prefix string, yield func(Info, error) bool) bool {
	var entries []vfs.FileInfo
	err := d.do(ctx, func() (err error) {
		entries, err = d.fs.ReadDir(d.path(prefix))
		if err == nil && len(entries) == 0 {
			return d.mount.check()
		}
		return err
	})
	if err != nil {
		return errors.Is(err, ErrNotFound) || yield(Info{}, err)
	}
	for _, e := range entries {
		switch key := prefix + e.Name; {
		case strings.HasPrefix(e.Name, uploadPrefix) && time.Since(e.ModTime) > d.abandonedAfter:
			_ = d.Delete(ctx, key) // the next List tries again
		case e.Special || CheckKey(e.Name) != nil: // such as lost+found and .snapshot
		case e.IsDir:
			if !d.walk(ctx, key+"/", yield) {
				return false
			}
		case !yield(Info{Key: key, Size: e.Size}, nil):
			return false
		}
	}
	return true
}

// Delete does not sync: an object that returns after a crash is only garbage.
func (d *dir) Delete(ctx context.Context, key string) error {
	return d.do(ctx, func() error {
		if err := d.fs.Remove(d.path(key)); err != nil {
			return err
		}
		d.mount.forget(key)
		for folder := path.Dir(key); folder != "."; folder = path.Dir(folder) {
			if !d.removeIfEmpty(folder) {
				break
			}
			d.mount.forget(folder)
		}
		return nil
	})
}

// removeIfEmpty reports whether it has removed a directory. It keeps a symbolic link, whose removal would succeed however
// many objects its target has.
func (d *dir) removeIfEmpty(folder string) bool {
	info, err := d.fs.Stat(d.path(folder))
	return err == nil && !info.Symlink && d.fs.Remove(d.path(folder)) == nil
}
