//go:build chaos

package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// restoreDrill keeps a point from a random moment of a schedule, and restores it afterward.
type restoreDrill struct {
	dir    string // of the store's copy
	rng    *rand.Rand
	copier sync.WaitGroup
	backup *history.Backup
	err    error
}

// startRestoreDrill copies the store once it has a complete point from after a random moment of the next duration.
func startRestoreDrill(ctx context.Context, t *testing.T, store *history.Store, seed int, duration time.Duration) *restoreDrill {
	d := &restoreDrill{dir: t.TempDir(), rng: rand.New(rand.NewPCG(uint64(seed), 3)), err: history.ErrNoPoint}
	after := time.Now().Add(time.Duration(d.rng.Int64N(int64(duration * 3 / 4))))
	pause := time.Until(after) + time.Duration(d.rng.IntN(8000))*time.Millisecond
	d.copier.Go(func() {
		for ; errors.Is(d.err, history.ErrNoPoint) && ctx.Err() == nil; pause = time.Second {
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
			d.backup, d.err = store.CopyBackup(context.WithoutCancel(ctx), objectstore.NewDir(vfs.OS{}, d.dir), after, d.rng)
		}
	})
	t.Cleanup(d.copier.Wait)
	return d
}

// restore restores the point into a new cluster on loopback, and compares that with the workload's history.
func (d *restoreDrill) restore(t *testing.T, m *machines, w *history.Workload, events *timeline) {
	if d.copier.Wait(); d.err != nil {
		t.Fatalf("copy the store: %v", d.err)
	}
	if err := d.backup.Verify(t.Context()); err != nil {
		t.Fatalf("verify point %d: %v", d.backup.Point.ID, err)
	}
	config := proctest.Config{Nodes: []int{1, 3, 5}[d.rng.IntN(3)]}
	for name, value := range d.backup.RestoreProperties("file://" + d.dir) {
		config.Args = append(config.Args, "-o", name+"="+value)
	}
	events.add("restore point %d of %s on %d nodes", d.backup.Point.ID, d.backup.Time().UTC().Format("15:04:05.000"), config.Nodes)
	restored := proctest.Run(t, config)
	ctx, cancel := context.WithTimeout(t.Context(), 4*proctest.Patience)
	defer cancel()
	s, err := w.CheckRestored(ctx, func(_ []string, opts ...kgo.Opt) *kgo.Client { return m.client(restored.Bootstrap(), opts...) }, d.backup.Time())
	events.add("restored: %v", s)
	if err != nil {
		t.Fatalf("read the restored cluster: %v", err)
	}
	for _, wrong := range s.Wrong {
		t.Errorf("after the restore: %s", wrong)
	}
	if s.Records == 0 {
		t.Error("the point has no acknowledged record: this seed shows nothing about restores")
	}
}
