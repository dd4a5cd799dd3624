package offline

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/registry/loss"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// severalDirectories creates the directories "first" and "second" of one node, and "other" of another cluster.
func severalDirectories(t *testing.T) {
	t.Chdir(t.TempDir())
	for dir, meta := range map[string]*datadir.Meta{
		"first":  {NodeID: 1, ClusterID: "a", DirectoryID: [16]byte{1}},
		"second": {NodeID: 1, ClusterID: "a", DirectoryID: [16]byte{2}, Owner: [16]byte{1}},
		"other":  {NodeID: 1, ClusterID: "b", DirectoryID: [16]byte{3}},
	} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := datadir.SaveMeta(vfs.OS{}, dir, meta); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMetadataToolsRejectASecondaryDirectory(t *testing.T) {
	severalDirectories(t)
	for _, line := range []string{"recover-cluster second --yes", "fork-cluster second --yes", "dump-log --raft second"} {
		if code, _, log := run(strings.Fields(line)...); code == 0 || !strings.Contains(log, "specify the node's metadata directory") {
			t.Errorf("%s: exit code %d, %s", line, code, log)
		}
	}
}

func TestRepairLogRecordsLostSchemasInTheMetadataDirectory(t *testing.T) {
	severalDirectories(t)
	fillLog(t, "second", "__schema_registry", 3)
	path := filepath.Join("second", "__schema_registry-0", "00000000000000000000.log")
	p, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	p[len(p)/2] ^= 1
	write(t, path, p)
	for _, step := range []struct{ flags, failure string }{
		{"", "specify it with --metadata-dir"},
		{"--metadata-dir other", "is not the metadata directory"},
		{"--metadata-dir second", "has only partition logs"},
		{"--metadata-dir first", ""},
	} {
		code, _, log := run(strings.Fields("repair-log second __schema_registry-0 --accept " + step.flags)...)
		repaired, marked := step.failure == "", loss.Marked(vfs.OS{}, "first")
		if (code == 0) != repaired || marked != repaired || !strings.Contains(log, step.failure) {
			t.Errorf("%q: exit code %d, marked %t, %s", step.flags, code, marked, log)
		}
	}
}
