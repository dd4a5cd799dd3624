package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// incompleteName is the file that marks a log whose segments look intact, but may lack acknowledged records. It
// holds the reason, and may have a MissingTail in a second line.
const incompleteName = "incomplete"

// ErrIncomplete means that a log may lack acknowledged records. The log stays offline across restarts, until
// Reopen truncates it so that it can follow a leader, or until the operator accepts the loss.
var ErrIncomplete = errors.New("log is incomplete")

// MissingTail describes the records that an incomplete log lacks after its end.
type MissingTail struct {
	End  int64 // the log had reached this offset
	Open bool  // it may have had later records too
}

const (
	missingTailPrefix = "\nend="
	missingTailFormat = "%d open=%t"
)

// readMissingTail returns the zero value unless the log in logDir was marked with a MissingTail.
func readMissingTail(fsys vfs.FS, logDir string) (t MissingTail) {
	p, _ := vfs.ReadFile(fsys, filepath.Join(logDir, incompleteName)) // checkComplete reports an error
	_, line, _ := strings.Cut(string(p), missingTailPrefix)
	_, _ = fmt.Sscanf(line, missingTailFormat, &t.End, &t.Open)
	return t
}

func markIncomplete(fsys vfs.FS, logDir, reason string) error {
	return vfs.ReplaceFileDurable(fsys, filepath.Join(logDir, incompleteName), []byte(reason+"\n"))
}

// checkComplete returns an ErrIncomplete if logDir has the file incompleteName.
func checkComplete(fsys vfs.FS, logDir string) error {
	p, err := vfs.ReadFile(fsys, filepath.Join(logDir, incompleteName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	reason, _, _ := strings.Cut(string(p), missingTailPrefix)
	return fmt.Errorf("%w: %s", ErrIncomplete, strings.ToValidUTF8(strings.TrimSpace(reason), "?"))
}

// clearIncomplete durably removes the file incompleteName, if it exists.
func clearIncomplete(fsys vfs.FS, logDir string) error {
	err := fsys.Remove(filepath.Join(logDir, incompleteName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fsys.SyncDir(logDir)
}

// abandonTail lets the next recovery truncate an incomplete log at its first missing record: it lowers the
// stored flushed offset to 0, and removes the file incompleteName. It does nothing for other logs.
func (d *Directory) abandonTail(l *Log) error {
	if !errors.Is(l.Err(), ErrIncomplete) {
		return nil
	}
	if err := d.flushed.lower(flushedUpTo{l, 0}); err != nil {
		return err
	}
	return clearIncomplete(d.fs, l.dirPath())
}

// MarkIncomplete durably takes a log offline, because it is known to be outdated.
func (l *Log) MarkIncomplete(reason string, lost MissingTail) error {
	text := reason + missingTailPrefix + fmt.Sprintf(missingTailFormat, lost.End, lost.Open)
	if err := l.dir.reserve.Room(func() error { return markIncomplete(l.dir.fs, l.dirPath(), text) }); err != nil {
		return fmt.Errorf("mark log %s as incomplete: %w", l.id, err)
	}
	l.health.announced.Store(true) // as after a failed recovery, the caller checks Err
	l.dir.logger.Error("log is offline: it is outdated", "log", l.id.String(), "data_dir", l.dir.path, "error", reason,
		"advice", "if the node cannot copy it from other replicas, mount the current disk, or stop the node and run 'chronik-server repair-log DATA-DIR'")
	_ = l.fence("recovery", fmt.Errorf("%w: %s", ErrIncomplete, reason))
	return nil
}

// DurableEnd returns an offset that the next recovery of a closed log must reach.
func (l *Log) DurableEnd() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.truncating {
		return min(l.Flushed(), l.RetentionBound())
	}
	return l.Flushed()
}
