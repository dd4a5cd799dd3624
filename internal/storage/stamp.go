package storage

import (
	"fmt"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// A stamp tells a log from an older copy of itself where offsets and leader epochs cannot, because a mirror has replaced
// records with others in the same epochs. It is the name of an empty file, so it needs no checksum and moves with the log.

// Stamp returns the highest leader epoch that was passed to SetStamp, also in an earlier run, or 0.
func (l *Log) Stamp() int32 { return l.stamp.Load() }

// SetStamp durably raises the log's stamp. It also works on a failed log. Calls must not be concurrent.
func (l *Log) SetStamp(epoch int32) error {
	old := l.Stamp()
	if epoch <= old {
		return nil
	}
	path := func(epoch int32) string { return l.file(offsetName(int64(epoch), stampSuffix)) }
	if err := l.dir.reserve.Room(func() error { return vfs.ReplaceFileDurable(l.dir.fs, path(epoch), nil) }); err != nil {
		return fmt.Errorf("%w: stamp log %s: %w", ErrStorage, l.id, err)
	}
	l.stamp.Store(epoch)
	if old > 0 {
		_ = l.dir.fs.Remove(path(old)) // recovery uses only the highest
	}
	return nil
}

// HasStamp reports whether the log in the data directory dir is known to have a stamp.
func (l ClosedLog) HasStamp(fsys vfs.FS, dir string, epoch int32) bool {
	found, err := vfs.Exists(fsys, filepath.Join(dir, l.ID.String(), offsetName(int64(epoch), stampSuffix)))
	return found && err == nil
}
