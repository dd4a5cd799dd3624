package raftstore

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// writeMakingRoom runs a write of the backend, and repeats it once if the disk was full and MakeRoom
// has freed space. That is safe because bolt rolls back a write that has failed. A write whose flush
// has failed is never repeated.
func (s *store) writeMakingRoom(op func() error) error {
	err := op()
	if outOfSpace(err) && s.o.MakeRoom() {
		err = op()
	}
	return err
}

// outOfSpace reports whether a write of bolt has failed before its flush, for lack of space.
func outOfSpace(err error) bool {
	if err == nil {
		return false
	}
	var failed *fs.PathError
	if errors.As(err, &failed) {
		return failed.Op == "write" && vfs.OutOfSpace(err)
	}
	// When bolt cannot grow its file, its error has only the text of the cause.
	return strings.HasPrefix(err.Error(), "file resize error") && strings.HasSuffix(err.Error(), syscall.ENOSPC.Error())
}

// The bolt file has 1/headroomDiskShare of the disk allocated beyond its end, within these bounds.
const (
	headroomDiskShare = 256
	minHeadroom       = 256 << 10
	maxHeadroom       = 8 << 20
)

// allocatePages allocates disk space for the sparse pages of the bolt file and for its growth, unless it has done so
// at this size. Unlike a released reserve, no other writer can take that space, so a node can still register and
// delete topics on a full disk. After a failure, the next call retries.
func (m *boltBackend) allocatePages() {
	info, err := m.fs.Stat(m.path)
	if err != nil || info.Size == m.allocatedAt.Load() {
		return
	}
	file, err := m.fs.OpenReadWrite(m.path)
	if err != nil {
		return
	}
	defer file.Close()
	total, _, _ := m.fs.Usage(filepath.Dir(m.path))
	headroom := int64(min(max(total/headroomDiskShare, minHeadroom), maxHeadroom))
	if file.Preallocate(0, info.Size) == nil && file.Preallocate(info.Size, headroom) == nil {
		m.allocatedAt.Store(info.Size)
	}
}
