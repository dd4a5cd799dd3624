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

// Close gives the directory back.
func (l *lock) Close() error {
	_ = l.fs.Remove(l.pid) // before others may take the lock and write theirs
	return l.Closer.Close()
}

// inUseError is a vfs.ErrLocked with a text for people.
type inUseError struct{ text string }

func (e *inUseError) Error() string { return e.text }

// Unwrap implements what errors.Is needs.
func (e *inUseError) Unwrap() error { return vfs.ErrLocked }

// Lock takes the directory for this process until Close, or the end of the process. The error wraps vfs.ErrLocked if another process
// has it, and names that process if it is known.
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
	if f, err := fsys.Create(pid); err == nil { // a help for people: the lock counts without it
		_, _ = f.WriteAt(fmt.Appendf(nil, "%d\n", os.Getpid()), 0)
		_ = f.Close()
	}
	return &lock{Closer: l, fs: fsys, pid: pid}, nil
}
