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

// allocatePages allocates disk space for every page of the bolt file. Bolt grows the file in large
// steps, and a page that was never written has no space on the disk yet. If the system cannot
// allocate it, the file stays as it was.
func allocatePages(f vfs.FS, dir string) {
	file, err := f.OpenReadWrite(filepath.Join(dir, boltFile))
	if err != nil {
		return
	}
	defer file.Close()
	if size, err := file.Size(); err == nil {
		_ = file.Preallocate(0, size)
	}
}
