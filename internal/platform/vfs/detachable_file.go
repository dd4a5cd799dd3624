package vfs

import (
	"errors"
	"slices"
	"sync"
	"syscall"
)

// detachableFile is an open file of a Detachable.
type detachableFile struct {
	held
	file File
}

// transfers has the buffers of reads and writes. A call that is abandoned continues after its caller has reused
// the original buffer, so it must not refer to that one.
var transfers = sync.Pool{New: func() any { return new([]byte) }}

// recycle returns a buffer to the pool, unless an abandoned call may still use it.
func recycle(buffer *[]byte, err error) {
	if !errors.Is(err, ErrDetached) {
		transfers.Put(buffer)
	}
}

// ReadAt implements File.
func (f *detachableFile) ReadAt(p []byte, off int64) (int, error) {
	buffer := transfers.Get().(*[]byte)
	*buffer = slices.Grow((*buffer)[:0], len(p))[:len(p)]
	n, err := detachable(f.d, func() (int, error) { return f.file.ReadAt(*buffer, off) })
	copy(p, (*buffer)[:n])
	recycle(buffer, err)
	return n, err
}

// WriteAt implements File.
func (f *detachableFile) WriteAt(p []byte, off int64) (int, error) {
	return f.WritevAt([][]byte{p}, off)
}

// WritevAt implements File.
func (f *detachableFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	buffer := transfers.Get().(*[]byte)
	*buffer = (*buffer)[:0]
	for _, p := range bufs {
		*buffer = append(*buffer, p...)
	}
	n, err := detachable(f.d, func() (int, error) { return f.file.WriteAt(*buffer, off) })
	recycle(buffer, err)
	return n, err
}

// Name implements File.
func (f *detachableFile) Name() string { return f.file.Name() }

// Size implements File.
func (f *detachableFile) Size() (int64, error) { return detachable(f.d, f.file.Size) }

// Truncate implements File.
func (f *detachableFile) Truncate(size int64) error {
	return f.d.do(func() error { return f.file.Truncate(size) })
}

// Preallocate implements File.
func (f *detachableFile) Preallocate(off, size int64) error {
	return f.d.do(func() error { return f.file.Preallocate(off, size) })
}

// Sync implements File.
func (f *detachableFile) Sync() error { return f.d.do(f.file.Sync) }

// Datasync implements File.
func (f *detachableFile) Datasync() error { return f.d.do(f.file.Datasync) }

// DropCache implements cacheDropper.
func (f *detachableFile) DropCache(off, size int64) error {
	return f.d.do(func() error { return DropCache(f.file, off, size) })
}

// SyscallConn implements File.
func (f *detachableFile) SyscallConn() (syscall.RawConn, error) {
	if err := f.d.Err(); err != nil {
		return nil, err
	}
	return f.file.SyscallConn()
}
