package export

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// KeepOwners gives the files that root has written to the node's user. It uses the real file system.
func (n *Node) KeepOwners() (err error) {
	for _, dir := range n.dirs.Chronik() {
		entries, listErr := n.fs.ReadDir(dir)
		err = errors.Join(err, listErr, kafkadata.KeepOwner(dir, time.Time{}, schemasName))
		for _, e := range entries {
			_, _, isLog := datadir.ParseLogName(e.Name)
			if e.Symlink && e.IsDir && (isLog || strayLog.MatchString(e.Name)) { // KeepOwner does not follow it
				err = errors.Join(err, vfs.KeepOwner(filepath.Join(dir, e.Name), time.Time{}))
			}
		}
	}
	if n.dirs.Separate() {
		err = errors.Join(err, n.keepMetadataOwner())
	}
	return err
}

// keepMetadataOwner also covers a directory that root has created for the export. One with other content keeps its owner.
func (n *Node) keepMetadataOwner() error {
	entries, err := n.fs.ReadDir(n.dirs.Metadata)
	if errors.Is(err, fs.ErrNotExist) { // the conversion has not started
		return nil
	}
	model, modelErr := kafkadata.OwnerModel(n.dirs.Data)
	err = errors.Join(err, modelErr, kafkadata.KeepOwner(n.dirs.Metadata, time.Time{}))
	exported := []string{".lock", "lost+found", metaName, metadataTopic + "-0"}
	if err != nil || slices.ContainsFunc(entries, func(e vfs.FileInfo) bool { return !slices.Contains(exported, e.Name) }) {
		return err
	}
	return vfs.KeepOwnerOf(model, cmp.Or(n.createdDir, n.dirs.Metadata), time.Time{})
}
