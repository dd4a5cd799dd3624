//go:build unix

package logdirs

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// mountedFS reports a separate device for each of some directories.
type mountedFS struct {
	vfs.OS
	points []string
}

func (m mountedFS) Stat(name string) (vfs.FileInfo, error) {
	info, err := m.OS.Stat(name)
	target, _ := filepath.EvalSymlinks(name)
	for _, point := range m.points {
		if strings.Contains(target, point) {
			info.ID.Device++
		}
	}
	return info, err
}

func TestAMissingMountIsNotNamedThroughALink(t *testing.T) {
	for mountPoint, want := range map[string]string{
		"/mnt/disk1":       "nothing is mounted at /mnt/disk1",
		"/data/link/../..": "the target of the symbolic link /data/link is not on a mounted disk, or has not been created there",
	} {
		if got := describeUnmounted(mountPoint); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnUnmountedDiskIsRecognizedThroughALink(t *testing.T) {
	root := t.TempDir()
	err := errors.Join(os.MkdirAll(root+"/outer/inner", 0o700), os.Symlink(root+"/outer/inner", root+"/link"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{root + "/link", root + "/link/data", root + "/outer/inner/data"} {
		with := func(points ...string) string { return (&disk{path: path, fs: mountedFS{points: points}}).mountPoint() }
		member := datadir.Member{Path: path, MountPoint: with("/outer", "/outer/inner")}
		if unmounted(member, member.MountPoint) || !unmounted(member, with("/outer")) || !unmounted(member, with()) {
			t.Errorf("%s: the mount point is %s with its disk, and %s or %s without it", path, member.MountPoint, with("/outer"), with())
		}
	}
}
