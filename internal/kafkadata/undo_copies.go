package kafkadata

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// A copy of a directory has the same ID, so the ID alone does not show which directories belong together.

// checkNotCopied returns an error if the journal's directory also exists at an earlier path. The other recorded paths may then
// belong to that directory.
func (j *journal) checkNotCopied(members []datadir.Member) error {
	paths := []string{j.DataDir}
	if len(members) > 0 {
		paths = append(paths, members[0].Path)
	}
	for _, path := range paths {
		if path == "" || sameDirectory(j.fs, path, j.dir) {
			continue
		}
		meta, err := datadir.LoadMeta(j.fs, path)
		if err == nil && meta.DirectoryID == j.ownID(members) {
			return fmt.Errorf("%s and %s have the same directory.id, so one is a copy, and the recorded paths may belong to the other; "+
				"pass a configuration with all directories to restore in log.dirs and metadata.log.dir", j.dir, path)
		}
	}
	return nil
}

func sameDirectory(fsys vfs.FS, a, b string) bool {
	first, firstErr := fsys.Stat(a)
	second, secondErr := fsys.Stat(b)
	return datadir.SamePath(a, b) || errors.Join(firstErr, secondErr) == nil && first.ID != vfs.FileID{} && first.ID == second.ID
}

// checkNoneImported returns an error if d.Data, which has no journal, is listed with a directory that still needs an undo.
func checkNoneImported(fsys vfs.FS, d Dirs) error {
	for _, dir := range d.All()[1:] {
		meta, err := datadir.LoadMeta(fsys, dir)
		if err == nil && (meta.Secondary() || dir == d.Metadata) && datadir.IsKafka(fsys, originals(dir)) {
			return fmt.Errorf("%s belongs to Kafka, but %s is still imported; list the directories that the node used last, and no copy of one",
				d.Data, dir)
		}
	}
	return nil
}

// checkDiscarded returns an error if a directory has Chronik's files although an interrupted undo has removed them, or the
// import has not created them yet. Kafka would get them beside its own.
func (j *journal) checkDiscarded() error {
	if j.phase == datadir.Moving {
		return j.checkAges()
	}
	if j.phase != datadir.Restoring {
		return nil
	}
	for _, d := range j.Others {
		found, err := vfs.Exists(j.fs, storage.RecoveryPointPath(d.Path))
		if err != nil {
			return err
		}
		if found {
			return fmt.Errorf("cannot resume the undo with %s: it started on another copy of that directory; mount that disk, and list it in log.dirs", d.Path)
		}
	}
	return nil
}

// unmoved returns an original that a directory lacks because Kafka's files have not moved there, or "". index is as in logEnd.Dir.
func (j *journal) unmoved(index int) (string, error) {
	dir := j.dirs().Chronik()[index]
	found, err := vfs.Exists(j.fs, originals(dir))
	if !found {
		return datadir.OriginalName, err
	}
	for name, l := range j.Logs {
		if l.Dir != index {
			continue
		}
		name = cmp.Or(l.Future, name)
		moved, movedErr := vfs.Exists(j.fs, filepath.Join(originals(dir), name))
		left, leftErr := vfs.Exists(j.fs, filepath.Join(dir, name))
		err = errors.Join(movedErr, leftErr)
		if err != nil || left && !moved {
			return filepath.Join(datadir.OriginalName, name), err
		}
	}
	return "", nil
}

// copyFromBefore returns a directory that must be from before an interrupted import or undo, or "". Kafka's identities are
// replaced before the first kafka.original is created, and restored after the last is removed.
func copyFromBefore(fsys vfs.FS, d Dirs) (copied string, _ error) {
	var anyMoved bool
	for _, dir := range d.All() {
		moved, err := vfs.Exists(fsys, originals(dir))
		if err != nil {
			return "", err
		}
		anyMoved = anyMoved || moved
		if !moved && datadir.IsKafka(fsys, dir) {
			copied = dir
		}
	}
	if !anyMoved {
		return "", nil
	}
	return copied, nil
}

// checkAges returns an error if a directory is an older copy than another one, so that it does not show the whole loss.
func (j *journal) checkAges() error {
	const older = "%s seems to be an older copy than %s; list the directories that the node used last"
	for _, d := range slices.Concat(j.Others, j.added) {
		recorded, recordedErr := datadir.LoadExtent(j.fs, j.dir, d.ID)
		own, ownErr := datadir.LoadExtent(j.fs, d.Path, d.ID)
		switch err := errors.Join(recordedErr, ownErr); {
		case err != nil:
			return err
		case own.Sequence < recorded.Peer:
			return fmt.Errorf(older, d.Path, j.dir)
		case recorded.Sequence < own.Peer:
			return fmt.Errorf(older, j.dir, d.Path)
		}
	}
	return nil
}

// recordedExtents returns the imported logs that have grown according to the metadata directory. That includes the logs of
// disks that are missing, outdated or replaced.
func (j *journal) recordedExtents() (extents []storage.Extent, err error) {
	topics := map[string]string{} // by ID
	for name, l := range j.Logs {
		topics[l.TopicID], _, _ = datadir.ParseLogName(name)
	}
	files, err := j.fs.ReadDir(j.dir)
	for _, f := range files {
		directory, nameErr := hex.DecodeString(strings.TrimPrefix(f.Name, datadir.MembersName+"."))
		if nameErr != nil || len(directory) != len(kraft.UUID{}) {
			continue
		}
		recorded, err := datadir.LoadExtent(j.fs, j.dir, [16]byte(directory))
		if err != nil {
			return nil, err
		}
		for _, end := range recorded.Ends {
			id := storage.LogID{Topic: topics[kraft.UUID(end.TopicID).String()], TopicID: end.TopicID, Partition: end.Partition}
			if imported, found := j.Logs[id.String()]; found && end.Offset > imported.Offset {
				extents = append(extents, storage.Extent{ID: id, Start: end.Start, End: end.Offset})
			}
		}
	}
	return extents, err
}
