package objectstore

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

func TestALostMarkerHidesNoPoints(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1)
		w.CreateTopic("t", 1, 1)
		w.Produce("t", 0, "a")
		id := w.nextPoint(false).Cluster
		testcluster.Must(t, w.store.Delete(w.Ctx, point.ClusterKey(id)))
		wait.For(t, "a new marker", func() error {
			if clusters, err := archive.Clusters(w.Ctx, w.store); !slices.Contains(clusters, id) {
				return fmt.Errorf("the clusters are %q, %v", clusters, err)
			}
			return nil
		})

		w.Kill()
		testcluster.Must(t, w.store.Delete(t.Context(), point.ClusterKey(id)))
		c := start(t, setup{from: w.store, Options: testcluster.Options{Properties: map[string]string{"restore.cluster.id": id}}})
		c.wantKeys("t", 0, "a")
	})
}

func TestALostTieredObjectIsReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1)
		w.createTiered("history", 1)
		tiered, err := w.archive.Tiered(w.Ctx, w.log(w.nextPoint(false), "history", 0))
		testcluster.Must(t, err)
		if got := w.log(w.nextPoint(false), "history", 0).TierEpochs; len(got) == 0 || !slices.Equal(got, tiered.Root.Epochs) {
			t.Errorf("the point has the leader epochs %v, want %v", got, tiered.Root.Epochs)
		}
		key := tiered.Ranges[0].Key
		content, err := objectstore.ReadAll(w.Ctx, w.store, key, 1<<20)
		testcluster.Must(t, err)
		awaitReport := func(want bool) {
			wait.For(t, "a current status", func() error {
				if status, problems := w.backupStatus().GetError(), w.problems(1); strings.Contains(status, key) != want || strings.Contains(problems, key) != want {
					return fmt.Errorf("the error is %q, and the problems are %s", status, problems)
				}
				return nil
			})
		}
		testcluster.Must(t, w.store.Delete(w.Ctx, key))
		awaitReport(true)
		testcluster.Must(t, objectstore.PutBytes(w.Ctx, w.store, key, content))
		awaitReport(false)
	})
}

// The leader's next audit is an hour away, so only the coordinator's listing shows the size.
func TestAPointIsPartialWithATruncatedTieredObject(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false", "remote.storage.sweep.interval.ms=3600000")
		w.createTiered("history", 1)
		w.Await("local retention", func() bool {
			detail, _ := client.DescribeTopic(w.Ctx, w.Kafka, "history")
			usage, _ := client.DescribeTier(w.Ctx, w.Kafka, detail)
			return usage[0].LocalStart == 2
		})
		w.backUp()
		tiered, err := w.archive.Tiered(w.Ctx, w.log(w.points()[0], "history", 0))
		w.Must(err)
		key := tiered.Ranges[0].Key
		content := w.store.read(t, key)
		w.Must(objectstore.PutBytes(w.Ctx, w.store, key, content[:len(content)/2]))
		if p := w.backUp(); !p.GetPartial() {
			t.Errorf("point %v is complete", p)
		}
		w.awaitStatus(key)
	})
}
