package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// restoreDrill keeps a point from a random moment of a schedule, and restores it afterward.
type restoreDrill struct {
	enabled bool // otherwise the methods do nothing
	store   *history.Store
	rng     *rand.Rand
	after   time.Time       // the point is from after this moment
	due     time.Time       // the store is copied then, or as soon as it has such a point
	backup  *history.Backup // nil until a point has been kept
}

// newRestoreDrill enables backups on nodes that have not started yet. It does so for two in five seeds, because backups
// add about half to a seed's CPU time, and for all seeds if TEST_BACKUP is set.
func newRestoreDrill(seed uint64, c *testcluster.Cluster, store *history.Store) *restoreDrill {
	d := &restoreDrill{enabled: seed%5 < 2 || os.Getenv("TEST_BACKUP") != "", store: store, rng: rand.New(rand.NewPCG(seed, 6))}
	if d.enabled {
		for _, n := range c.Nodes {
			if n.Properties == nil {
				n.Properties = map[string]string{}
			}
			history.WithBackupProperties(n.Properties)
		}
	}
	return d
}

// plan chooses a moment of the next duration.
func (d *restoreDrill) plan(duration time.Duration) {
	d.after = time.Now().Add(time.Duration(d.rng.Int64N(int64(duration))))
	d.due = d.after.Add(time.Duration(d.rng.IntN(8000)) * time.Millisecond)
}

// step keeps a point if that is due. If the store has none, a later step does.
func (d *restoreDrill) step(t *testing.T, events *timeline) {
	if !d.enabled || d.backup != nil || time.Now().Before(d.due) {
		return
	}
	var err error
	switch d.backup, err = d.store.CopyBackup(t.Context(), storetest.NewMem(), d.after, d.rng); {
	case err == nil:
		events.add(fmt.Sprintf("copy the store, for point %d at %.3f s", d.backup.Point.ID, d.backup.Time().Sub(events.began).Seconds()))
	case !errors.Is(err, history.ErrNoPoint):
		t.Errorf("copy the store: %v", err)
	}
}

// await waits until a point has been kept. The cluster must be healthy.
func (d *restoreDrill) await(t *testing.T, events *timeline) {
	d.due = time.Time{}
	wait.For(t, "a complete restore point", func() error {
		if d.step(t, events); d.enabled && d.backup == nil {
			return history.ErrNoPoint
		}
		return nil
	})
}

// restore restores the point into a new cluster, and compares that with the workload's history.
func (d *restoreDrill) restore(t *testing.T, w *history.Workload, events *timeline) {
	if !d.enabled {
		return
	}
	if err := d.backup.Verify(t.Context()); err != nil {
		t.Errorf("verify point %d: %v", d.backup.Point.ID, err)
		return
	}
	nodes := []int{1, 1, 2, 3}[d.rng.IntN(4)]
	c := testcluster.New(t, testcluster.Options{
		Nodes: nodes, Store: d.backup.Store, Source: d.backup.Store, Rand: d.rng, Properties: d.backup.RestoreProperties("file:///store"),
	})
	defer c.Close()
	c.Start()
	awaitAll(t, c, "the start of the restore")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	s, err := w.CheckRestored(ctx, func(_ []string, opts ...kgo.Opt) *kgo.Client { return c.Client(clientHost, opts...) }, d.backup.Time())
	events.add(fmt.Sprintf("restored on %d nodes: %v", nodes, s))
	if err != nil {
		t.Errorf("read the restored cluster: %v", err)
	}
	for _, wrong := range s.Wrong {
		t.Errorf("after the restore: %s", wrong)
	}
	invariant.Sometimes(s.Records > 0 && s.Copies > 0 && s.Offsets > 0 && s.Writes > 0, "a point with transactions, groups and compacted keys is restored")
}
