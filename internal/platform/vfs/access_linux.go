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
