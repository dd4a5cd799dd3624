package inode

import (
	"cmp"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Ownership reports whether root owns a file, and whether users other than its owner may write to it.
func Ownership(name string) (ofRoot, shared bool, _ error) {
	var s unix.Stat_t
	err := unix.Stat(name, &s)
	if err != nil {
		return false, false, &fs.PathError{Op: "stat", Path: name, Err: err}
	}
	return s.Uid == 0, s.Mode&(unix.S_IWGRP|unix.S_IWOTH) != 0, nil
}

// OnXFS reports whether a file is on XFS.
func OnXFS(name string) (bool, error) {
	var s unix.Statfs_t
	err := unix.Statfs(name, &s)
	if err != nil {
		return false, &fs.PathError{Op: "statfs", Path: name, Err: err}
	}
	return s.Type == unix.XFS_SUPER_MAGIC, nil
}

// CheckSticky fails if the sticky bit of a file's directory keeps a user from removing or replacing the file.
func CheckSticky(name string, uid int) error {
	var dir, file unix.Stat_t
	err := cmp.Or(unix.Stat(filepath.Dir(name), &dir), unix.Lstat(name, &file))
	if err != nil {
		return &fs.PathError{Op: "stat", Path: name, Err: err}
	}
	if dir.Mode&unix.S_ISVTX != 0 && uid != 0 && uid != int(dir.Uid) && uid != int(file.Uid) {
		return &fs.PathError{Op: "remove", Path: name, Err: unix.EPERM}
	}
	return nil
}
