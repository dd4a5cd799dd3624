//go:build unix

package export

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

func TestFilesOutsideTheDataDirectoryGetItsOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root writes files that become another user's")
	}
	const user = 12345
	for file, owner := range map[string]uint32{metaName: user, "foreign": 0} {
		dirs, log := kafkadata.Dirs{Data: t.TempDir(), Metadata: t.TempDir()}, t.TempDir()
		index, inMetadata := filepath.Join(log, "0.index"), filepath.Join(dirs.Metadata, file)
		err := errors.Join(
			os.Chown(dirs.Data, user, user), os.Chown(log, user, user), os.Symlink(log, filepath.Join(dirs.Data, "orders-0")),
			os.WriteFile(index, nil, 0o600), os.WriteFile(inMetadata, nil, 0o600), (&Node{fs: vfs.OS{}, dirs: dirs}).KeepOwners(),
		)
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]uint32{index: user, inMetadata: owner, dirs.Metadata: owner} {
			var info syscall.Stat_t
			err := syscall.Stat(name, &info)
			if err != nil || info.Uid != want {
				t.Errorf("%s belongs to user %d, want %d; error %v", name, info.Uid, want, err)
			}
		}
	}
}
