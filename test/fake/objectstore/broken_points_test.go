package objectstore

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// awaitStatus waits until the error of the backup status contains a text, or is empty if the text is.
func (w *writer) awaitStatus(text string) {
	w.T.Helper()
	wait.For(w.T, "the backup status", func() error {
		if got := w.backupStatus().GetError(); !strings.Contains(got, text) || text == "" && got != "" {
			return fmt.Errorf("the error is %q, want %q", got, text)
		}
		return nil
	})
}

func TestSweepsFindTheLostObjectsOfAKeptPoint(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false")
		w.createTiered("history", 1)
		w.CreateTopic("orders", 1, 1)
		w.Produce("orders", 0, "a")
		w.Must(backups.Keep(w.Ctx, w.Kafka, w.backUp().GetId()))
		kept := w.points()[0]
		tiered, err := w.archive.Tiered(w.Ctx, w.log(kept, "history", 0))
		w.Must(err)
		_, err = w.Admin.DeleteTopics(w.Ctx, "history", "orders")
		w.Must(err)
		w.backUp()

		want := fmt.Sprintf("kept restore point %d needs objects", kept.ID)
		for _, key := range []string{w.archive.Ranges(w.log(kept, "orders", 0), 0)[0].Key, tiered.Ranges[0].Key} {
			content := w.store.read(t, key)
			w.store.remove(t, key)
			w.awaitStatus(want)
			if problems := w.problems(1); !strings.Contains(problems, want) {
				t.Errorf("without %s, the problems are %s", key, problems)
			}
			w.Must(w.store.Put(w.Ctx, key, strings.NewReader(string(content)), int64(len(content))))
			w.awaitStatus("")
		}
	})
}

// After the deletion of the newest point, the coordinator's catalog no longer describes the newest complete one.
func TestALossOutsideTheCatalogDoesNotCostTheLastIntactPoint(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false", "remote.storage.scrub.bytes.per.second=0")
		w.CreateTopic("t", 1, 1)
		for _, key := range []string{"a", "b", "c"} {
			w.Produce("t", 0, key)
			w.backUp()
		}
		w.Must(w.deletePoint(w.points()[2].ID))
		points := w.points()
		w.store.remove(t, w.archive.Ranges(w.log(points[1], "t", 0), 1)[0].Key)
		w.set("backup.retention.ms", "1")
		time.Sleep(20 * time.Second)
		if !slices.Equal(w.points(), points) {
			t.Errorf("of the points %v, %v remain", points, w.points())
		}
		w.awaitStatus(fmt.Sprintf("restore point %d needs objects", points[1].ID))
		w.backUp()
		w.awaitStatus("")
		w.awaitStored(".complete", 1)
	})
}

func TestTheStatusHasTheRetentionOfTheCoordinator(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 3, "backup.enable=false", "backup.retention.ms=60000")
		w.backUp()
		other := w.Image().StoreOwner().Sweeper%3 + 1
		node := w.Node(other)
		w.Must(node.Stop())
		node.Properties = map[string]string{"backup.retention.ms": "120000"}
		node.Start()
		wait.For(t, "the coordinator's retention", func() error {
			s, err := health.BackupStatus(w.Ctx, w.Kafka.Broker(int(other)))
			if err == nil && s.GetRetentionMs() != 60000 {
				err = fmt.Errorf("the status is %v", s)
			}
			return err
		})
	})
}

func TestAKeptPointStaysBrokenAfterItsPartitionHasDroppedACorruptObject(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false")
		w.createTiered("history", 1)
		w.Must(backups.Keep(w.Ctx, w.Kafka, w.backUp().GetId()))
		kept := w.points()[0]
		tiered, err := w.archive.Tiered(w.Ctx, w.log(kept, "history", 0))
		w.Must(err)
		key := tiered.Ranges[0].Key
		w.Await("the eviction", func() bool { return w.Node(1).Node().Replicas().Directories().Log("history", 0).LocalStart() > 0 })
		w.store.corrupt(t, key)
		w.awaitStored(".corrupt", 1)
		_, err = w.Admin.DeleteTopics(w.Ctx, "history")
		w.Must(err)
		w.backUp()
		time.Sleep(20 * time.Second)
		w.awaitStatus(fmt.Sprintf("kept restore point %d needs objects", kept.ID))
	})
}
