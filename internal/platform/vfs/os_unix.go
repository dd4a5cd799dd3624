//go:build unix

package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

func open(name string, flag int) (*os.File, error) { return os.OpenFile(name, flag, fileMode) }

func syncDir(name string) error {
	d, err := os.Open(name)
	if err != nil {
		return err
	}
	defer d.Close()
	err = d.Sync()
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOTSUP) {
		return nil // the file system cannot sync directories
	}
	return err
}

// flock takes a lock that belongs to the open file: a second lock by the same process fails too.
func flock(f *os.File) error {
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EWOULDBLOCK):
			return ErrLocked
		default:
			return err
		}
	}
}

func statfs(name string) (s unix.Statfs_t, err error) {
	for {
		if err = unix.Statfs(name, &s); !errors.Is(err, unix.EINTR) {
			return s, err
		}
	}
}

func inodes(name string) (total, free uint64, err error) {
	s, err := statfs(name)
	return s.Files, uint64(s.Ffree), err
}

func usage(name string) (total, free uint64, err error) {
	s, err := statfs(name)
	if err != nil {
		return 0, 0, err
	}
	// Bavail, not Bfree, which includes the space reserved for root.
	return uint64(s.Blocks) * uint64(s.Bsize), uint64(s.Bavail) * uint64(s.Bsize), nil
}
