package offline

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

func TestForkCluster(t *testing.T) {
	t.Chdir(t.TempDir())
	for dir, meta := range map[string]datadir.Meta{
		"a": {NodeID: 1, ClusterID: "abc"}, "b": {NodeID: 2, ClusterID: "abc"}, "c": {NodeID: 3, ClusterID: "abc"},
		"other": {NodeID: 2, ClusterID: "xyz"}, "new": {NodeID: 2},
	} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := datadir.SaveMeta(vfs.OS{}, dir, &meta); err != nil {
			t.Fatal(err)
		}
	}
	check := func(dir, clusterID string, forkedFrom ...string) {
		t.Helper()
		if meta, err := datadir.LoadMeta(vfs.OS{}, dir); err != nil || meta.ClusterID != clusterID || !slices.Equal(meta.ForkedFrom, forkedFrom) {
			t.Fatalf("%s: %+v, %v, want cluster %s forked from %v", dir, meta, err, clusterID, forkedFrom)
		}
	}
	lock, err := datadir.Lock(vfs.OS{}, "c")
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		args, want string
		code       int
	}{
		{"a b", "--yes", command.ExitUsage},
		{"a -y --cluster-id staging", "is not a cluster id", command.ExitUsage},
		{"a -y --cluster-id=", "is not a cluster id", command.ExitUsage},
		{"a other -y", "fork one cluster at a time", 1},
		{"a new -y", "does not belong to a cluster", 1},
		{"a missing -y", "not the data directory", 1},
		{"a c -y", "stop the node", 1},
	} {
		if code, _, log := run(append([]string{"fork-cluster"}, strings.Fields(tt.args)...)...); code != tt.code || !strings.Contains(log, tt.want) {
			t.Errorf("%s: exit code %d, %s", tt.args, code, log)
		}
		check("a", "abc")
	}
	lock.Close()

	code, out, log := run("fork-cluster", "a", "--yes", "--format", "name")
	id := strings.TrimSpace(out)
	if code != 0 || !strings.Contains(log, "--cluster-id "+id) {
		t.Fatalf("exit code %d, %s%s", code, out, log)
	}
	golden(t, 0, "node id=1 cluster="+id+" forkedFrom=abc\nnode id=2 cluster="+id+" forkedFrom=abc\n", "fork-cluster", "a", "b", "--yes", "--cluster-id", id)
	check("a", id, "abc")
	check("b", id, "abc")
}
