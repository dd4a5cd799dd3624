package export

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// A pod's fsGroup leaves the volume to root, and makes it writable for the group.
func TestFilesInASharedVolumeGetTheOwnerOfTheLogs(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root writes files that become another user's")
	}
	const user = 12345
	for mode, owner := range map[fs.FileMode]uint32{0o775: user, 0o755: 0} {
		base := t.TempDir()
		n := &Node{fs: vfs.OS{}, dirs: kafkadata.Dirs{Data: t.TempDir(), Metadata: filepath.Join(base, "new", "meta")}}
		err := errors.Join(
			os.Chmod(n.dirs.Data, mode), os.Mkdir(n.path(registryLog), 0o700), os.Chown(n.path(registryLog), user, user),
			os.WriteFile(n.path("foreign"), nil, 0o600), n.Convert(t.Context(), &Snapshot{Image: kraft.NewImage()}), n.KeepOwners(),
		)
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]uint32{
			n.path(metaName): owner, n.SnapshotCopy(): owner, n.metadataLog(): owner, filepath.Join(base, "new"): owner,
			base: 0, n.dirs.Data: 0, n.path("foreign"): 0,
		} {
			var info syscall.Stat_t
			err := syscall.Stat(name, &info)
			if err != nil || info.Uid != want {
				t.Errorf("mode %o: %s belongs to user %d, want %d; error %v", mode, name, info.Uid, want, err)
			}
		}
	}
}
