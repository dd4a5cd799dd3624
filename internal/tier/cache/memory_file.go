package cache

import (
	"bytes"
	"io"
	"io/fs"
	"sync"
	"syscall"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// memoryFile holds a range while the disk lacks space. It has a fixed size.
type memoryFile struct {
	mu   sync.RWMutex
	data []byte // nil after Close
}

var _ vfs.File = (*memoryFile)(nil)

func newMemoryFile(size int64) *memoryFile { return &memoryFile{data: make([]byte, size)} }

func (f *memoryFile) ReadAt(p []byte, off int64) (int, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.data == nil {
		return 0, fs.ErrClosed
	}
	return bytes.NewReader(f.data).ReadAt(p, off)
}

func (f *memoryFile) WriteAt(p []byte, off int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if off < 0 || off+int64(len(p)) > int64(len(f.data)) {
		return 0, io.ErrShortWrite
	}
	return copy(f.data[off:], p), nil
}

// Close releases the memory, although a client that has stopped reading may still refer to the file.
func (f *memoryFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.data = nil
	return nil
}

func (f *memoryFile) Size() (int64, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return int64(len(f.data)), nil
}

func (*memoryFile) Name() string                          { return "(memory)" }
func (*memoryFile) Sync() error                           { return nil }
func (*memoryFile) Datasync() error                       { return nil }
func (*memoryFile) Preallocate(_, _ int64) error          { return nil }
func (*memoryFile) Truncate(int64) error                  { return vfs.ErrNotSupported }
func (*memoryFile) WritevAt([][]byte, int64) (int, error) { return 0, vfs.ErrNotSupported }
func (*memoryFile) SyscallConn() (syscall.RawConn, error) { return nil, vfs.ErrNotSupported }
