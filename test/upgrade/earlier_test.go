// Package upgrade upgrades nodes and data directories of earlier releases to this version, and checks that nothing is lost.
package upgrade

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/test/proctest"
)

// release is a version from which clusters are upgraded.
type release struct{ version, commit string }

var (
	v010 = release{"0.1.0", "7361e5c"} // no replication, users or ACLs
	v020 = release{"0.2.0", "9e9b268"}
	v030 = release{"0.3.0", "ba93b65c"} // write-ahead log, transactions, all group types
)

// binary returns the release's chronik-server, which is built once from the history of this clone.
func (r release) binary(t *testing.T) string {
	t.Helper()
	top, err := proctest.Top()
	if err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(top, "bin", "chronik-server-"+r.commit)
	if _, err := os.Stat(bin); err == nil {
		return bin
	}
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	run(t, top, "git", "archive", "-o", archive, r.commit) // a shallow clone lacks it: git fetch --unshallow
	run(t, dir, "tar", "-xf", archive)
	run(t, dir, "go", "build", "-o", bin+".new", "./cmd/chronik-server")
	if err := os.Rename(bin+".new", bin); err != nil {
		t.Fatal(err)
	}
	return bin
}

func run(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	if said, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, said)
	}
}
