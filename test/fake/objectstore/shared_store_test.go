package objectstore

import (
	"context"
	"fmt"
	"io"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// mountPoint is one node's view of a shared directory. While that is not mounted, the node uses its own disk.
type mountPoint struct {
	shared, local objectstore.Store
	mounted       atomic.Bool
}

func (m *mountPoint) current() objectstore.Store {
	if m.mounted.Load() {
		return m.shared
	}
	return m.local
}

func (m *mountPoint) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	return m.current().Put(ctx, key, src, size)
}

func (m *mountPoint) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	return m.current().Get(ctx, key, off, length)
}

func (m *mountPoint) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	return m.current().List(ctx, prefix)
}

func (m *mountPoint) Delete(ctx context.Context, key string) error {
	return m.current().Delete(ctx, key)
}

func TestBrokersRelyOnlyOnAStoreThatTheyShare(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const complaint = "may not share one store"
		shared, mounts := newStore("share"), map[int32]*mountPoint{}
		for id := range int32(3) {
			mounts[id+1] = &mountPoint{shared: shared, local: storetest.NewMem()}
		}
		c := start(t, setup{store: shared, Options: testcluster.Options{
			Nodes: 3, StoreOf: func(node int32) objectstore.Store { return mounts[node] },
		}})
		h := newLedgerTopic(c, 3)
		h.append(3)
		h.configure("local.retention.ms", "1")
		c.set("backup.enable", "true")
		for id := range mounts {
			c.Await("a complaint", func() bool { return strings.Contains(c.problems(id), complaint) })
		}
		if _, err := backups.Create(c.Ctx, c.Kafka, func(*adminv1.BackupStatusResponse) {}); !strings.Contains(fmt.Sprint(err), complaint) {
			t.Errorf("the creation of a point returned %v", err)
		}
		if p, state := h.partition().Tier(), c.Image().Backup(); !p.Empty() || state.Latest.ID > 0 {
			t.Fatalf("separate stores have the pointer %+v and the backup %+v", p, state)
		}

		for _, m := range mounts {
			m.mounted.Store(true)
		}
		h.awaitEvicted(1, 2, 3)
		c.AwaitImage("a complete point", func(img *metadata.Image) bool { return img.Backup().Complete.ID > 0 })

		// A leader that has lost its mount neither replaces the manifest nor deletes its records.
		h.configure("local.retention.ms", "-2")
		h.append(2)
		h.awaitUploaded()
		leader, before := h.partition().Leader, h.partition().Tier()
		mounts[leader].mounted.Store(false)
		h.configure("local.retention.ms", "1")
		c.Await("a complaint", func() bool { return strings.Contains(c.problems(leader), complaint) })
		time.Sleep(5 * time.Second)
		if start, p := h.localStart(leader), h.partition().Tier(); start != 3 || p != before {
			t.Fatalf("without its mount, the leader starts at offset %d, and the pointer is %+v", start, p)
		}
		mounts[leader].mounted.Store(true)
		h.awaitEvicted(1, 2, 3)

		c.Node(leader).Kill()
		h.append(1)
		h.awaitEvicted(leader%3 + 1)
		c.wantKeys(ledgerTopic, 0, h.keys...)
	})
}
