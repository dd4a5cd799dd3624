package objectstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestAKeptPointOutlastsTheRetention(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false")
		w.createTiered("history", 1)
		w.backUp()
		kept := w.points()[0]
		var markers []string
		for range 2 {
			w.Must(backups.Release(w.Ctx, w.Kafka, kept.ID))
			w.Must(backups.Keep(w.Ctx, w.Kafka, kept.ID))
			w.Must(backups.Keep(w.Ctx, w.Kafka, kept.ID))
			markers = append(markers, w.store.keys(t, point.KeptPrefix(kept.Cluster))...)
		}
		if len(markers) != 4 || len(slices.Compact(slices.Sorted(slices.Values(markers)))) != 4 {
			t.Fatalf("the markers were %q, want two new keys each time", markers)
		}
		w.store.remove(t, markers[3])
		_, err := w.Admin.DeleteTopics(w.Ctx, "history")
		w.Must(err)
		expired := w.backUp().GetId()
		w.backUp()
		time.Sleep(10 * time.Millisecond)
		w.set("backup.retention.ms", "1")
		if err := backups.Keep(w.Ctx, w.Kafka, expired); !strings.Contains(fmt.Sprint(err), "has expired") {
			t.Errorf("keeping an expired point: %v", err)
		}
		// The next sweep would replace a deleted root, so look for it right after the first one.
		w.Await("the expiry", func() bool {
			return !slices.ContainsFunc(w.points(), func(p metadata.BackupPoint) bool { return p.ID == expired })
		})
		if !slices.Contains(w.points(), kept) {
			t.Fatal("the sweep has deleted the root of the kept point")
		}
		w.awaitStored(".index", 2)
		if faults := w.faults(kept); faults != nil || !slices.Contains(w.points(), kept) {
			t.Fatalf("the kept point has lost %q, and the points are %v", faults, w.points())
		}
		w.Must(backups.Release(w.Ctx, w.Kafka, kept.ID))
		w.awaitStored(".complete", 1)
		w.awaitStored(".manifest", 0)
	})
}

func TestAKeptPointSurvivesTheLossOfItsRoot(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false")
		w.CreateTopic("orders", 1, 1)
		w.Produce("orders", 0, "a")
		w.Must(backups.Keep(w.Ctx, w.Kafka, w.backUp().GetId()))
		kept := w.points()[0]
		_, err := w.Admin.DeleteTopics(w.Ctx, "orders")
		w.Must(err)
		w.backUp()
		w.store.remove(t, point.RootKey(kept))
		w.awaitStored(".complete", 2)
		if faults := w.faults(kept); faults != nil {
			t.Fatalf("the kept point has lost %q", faults)
		}

		// Without its index, it keeps its records until the operator releases it.
		index := point.IndexOf(kept)
		for _, key := range []string{index.Key(kept.Cluster, point.KindIndex), index.Key(kept.Cluster, point.KindIndex.Copy()), point.RootKey(kept)} {
			w.store.remove(t, key)
		}
		listing, err := backups.List(w.Ctx, w.Kafka, "", 0)
		w.Must(err)
		if len(listing.Points) != 2 || !strings.Contains(listing.Points[0].Error, "is missing") {
			t.Errorf("the points are %+v", listing.Points)
		}
		w.Must(backups.Release(w.Ctx, w.Kafka, kept.ID))
		w.awaitStored(".data", 0)
	})
}

// The metadata names a point before its root is in the store.
func TestOnlyStoredPointsAreReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false")
		stored := w.backUp().GetId()
		time.Sleep(time.Second)
		for _, failing := range []storetest.Op{storetest.Put, storetest.Put | storetest.Get} {
			heal := w.store.Inject(storetest.Rule{Ops: failing, Key: "/points/", Mode: storetest.Fail})
			ctx, cancel := context.WithTimeout(w.Ctx, 7*time.Second)
			created, err := backups.Create(ctx, w.NewClient(), func(*adminv1.BackupStatusResponse) {})
			cancel()
			if latest := w.Image().Backup().Latest; err == nil || latest.ID <= stored {
				t.Fatalf("created %+v, %v, and the metadata has %+v", created, err, latest)
			}
			status := w.backupStatus()
			if failing == storetest.Put && status.GetNewestComplete().GetId() != stored || status.GetError() == "" {
				t.Errorf("the store has point %d, and the status is %v", stored, status)
			}
			heal()
			stored = w.backUp().GetId()
		}
		w.store.Inject(storetest.Rule{Ops: storetest.Get, Key: "/points/", Mode: storetest.Hang})
		if status := w.backupStatus(); !strings.Contains(status.GetError(), "cannot confirm") {
			t.Errorf("with a hanging store, the status is %v", status)
		}
	})
}
