package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
)

const (
	fileMode = 0o644
	dirMode  = 0o755
)

// OS is the file system of the operating system. It has no state.
type OS struct{}

var _ FS = OS{}

// Create implements FS.
func (OS) Create(name string) (File, error) {
	return openFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
}

// OpenReadWrite implements FS.
func (OS) OpenReadWrite(name string) (File, error) { return openFile(name, os.O_RDWR) }

// Open implements FS.
func (OS) Open(name string) (File, error) { return openFile(name, os.O_RDONLY) }

// Mkdir implements FS.
func (OS) Mkdir(name string) error { return os.Mkdir(name, dirMode) }

// MkdirAll implements FS.
func (OS) MkdirAll(name string) error { return os.MkdirAll(name, dirMode) }

// Remove implements FS.
func (OS) Remove(name string) error { return os.Remove(name) }

// RemoveAll implements FS.
func (OS) RemoveAll(name string) error { return os.RemoveAll(name) }

// Rename implements FS.
func (OS) Rename(oldname, newname string) error { return os.Rename(oldname, newname) }

// Protect implements FS.
func (OS) Protect(name string) error {
	info, err := os.Stat(name)
	if err != nil || info.Mode().Perm()&0o077 == 0 {
		return err
	}
	return os.Chmod(name, info.Mode().Perm()&0o700)
}

// SetModTime implements FS.
func (OS) SetModTime(name string, t time.Time) error { return os.Chtimes(name, t, t) }

// ReadDir implements FS. A name that goes while the directory is read is left out.
func (OS) ReadDir(name string) ([]FileInfo, error) {
	entries, err := os.ReadDir(name)
	if err != nil {
		return nil, err
	}
	infos := make([]FileInfo, 0, len(entries))
	for _, e := range entries {
		info, err := e.Info()
		if err == nil && info.Mode()&fs.ModeSymlink != 0 {
			info, err = os.Stat(filepath.Join(name, e.Name()))
		}
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		entry := fileInfo(e.Name(), info)
		entry.Symlink = e.Type()&fs.ModeSymlink != 0
		infos = append(infos, entry)
	}
	return infos, nil
}

// Stat implements FS.
func (OS) Stat(name string) (FileInfo, error) {
	info, err := os.Stat(name)
	if err != nil {
		return FileInfo{}, err
	}
	entry := fileInfo(filepath.Base(name), info)
	link, err := os.Lstat(name)
	entry.Symlink = err == nil && link.Mode()&fs.ModeSymlink != 0
	return entry, nil
}

func fileInfo(name string, info fs.FileInfo) FileInfo {
	special := !info.IsDir() && !info.Mode().IsRegular()
	return FileInfo{
		Name: name, Size: info.Size(), IsDir: info.IsDir(), Special: special, Shared: shared(info), ModTime: info.ModTime(), ID: fileID(info),
		Allocated: allocated(info),
	}
}

// SyncDir implements FS. Where the system cannot sync a directory (Windows), it does nothing.
func (OS) SyncDir(name string) error { return syncDir(name) }

// Lock implements FS. The file stays after the lock: if it were removed, two
// processes could hold locks on two files of one name.
func (OS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	if err := lockFile(f); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	return f, nil
}

// Usage implements FS.
func (OS) Usage(name string) (total, free uint64, err error) {
	total, free, err = usage(name)
	if err != nil {
		return 0, 0, &fs.PathError{Op: "usage", Path: name, Err: err}
	}
	return total, free, nil
}

// Inodes implements FS.
func (OS) Inodes(name string) (total, free uint64, err error) {
	total, free, err = inodes(name)
	if err != nil {
		return 0, 0, &fs.PathError{Op: "usage", Path: name, Err: err}
	}
	return total, free, nil
}

// InUse reports whether a rename or a removal may have failed because a file is open. Windows refuses to rename a directory
// that holds one, and so do some network file systems.
func InUse(err error) bool {
	const sharingViolation = syscall.Errno(32)
	return errors.Is(err, syscall.EBUSY) || errors.Is(err, fs.ErrPermission) || runtime.GOOS == "windows" && errors.Is(err, sharingViolation)
}

// osFile is an *os.File with the calls that package os lacks.
type osFile struct {
	*os.File
	raw syscall.RawConn // keeps the descriptor open during a system call
}

func openFile(name string, flag int) (File, error) {
	f, err := open(name, flag)
	if err != nil {
		return nil, err
	}
	raw, err := f.SyscallConn()
	if err != nil {
		f.Close()
		return nil, err
	}
	return &osFile{File: f, raw: raw}, nil
}

// Size implements File.
func (f *osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// SyscallConn implements File.
func (f *osFile) SyscallConn() (syscall.RawConn, error) { return f.raw, nil }

// failed wraps the error of a system call on the file.
func (f *osFile) failed(op string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: f.Name(), Err: err}
}
