package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// lockFile takes both kinds of lock, which Linux keeps apart: Kafka uses fcntl, and earlier releases only flock.
func lockFile(f *os.File) error {
	if err := fcntlLock(f, unix.F_WRLCK); errors.Is(err, ErrLocked) {
		return err // after any other error, the kernel or file system lacks such locks, and flock must suffice
	}
	if err := flock(f); !errors.Is(err, ErrLocked) {
		return err
	}
	// Network file systems emulate flock with a byte-range lock, which can conflict with our own fcntl lock.
	// There, flock alone excludes both kinds.
	_ = fcntlLock(f, unix.F_UNLCK)
	if err := flock(f); err != nil {
		return err
	}
	_ = fcntlLock(f, unix.F_WRLCK) // succeeds if the conflict was with a process that has just exited
	return nil
}

// fcntlLock sets an open file description lock on the whole file. A traditional fcntl lock would end when another
// node in this process tried the same file and closed it.
func fcntlLock(f *os.File, kind int16) error {
	for {
		err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind})
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EACCES):
			holder := unix.Flock_t{Type: kind} // an open file description lock has the process ID -1
			if unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &holder) == nil && holder.Type != unix.F_UNLCK && holder.Pid >= 0 {
				return ErrForeignLock
			}
			return ErrLocked
		default:
			return err
		}
	}
}
