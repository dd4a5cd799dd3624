package vfs

import (
	"io/fs"

	"golang.org/x/sys/unix"
)

var _ DirProber = OS{}

// ProbeDir implements DirProber.
func (OS) ProbeDir(name string) error {
	if err := unix.Faccessat(unix.AT_FDCWD, name, unix.W_OK|unix.X_OK, unix.AT_EACCESS); err != nil {
		return &fs.PathError{Op: "write to", Path: name, Err: err}
	}
	return nil
}

// isMountPoint also recognizes a bind mount, which can have the device of its parent.
func isMountPoint(name string) bool {
	var info unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, name, unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT, 0, &info)
	return err == nil && info.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}
