package vfs

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

// allocate is Allocate by fallocate; ErrNotSupported where the file system has none.
func allocate(f File, size int64) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return ErrNotSupported
	}
	var callErr error
	err = raw.Control(func(fd uintptr) {
		for {
			callErr = unix.Fallocate(int(fd), 0, 0, size)
			if callErr != unix.EINTR {
				return
			}
		}
	})
	switch {
	case err != nil:
		return &fs.PathError{Op: "fallocate", Path: f.Name(), Err: fs.ErrClosed}
	case callErr == nil:
		return nil
	case errors.Is(callErr, unix.EOPNOTSUPP), errors.Is(callErr, unix.ENOSYS):
		return ErrNotSupported
	}
	return &fs.PathError{Op: "fallocate", Path: f.Name(), Err: callErr}
}
