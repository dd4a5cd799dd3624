package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	lockName = ".lock"
	pidName  = ".pid"
)

// lock is the lock of a data directory, with the file that names its holder.
type lock struct {
	io.Closer
	fs  vfs.FS
	pid string
}

// Close releases the lock.
func (l *lock) Close() error {
	_ = l.fs.Remove(l.pid) // first, because the next holder writes its own file
	return l.Closer.Close()
}

// inUseError is a vfs.ErrLocked with a message for the operator.
type inUseError struct{ text string }

func (e *inUseError) Error() string { return e.text }

// Unwrap returns vfs.ErrLocked.
func (e *inUseError) Unwrap() error { return vfs.ErrLocked }

// Lock locks the directory until Close, or until the process exits. If another process holds the lock, the
// error wraps vfs.ErrLocked and names that process if it is known.
func Lock(fsys vfs.FS, dir string) (io.Closer, error) {
	pid := filepath.Join(dir, pidName)
	l, err := fsys.Lock(filepath.Join(dir, lockName))
	if errors.Is(err, vfs.ErrLocked) {
		holder := "a running process"
		if errors.Is(err, vfs.ErrForeignLock) { // any .pid is stale
			holder = "another program, such as Apache Kafka"
		} else if p, err := vfs.ReadFile(fsys, pid); err == nil {
			if n, err := strconv.Atoi(strings.TrimSpace(string(p))); err == nil {
				holder = fmt.Sprintf("process %d", n)
			}
		}
		return nil, &inUseError{fmt.Sprintf("the data directory %s is in use by %s; stop that process or use another directory (--data-dir)", dir, holder)}
	}
	if err != nil {
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	if f, err := fsys.Create(pid); err == nil { // only for error messages: the lock works without it
		_, _ = f.WriteAt(fmt.Appendf(nil, "%d\n", os.Getpid()), 0)
		_ = f.Close()
	}
	return &lock{Closer: l, fs: fsys, pid: pid}, nil
}
