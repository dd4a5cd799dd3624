package kafkadata

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// Space is the size of Kafka's original files, in bytes.
type Space struct {
	Total int64
	Held  int64 // not shared with a log, so Finish frees it
}

// OriginalSpace measures the originals in a data directory, if there are any. It lists all their files.
func OriginalSpace(ctx context.Context, fsys vfs.FS, dataDir string) (s Space, err error) {
	err = s.add(ctx, fsys, originals(dataDir))
	return s, err
}

func (s *Space) add(ctx context.Context, fsys vfs.FS, dir string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	infos, err := fsys.ReadDir(dir)
	for _, info := range infos {
		size := min(info.Size, info.Allocated) // Kafka's preallocated files are sparse
		switch {
		case info.Symlink:
		case info.IsDir:
			if err := s.add(ctx, fsys, filepath.Join(dir, info.Name)); err != nil {
				return err
			}
		case info.Shared:
			s.Total += size
		default:
			s.Total += size
			s.Held += size
		}
	}
	return ignoreMissing(err)
}

// Finish removes the originals of a complete import, if there are any. The node may be running. After a crash or
// a cancellation, the import cannot be undone, and another call completes the removal.
// d.Metadata defaults to the path at the import. The caller then calls FinishOther for each other directory.
func Finish(ctx context.Context, fsys vfs.FS, d Dirs) error {
	phase, err := datadir.ImportPhase(fsys, d.Data)
	if phase != datadir.Imported && phase != datadir.Finishing {
		return err
	}
	j, err := loadJournal(fsys, d.Data, phase)
	if errors.Is(err, errCorruptJournal) {
		j = &journal{MetadataDir: d.Metadata, fs: fsys, dir: d.Data, phase: phase}
	} else if err != nil {
		return err
	}
	if j.MetadataDir != "" && (d.Separate() && importedTogether(fsys, d) || j.checkNotCopied(nil) != nil) {
		j.MetadataDir = d.Metadata // the recorded path may belong to the node from which this one was copied
	}
	if err := j.enter(datadir.Finishing); err != nil {
		return err
	}
	for _, dir := range (Dirs{Data: d.Data, Metadata: j.MetadataDir}).All() {
		if dir == d.Data || importedTogether(fsys, j.dirs()) {
			if err := removeOriginals(ctx, fsys, dir); err != nil {
				return err
			}
		}
	}
	if err := markFinished(fsys, d.Data); err != nil {
		return err
	}
	return removeJournal(fsys, d.Data)
}

// FinishOther removes the originals of a secondary directory, if there are any. It needs no journal, so a directory that
// is offline during Finish can follow later.
func FinishOther(ctx context.Context, fsys vfs.FS, dir string) error {
	if found, err := vfs.Exists(fsys, originals(dir)); !found {
		return err
	}
	if err := removeOriginals(ctx, fsys, dir); err != nil {
		return err
	}
	return markFinished(fsys, dir)
}

// removeOriginals can take minutes, so it stops between two files when ctx ends.
func removeOriginals(ctx context.Context, fsys vfs.FS, dir string) error {
	info, err := fsys.Stat(originals(dir))
	if err != nil { // it may be a broken link
		return removeAll(fsys, dir, datadir.OriginalName)
	}
	if err := removeTree(ctx, fsys, originals(dir), info); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// removeTree does not follow symbolic links.
func removeTree(ctx context.Context, fsys vfs.FS, path string, info vfs.FileInfo) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !info.IsDir || info.Symlink {
		return fsys.RemoveAll(path)
	}
	entries, err := fsys.ReadDir(path)
	if err != nil { // unlike the listing, this needs no access to the targets of links
		return fsys.RemoveAll(path)
	}
	for _, e := range entries {
		if err := removeTree(ctx, fsys, filepath.Join(path, e.Name), e); err != nil {
			return err
		}
	}
	return fsys.RemoveAll(path)
}
