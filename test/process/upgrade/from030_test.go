//go:build upgrade

package upgrade

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/test/harness/history"
)

// TestRollingUpgradeFrom030 upgrades a cluster under transactions and offset commits. Unless the test is short, each
// node also dies while the versions are mixed, and the whole cluster is rolled back after crashes. The new version
// has an object store throughout, and in the end tiers the records that 0.3.0 wrote. It also mirrors and promotes a
// topic of another cluster.
func TestRollingUpgradeFrom030(t *testing.T) {
	t.Parallel()
	kind := history.Kind{Replicas: 3}
	underLoad(t, v030, kind, func(r *rolling) {
		w := &history.Workload{Run: "txn", Pace: 20 * time.Millisecond, TopicPace: time.Minute, Kinds: []history.Kind{kind}, Transactions: true}
		source := startSource(t, r.earlier, t.TempDir())
		produce(t, source.clients, mirrored, "at the source")
		flags := append(storeFlags(t.TempDir()), source.flags...)
		settle := func() {
			r.done("cluster", "status", "--exit-when-healthy", "--timeout", "1m")
			r.awaitCommit(w)
		}
		r.load(w, func() {
			settle()
			r.wantProducerIDs(false)
			if !testing.Short() {
				for _, n := range r.Nodes {
					n.Add(flags...)
					r.restart(n, r.latest)
					settle()
					r.killInTurn()
				}
				for _, n := range r.Nodes {
					n.Kill9()
					n.Remove(flags...)
					n.Use(r.earlier)
					r.start(n)
					settle()
				}
			}
			for _, n := range r.Nodes {
				n.Add(flags...)
				r.restart(n, r.latest)
				settle()
			}
			r.advised(enableTiering(probes)...)
			r.advised(createMirror...)
			r.wantProducerIDs(false)
			r.done("cluster", "upgrade")
			r.tier(append(w.DataTopics(), probes)...)
			r.promoteMirror()
			r.wantProducerIDs(true)
			r.killInTurn()
			settle()
		})
	})
}
