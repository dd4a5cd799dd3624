package vfstest

import (
	"io"
	"syscall"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// syncFailer is a file that can lose the writes of a failed sync.
type syncFailer interface {
	failSync()
}

// faultyFile is an open file of Faults.
type faultyFile struct {
	vfs.File
	f *Faults
}

// ReadAt implements File.
func (file *faultyFile) ReadAt(p []byte, off int64) (int, error) {
	v := file.f.call(OpRead, len(p), file.Name())
	if v.err != nil {
		n, err := file.File.ReadAt(p[:v.short], off)
		if err == nil || err == io.EOF {
			err = pathError("read", file.Name(), v.err)
		}
		return n, err
	}
	n, err := file.File.ReadAt(p, off)
	if v.flip >= 0 && v.flip < n*8 {
		p[v.flip/8] ^= 1 << (v.flip % 8)
	}
	return n, err
}

// WriteAt implements File.
func (file *faultyFile) WriteAt(p []byte, off int64) (int, error) {
	v := file.f.call(OpWrite, len(p), file.Name())
	switch {
	case v.err != nil:
		return file.short(p[:v.short], off, v.err)
	case v.lost:
		return len(p), nil
	}
	file.f.wrote(file.Name())
	return file.File.WriteAt(p, off)
}

// WritevAt implements File.
func (file *faultyFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	var size int
	for _, b := range bufs {
		size += len(b)
	}
	v := file.f.call(OpWrite, size, file.Name())
	switch {
	case v.err != nil:
		var all []byte
		for _, b := range bufs {
			all = append(all, b...)
		}
		return file.short(all[:v.short], off, v.err)
	case v.lost:
		return size, nil
	}
	file.f.wrote(file.Name())
	return file.File.WritevAt(bufs, off)
}

// short writes p and fails with cause.
func (file *faultyFile) short(p []byte, off int64, cause error) (int, error) {
	if len(p) == 0 {
		return 0, pathError("write", file.Name(), cause)
	}
	file.f.wrote(file.Name())
	n, err := file.File.WriteAt(p, off)
	if err == nil {
		err = pathError("write", file.Name(), cause)
	}
	return n, err
}

// Sync implements File.
func (file *faultyFile) Sync() error { return file.sync("sync", file.File.Sync) }

// Datasync implements File.
func (file *faultyFile) Datasync() error { return file.sync("fdatasync", file.File.Datasync) }

func (file *faultyFile) sync(verb string, call func() error) error {
	v := file.f.call(OpSync, 0, file.Name())
	switch {
	case v.err != nil:
		if s, ok := file.File.(syncFailer); ok {
			s.failSync()
		}
		return pathError(verb, file.Name(), v.err)
	case v.lost:
		return nil
	}
	if err := file.f.syncing(file.Name()); err != nil {
		return pathError(verb, file.Name(), err)
	}
	return call()
}

// failSync implements syncFailer, for a Faults over another.
func (file *faultyFile) failSync() {
	if s, ok := file.File.(syncFailer); ok {
		s.failSync()
	}
}

// DropCache implements the optional method that vfs.DropCache calls.
func (file *faultyFile) DropCache(off, size int64) error { return vfs.DropCache(file.File, off, size) }

// Size implements File.
func (file *faultyFile) Size() (int64, error) {
	if v := file.f.call(OpSize, 0, file.Name()); v.err != nil {
		return 0, pathError("stat", file.Name(), v.err)
	}
	return file.File.Size()
}

// Truncate implements File.
func (file *faultyFile) Truncate(size int64) error {
	return file.f.do(OpTruncate, "truncate", file.Name(), func(string) error { return file.File.Truncate(size) })
}

// Preallocate implements File.
func (file *faultyFile) Preallocate(off, size int64) error {
	return file.f.do(OpPreallocate, "fallocate", file.Name(), func(string) error { return file.File.Preallocate(off, size) })
}

// Close implements File. The file is closed even if a rule makes the call fail, as on
// Linux.
func (file *faultyFile) Close() error {
	v := file.f.call(OpClose, 0, file.Name())
	if err := file.File.Close(); err != nil || v.err == nil {
		return err
	}
	return pathError("close", file.Name(), v.err)
}

// SyscallConn implements File.
func (file *faultyFile) SyscallConn() (syscall.RawConn, error) { return nil, vfs.ErrNotSupported }
