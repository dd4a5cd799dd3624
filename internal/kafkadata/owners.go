package kafkadata

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/inode"
)

// OwnerModel returns a path that belongs to the user of a node's directory. That is the directory itself, unless root
// owns it and lets other users write to it, as with a pod's fsGroup. The node's files then show the user.
func OwnerModel(dir string) (string, error) {
	ofRoot, shared, err := inode.Ownership(dir)
	if err != nil || !ofRoot || !shared || os.Geteuid() != 0 { // only root changes owners
		return dir, err
	}
	names, err := nodeEntries(dir)
	for _, name := range names {
		ofRoot, _, err := inode.Ownership(name)
		if err != nil || !ofRoot {
			return name, err
		}
	}
	return dir, err
}

// KeepOwner gives the files that root has written to a node's directory since a time to the node's user. In a directory of
// root, it changes only the brokers' files and the extra names.
func KeepOwner(dir string, since time.Time, extra ...string) error {
	model, err := OwnerModel(dir)
	if err != nil {
		return err
	}
	if model == dir {
		return vfs.KeepOwner(dir, since)
	}
	names, err := nodeEntries(dir, extra...)
	for _, name := range names {
		err = errors.Join(err, vfs.KeepOwnerOf(model, name, since))
	}
	return err
}

// nodeEntries returns paths, and omits symbolic links, which may lead to files of root.
func nodeEntries(dir string, extra ...string) (names []string, _ error) {
	entries, err := brokerEntries(vfs.OS{}, dir)
	all, listErr := vfs.OS{}.ReadDir(dir)
	for _, e := range all {
		if e.Name == metaName || e.Name == lockName || slices.Contains(extra, e.Name) {
			entries = append(entries, e)
		}
	}
	for _, e := range entries {
		if !e.Symlink {
			names = append(names, filepath.Join(dir, e.Name))
		}
	}
	return names, errors.Join(err, listErr)
}
