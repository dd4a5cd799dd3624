package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// Marker recognizes a directory that is in use. After an unmount or a replacement, its open files continue to accept writes
// that no later process finds at its path.
type Marker struct {
	name string
	dir  FileID // zero without inode numbers
}

// NewMarker returns the marker of a directory that always contains the named file. The caller must keep a file of the directory
// open, because some file systems otherwise change its inode number.
func NewMarker(fsys FS, name string) (Marker, error) {
	dir, err := fsys.Stat(filepath.Dir(name))
	return Marker{name, dir.ID}, err
}

// Check returns an error if the directory is no longer at its path. It ignores I/O errors. Without inode numbers, it does not
// notice a copy of the directory.
func (m Marker) Check(fsys FS) error {
	if _, err := fsys.Stat(m.name); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s has disappeared, so the data directory was unmounted, moved or deleted", m.name)
	}
	path := filepath.Dir(m.name)
	if dir, err := fsys.Stat(path); err == nil && dir.ID != m.dir {
		return fmt.Errorf("another directory has replaced %s while it was in use; a copy lacks the latest records", path)
	}
	return nil
}
