package kafkadata

import (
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
func OriginalSpace(fsys vfs.FS, dataDir string) (s Space, err error) {
	err = s.add(fsys, originals(dataDir))
	return s, err
}

func (s *Space) add(fsys vfs.FS, dir string) error {
	infos, err := fsys.ReadDir(dir)
	for _, info := range infos {
		size := min(info.Size, info.Allocated) // Kafka's preallocated files are sparse
		switch {
		case info.Symlink:
		case info.IsDir:
			if err := s.add(fsys, filepath.Join(dir, info.Name)); err != nil {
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

// Finish removes the originals of a complete import, if there are any. The node may be running. After a crash, the
// import cannot be undone, and another call completes the removal.
// d.Metadata defaults to the path at the import. The caller then calls FinishOther for each other directory.
func Finish(fsys vfs.FS, d Dirs) error {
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
			if err := removeAll(fsys, dir, datadir.OriginalName); err != nil {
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
func FinishOther(fsys vfs.FS, dir string) error {
	if found, err := vfs.Exists(fsys, originals(dir)); !found {
		return err
	}
	if err := removeAll(fsys, dir, datadir.OriginalName); err != nil {
		return err
	}
	return markFinished(fsys, dir)
}
