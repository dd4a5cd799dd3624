//go:build unix

package vfs_test

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

func TestLockExcludesKafkaAndEarlierReleases(t *testing.T) {
	for other, lock := range map[string]func(fd uintptr) error{
		"fcntl": func(fd uintptr) error { return unix.FcntlFlock(fd, unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}) },
		"flock": func(fd uintptr) error { return unix.Flock(int(fd), unix.LOCK_EX|unix.LOCK_NB) },
	} {
		t.Run(other, func(t *testing.T) {
			name := filepath.Join(t.TempDir(), ".lock")
			theirs := must(os.Create(name))(t)
			defer theirs.Close()

			ours := must(vfs.OS{}.Lock(name))(t)
			_, err := vfs.OS{}.Lock(name) // a second node in this process must not release the lock
			wantErr(t, err, vfs.ErrLocked)
			wantErr(t, lock(theirs.Fd()), unix.EAGAIN)

			ok(t, ours.Close())
			ok(t, lock(theirs.Fd()))
			_, err = vfs.OS{}.Lock(name)
			wantErr(t, err, vfs.ErrLocked)

			ok(t, theirs.Close())
			ok(t, must(vfs.OS{}.Lock(name))(t).Close())
		})
	}
}
