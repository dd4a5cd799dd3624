package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// DirProber is an FS that can test permissions without a write.
type DirProber interface {
	// ProbeDir fails if this process could not create or rename entries in a directory.
	ProbeDir(name string) error
}

// Redirect is an entry of a directory that leads to another place.
type Redirect struct {
	Name     string
	Target   string // of a symbolic link; empty for a mount point
	Dangling bool   // the target is missing, so ReadDir omits the entry
}

// RedirectLister is an FS that has symbolic links and mount points.
type RedirectLister interface {
	Redirects(dir string) ([]Redirect, error)
}

var _ RedirectLister = OS{}

// Redirects implements RedirectLister. It finds mount points only on Linux 5.8 and later.
func (OS) Redirects(dir string) (found []Redirect, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if e.Type()&fs.ModeSymlink == 0 {
			if isMountPoint(path) {
				found = append(found, Redirect{Name: e.Name()})
			}
			continue
		}
		target, err := os.Readlink(path)
		if errors.Is(err, fs.ErrNotExist) { // it was deleted after the listing
			continue
		} else if err != nil {
			return nil, err
		}
		_, err = os.Stat(path)
		found = append(found, Redirect{Name: e.Name(), Target: target, Dangling: errors.Is(err, fs.ErrNotExist)})
	}
	return found, err
}
