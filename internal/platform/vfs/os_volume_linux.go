package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// osVolume is a file system of the operating system, held by a file without a name on it.
type osVolume struct {
	file *osFile
	dev  uint64
}

// syncfsTells is the Linux version since which syncfs reports the errors of the file system itself, such as a failed commit of
// its journal. It has reported errors of write-back since 5.8.
var syncfsTells = [2]int{5, 17}

// Volume implements FS for ext4 and XFS.
func (OS) Volume(name string) (Volume, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(name, &s); err != nil {
		return nil, &fs.PathError{Op: "statfs", Path: name, Err: err}
	}
	if s.Type != unix.EXT4_SUPER_MAGIC && s.Type != unix.XFS_SUPER_MAGIC || !atLeast(syncfsTells) {
		return nil, ErrNotSupported
	}
	f, err := openFile(name, os.O_RDWR|unix.O_TMPFILE)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EISDIR) {
		return nil, ErrNotSupported
	}
	if err != nil {
		return nil, err
	}
	v := &osVolume{file: f.(*osFile)}
	if v.dev, err = v.file.device(); err != nil {
		f.Close()
		return nil, err
	}
	return v, nil
}

// atLeast reports whether the kernel has this version or a later one.
func atLeast(version [2]int) bool {
	var u unix.Utsname
	if unix.Uname(&u) != nil {
		return false
	}
	var major, minor int
	if n, _ := fmt.Sscanf(unix.ByteSliceToString(u.Release[:]), "%d.%d", &major, &minor); n < 2 {
		return false
	}
	return major > version[0] || major == version[0] && minor >= version[1]
}

// device returns the number of the file system that holds f.
func (f *osFile) device() (uint64, error) {
	var s unix.Stat_t
	err := f.control("fstat", func(fd int) error { return unix.Fstat(fd, &s) })
	return s.Dev, err
}

// Close implements Volume.
func (v *osVolume) Close() error { return v.file.Close() }

// Holds implements Volume.
func (v *osVolume) Holds(f File) bool {
	file, ok := f.(*osFile)
	if !ok {
		return false
	}
	dev, err := file.device()
	return err == nil && dev == v.dev
}

// Sync implements Volume. After an error a file system may shut itself down and write nothing, while syncfs returns
// success. The sync of a single file returns an error then. It also flushes the device's cache after the writes of
// syncfs, which the file system may leave out.
func (v *osVolume) Sync() error {
	if err := v.file.control("syncfs", unix.Syncfs); err != nil {
		return err
	}
	return v.file.Sync()
}
