package objectstore

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// writeOnce is a bucket with a retention lock.
type writeOnce struct {
	objectstore.Store
	unlocked            atomic.Bool // deletions are allowed
	overwrites, denials atomic.Int64
}

func (s *writeOnce) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	if _, err := objectstore.ReadAll(ctx, s.Store, key, 1<<30); err == nil {
		s.overwrites.Add(1)
		return objectstore.ErrLocked
	}
	return s.Store.Put(ctx, key, src, size)
}

func (s *writeOnce) Delete(ctx context.Context, key string) error {
	if !s.unlocked.Load() {
		s.denials.Add(1)
		return objectstore.ErrLocked
	}
	return s.Store.Delete(ctx, key)
}

func TestBackupsWorkInAWriteOnceBucket(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		bucket := &writeOnce{Store: storetest.NewMem()}
		w := startWriterOn(t, &store{storetest.NewFaults(bucket), "file:///backups"}, 1, "backup.retention.ms=1")
		w.createTiered("history", 1)
		w.CreateTopic("orders", 1, 1)
		w.Produce("orders", 0, "a")
		time.Sleep(20 * time.Second) // for several sweeps
		w.nextPoint(false)
		w.Kill()
		w.StartAll()
		time.Sleep(20 * time.Second)
		w.wantOffsets(w.nextPoint(false), "orders", 0, 0)
		if bucket.overwrites.Load() > 0 || bucket.denials.Load() == 0 {
			t.Errorf("the bucket has denied %d overwrites and %d deletions", bucket.overwrites.Load(), bucket.denials.Load())
		}
		if problems := w.problems(w.Nodes[0].ID); strings.Contains(problems, "locked") {
			t.Errorf("the problems are %s", problems)
		}

		// The coordinator must write a root before the next point, and its retry is an overwrite.
		w.store.Inject(storetest.Rule{Ops: storetest.Put, Key: "/points/", Mode: storetest.LoseResponse, Times: 1})
		for range 3 {
			w.nextPoint(false)
		}
		if overwrites := bucket.overwrites.Load(); overwrites != 1 {
			t.Errorf("the bucket has denied %d overwrites, want the one retry", overwrites)
		}

		w.set("backup.enable", "false")
		bucket.unlocked.Store(true)
		w.awaitStored(".complete", 1)
		w.awaitStored(".index", 1)
	})
}
