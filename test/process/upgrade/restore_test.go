//go:build upgrade

package upgrade

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestRollingUpgradeAndRestore upgrades 0.3.0 under load, backs the cluster up, and restores it onto one node. Clients
// must see the same topics, records and committed offsets there.
func TestRollingUpgradeAndRestore(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a second rolling upgrade")
	}
	store := "file://" + filepath.ToSlash(t.TempDir())
	var r *rolling
	underLoad(t, v030, history.Kind{Replicas: 3}, func(upgraded *rolling) {
		r = upgraded
		for _, n := range r.Nodes {
			n.Add("-o", "remote.storage.url="+store)
			r.restart(n, r.latest)
			r.done("cluster", "status", "--exit-when-healthy", "--timeout", "1m")
		}
		r.advised("backup", "create")
		r.done("cluster", "upgrade")
		r.done("backup", "create")
		r.probe("between two restore points")
	})

	var cancel context.CancelFunc
	r.ctx, cancel = context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	look := func() (lines []string) {
		wait.For(t, "a view of the cluster", func() (err error) {
			lines, err = view(r.ctx, func(opts ...kgo.Opt) *kgo.Client { return r.client(nil, opts...) })
			return err
		})
		// A restore rebuilds producer state from the records, and the workload has deleted some.
		return slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "producer ") })
	}
	want := look()
	r.done("backup", "create")
	r.Kill()

	r.Cluster = proctest.Run(t, proctest.Config{Bin: r.latest, Nodes: 1, Args: []string{"-o", "restore.from=" + store}})
	compare(t, "after the restore", want, look())
	t.Logf("compared %d lines", len(want))
	r.probe("after the restore")
}
