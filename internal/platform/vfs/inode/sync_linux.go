package inode

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// SyncFileSystem commits the file system of a directory. A vfs.Volume does that only for ext4 and XFS.
func SyncFileSystem(dir string) error {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: dir, Err: err}
	}
	return errors.Join(os.NewSyscallError("syncfs", unix.Syncfs(fd)), unix.Close(fd))
}
