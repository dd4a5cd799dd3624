package offline

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// claimed is the data directory of a node that is stopped, locked by this process.
type claimed struct {
	lock  io.Closer
	dir   string
	since time.Time
}

// Close leaves the directory to its node, which may run as another user than this command.
func (c claimed) Close() error {
	model, err := kafkadata.OwnerModel(c.dir)
	return errors.Join(err, vfs.KeepOwnerOf(model, c.dir, c.since), c.lock.Close())
}

// claim locks the data directory of a node that is stopped.
func claim(fsys vfs.FS, dir string) (io.Closer, error) {
	began := time.Now()
	if _, err := datadir.LoadMeta(fsys, dir); err != nil {
		if errors.Is(err, datadir.ErrNoMeta) {
			return nil, fmt.Errorf("%s is not the data directory of a node: it has no meta.properties", dir)
		}
		return nil, err
	}
	lock, err := datadir.Lock(fsys, dir)
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("%s is in use: stop the node and try again", dir)
	}
	if err != nil {
		return nil, err
	}
	if _, ok := fsys.(vfs.OS); !ok {
		return lock, nil
	}
	return claimed{lock, dir, began}, nil
}

// claimMetadata is claim for a command that needs the node's identity or metadata log.
func claimMetadata(fsys vfs.FS, dir string) (io.Closer, error) {
	if err := checkNotSecondary(fsys, dir); err != nil {
		return nil, err
	}
	return claim(fsys, dir)
}

func checkNotSecondary(fsys vfs.FS, dir string) error {
	if meta, err := datadir.LoadMeta(fsys, dir); err == nil && meta.Secondary() {
		return fmt.Errorf("%s has only partition logs of node %d; specify the node's metadata directory, which contains %s", dir, meta.NodeID, metadataDir)
	}
	return nil
}

// completeDirectory completes the first argument, a data directory.
func completeDirectory(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveFilterDirs
	}
	return nil, cobra.ShellCompDirectiveNoFileComp
}
