// Package vfs is the file system interface for all file access. Its implementations are the operating system, an
// in-memory file system that simulates crashes, a fault injector, and a watchdog that detects disk stalls.
//
// As in POSIX, making a new file durable takes two steps: Sync or Datasync for its content, and SyncDir for its
// directory entry. A crash may lose either without the other, and the in-memory file system simulates that.
//
// All methods are safe for concurrent use. Errors wrap fs.ErrNotExist, fs.ErrExist and so on, as in package os.
package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"time"
)

// ErrLocked is returned by Lock when another process, or another caller of this
// one, holds the lock.
var ErrLocked = errors.New("vfs: locked by another process")

// ErrForeignLock is the ErrLocked of a lock that was not taken through this package, such as Apache Kafka's.
var ErrForeignLock = fmt.Errorf("%w of another program", ErrLocked)

// ErrNotSupported is returned where a file has no descriptor of the operating system.
var ErrNotSupported = errors.New("vfs: not supported by this file system")

// OutOfSpace reports whether a write has failed for lack of space.
func OutOfSpace(err error) bool {
	if runtime.GOOS == "windows" {
		const diskFull, handleDiskFull = syscall.Errno(112), syscall.Errno(39)
		return errors.Is(err, diskFull) || errors.Is(err, handleDiskFull)
	}
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// FileInfo is the result of Stat, and an entry of ReadDir.
type FileInfo struct {
	Name    string // base name
	Size    int64  // bytes
	IsDir   bool
	Special bool // a pipe, a socket or a device: to open it may wait for ever
	Symlink bool // the other fields describe its target
	Shared  bool // a file with more than one hard link
	ModTime time.Time
	ID      FileID
	// Allocated is the space on the disk, in bytes. It excludes holes, and includes preallocated blocks.
	Allocated int64
}

// FileID distinguishes the files that have had one name. It is zero if the system has no inode numbers.
type FileID struct{ Device, Inode uint64 }

// File is an open file. It has no position: all reads and writes are at explicit offsets.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer

	// Name returns the path the file was opened with.
	Name() string
	// WritevAt writes bufs one after another at off in one call where the system
	// has pwritev. It returns the bytes written; short only with an error.
	WritevAt(bufs [][]byte, off int64) (int, error)
	// Size returns the length in bytes.
	Size() (int64, error)
	// Truncate sets the length in bytes; it is not durable before Sync.
	Truncate(size int64) error
	// Preallocate reserves size bytes from off without changing the length, where the system can; else it does nothing.
	Preallocate(off, size int64) error
	// Sync makes data and metadata durable (fsync).
	Sync() error
	// Datasync makes data and what is needed to read it back durable (fdatasync on Linux, Sync elsewhere).
	Datasync() error
	// SyscallConn gives the descriptor for sendfile; ErrNotSupported on memory files.
	SyscallConn() (syscall.RawConn, error)
}

// Volume is a file system that is held open, to make all of it durable at once.
type Volume interface {
	io.Closer
	// Holds reports whether the file lies on the volume: a directory below may be a link to another.
	Holds(f File) bool
	// Sync makes all writes and all changes of directories durable, those of other programs too. An
	// error says that a write has failed since the last Sync, and not which: the syncs of the single
	// files do.
	Sync() error
}

// FS is a file system. Names use the separator of path/filepath.
type FS interface {
	// Create opens name for reading and writing, truncated, making it if needed.
	Create(name string) (File, error)
	// OpenReadWrite opens an existing file for reading and writing.
	OpenReadWrite(name string) (File, error)
	// Open opens an existing file for reading.
	Open(name string) (File, error)

	// Mkdir makes one directory, MkdirAll every missing one on the way.
	Mkdir(name string) error
	MkdirAll(name string) error
	// Remove unlinks a file or an empty directory; RemoveAll a tree, nil if absent.
	Remove(name string) error
	RemoveAll(name string) error
	// Rename moves old over new, atomically for readers; durable after SyncDir of the directories.
	Rename(oldname, newname string) error
	// Link creates a hard link to a file; durable after SyncDir. Not every file system supports it.
	Link(oldname, newname string) error

	// Protect lets nobody but its owner read a file or enter a directory, where the system has such rights.
	Protect(name string) error
	// SetModTime has Stat say that the file was written to last at t. A crash may undo that.
	SetModTime(name string, t time.Time) error

	// ReadDir lists a directory in name order.
	ReadDir(name string) ([]FileInfo, error)
	Stat(name string) (FileInfo, error)

	// SyncDir makes the entries of a directory durable: creations, renames, removals.
	SyncDir(name string) error

	// Volume opens the file system that holds the directory name. Its Sync reports errors since that
	// moment, so it is opened before the writes that it is to sync. ErrNotSupported where its Sync
	// would promise less than those of all files and directories.
	Volume(name string) (Volume, error)

	// Lock takes an exclusive lock held until Close or the end of the process;
	// ErrLocked if it is taken.
	Lock(name string) (io.Closer, error)

	// Usage returns total and free bytes of the file system that holds name; zeros where unknown.
	Usage(name string) (total, free uint64, err error)
	// Inodes is Usage for the number of files.
	Inodes(name string) (total, free uint64, err error)
}

// ReadNamed returns the content of a file that a person has named, if it is a file and has at most that many bytes.
func ReadNamed(f FS, name string, most int64) ([]byte, error) {
	info, err := f.Stat(name)
	switch {
	case err != nil:
		return nil, err
	case info.IsDir:
		return nil, &fs.PathError{Op: "read", Path: name, Err: errors.New("is a directory")}
	case info.Special:
		return nil, &fs.PathError{Op: "read", Path: name, Err: errors.New("not a regular file")}
	}
	file, err := f.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	p, err := io.ReadAll(io.NewSectionReader(file, 0, most+1))
	if err == nil && int64(len(p)) > most {
		return nil, &fs.PathError{Op: "read", Path: name, Err: fmt.Errorf("larger than %d MiB", most>>20)}
	}
	return p, err
}

// ReadFile returns the whole content of name. The size of a file is a hint only: for those of /proc and /sys it is 0 or a page.
func ReadFile(f FS, name string) ([]byte, error) {
	file, err := f.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	p := make([]byte, 0, max(size+1, 512)) // one more than there is finds the end
	for {
		n, err := file.ReadAt(p[len(p):cap(p)], int64(len(p)))
		p = p[:len(p)+n]
		switch {
		case err == io.EOF:
			return p, nil
		case err != nil:
			return p, err
		}
		p = slices.Grow(p, len(p))
	}
}

// OpenOrCreate opens a file for reading and writing, and makes it if it is not there.
func OpenOrCreate(f FS, name string) (File, error) {
	file, err := f.OpenReadWrite(name)
	if errors.Is(err, fs.ErrNotExist) {
		return f.Create(name)
	}
	return file, err
}

// MkdirAllDurable makes name and every missing directory on the way, and makes the
// whole path durable: a file that is synced inside a directory whose own entry is lost is
// lost too. A directory that is there already may have been made by a process that
// was killed before it could sync it, so its parents are synced as well, as far as
// this user may open them.
func MkdirAllDurable(f FS, name string) error {
	parent := filepath.Dir(name)
	if parent == name {
		return nil
	}
	there, err := Exists(f, name)
	if err != nil {
		return err
	}
	if err := MkdirAllDurable(f, parent); err != nil {
		return err
	}
	if !there {
		if err := f.Mkdir(name); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		return f.SyncDir(parent)
	}
	if err := f.SyncDir(parent); err != nil && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return nil
}

// Exists reports whether name is there.
func Exists(f FS, name string) (bool, error) {
	_, err := f.Stat(name)
	switch {
	case err == nil:
		return true, nil
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	default:
		return false, err
	}
}
