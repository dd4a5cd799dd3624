package offline

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/registry/loss"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// With a pod's fsGroup, root owns the volume, and the node's user owns only the files.
func TestRootsFilesInASharedVolumeGoToTheNodesUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change owners")
	}
	const user = 12345
	dir := t.TempDir()
	err := errors.Join(os.Chmod(dir, 0o770), datadir.SaveMeta(vfs.OS{}, dir, &datadir.Meta{NodeID: 1}),
		os.Chown(filepath.Join(dir, "meta.properties"), user, user))
	if err != nil {
		t.Fatal(err)
	}
	lock, err := claim(vfs.OS{}, dir)
	if err != nil {
		t.Fatal(err)
	}
	orders(t, dir, 1)
	err = errors.Join(loss.Mark(vfs.OS{}, dir), datadir.AcceptLoss(vfs.OS{}, dir, datadir.LogEnd{TopicID: [16]byte{1}}), lock.Close())
	if err != nil {
		t.Fatal(err)
	}
	err = filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err == nil && path != dir && info.Sys().(*syscall.Stat_t).Uid != user {
			t.Errorf("%s belongs to root", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
