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
// holds the reason.
const incompleteName = "incomplete"

// ErrIncomplete means that a log may lack acknowledged records. The log stays offline across restarts, until
// Reopen truncates it so that it can follow a leader, or until the operator accepts the loss.
var ErrIncomplete = errors.New("log is incomplete")

func markIncomplete(fsys vfs.FS, logDir, reason string) error {
	return vfs.ReplaceFileDurable(fsys, filepath.Join(logDir, incompleteName), []byte(reason+"\n"))
}

// checkComplete returns an ErrIncomplete if logDir has the file incompleteName.
func checkComplete(fsys vfs.FS, logDir string) error {
	reason, err := vfs.ReadFile(fsys, filepath.Join(logDir, incompleteName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("%w: %s", ErrIncomplete, strings.ToValidUTF8(strings.TrimSpace(string(reason)), "?"))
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
