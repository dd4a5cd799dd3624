//go:build unix

package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// KeepOwner gives the files that root has written below a directory since a time to the directory's owner: an administrator mends the data of a
// node that runs as another user, and that has to read it.
func KeepOwner(dir string, since time.Time) error { return KeepOwnerOf(dir, dir, since) }

// KeepOwnerOf is KeepOwner with the owner of another directory.
func KeepOwnerOf(model, dir string, since time.Time) error {
	top, err := os.Stat(model)
	if err != nil {
		return err
	}
	owner, ok := top.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 || owner.Uid == 0 {
		return nil
	}
	since = since.Add(-50 * time.Millisecond) // times of files come from a clock that moves in steps
	root, err := filepath.EvalSymlinks(dir)   // WalkDir does not enter a link
	if err != nil {
		return err
	}
	return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() && !d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		// With another name elsewhere the file is not of this directory alone.
		if s := info.Sys().(*syscall.Stat_t); s.Uid != 0 || s.Nlink != 1 && !d.IsDir() || info.ModTime().Before(since) {
			return nil
		}
		return os.Lchown(path, int(owner.Uid), int(owner.Gid))
	})
}
