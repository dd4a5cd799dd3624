package objectstore

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestAMarkedBackupObjectIsReplacedAndKept(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, noScrub, "backup.enable=false")
		w.CreateTopic("t", 1, 1)
		w.Produce("t", 0, "a")
		first := w.backUp().GetId()
		key := w.archive.Ranges(w.log(w.points()[0], "t", 0), 0)[0].Key
		w.Must(objectstore.PutBytes(w.Ctx, w.store, key+".corrupt", nil))
		w.backUp()
		p := w.points()[1]
		if w.archive.Ranges(w.log(p, "t", 0), 0)[0].Key == key {
			t.Fatalf("point %d still uses %s", p.ID, key)
		}
		w.wantOffsets(p, "t", 0, 0)
		w.wantOffsets(w.points()[0], "t", 0, 0)

		w.Must(w.deletePoint(first))
		w.awaitStored(key, 0)
		w.awaitStored(".corrupt", 0)
	})
}

func TestACorruptTieredObjectIsNeitherForgottenNorHidesNewRecords(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, fullScrub)
		l := newLedgerTopic(w.cluster, 1)
		l.append(2)
		l.configure("local.retention.ms", "1")
		l.awaitEvicted(1)
		w.CreateTopic("plain", 1, 1)
		w.Produce("plain", 0, "old")
		w.awaitHealthyPoint()
		w.store.corrupt(t, l.objectAt(w.store, 1))
		w.awaitStored(".corrupt", 1)
		w.nextPoint(true)
		complete := w.Image().Backup().Complete
		w.Produce("plain", 0, "new")
		w.nextPoint(true)

		_, err := w.tryRestore(w.Kafka, &restoreRequest{Topic: "plain", NewName: "copy"})
		if want := fmt.Sprintf("--point %d to return", complete.ID); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the default topic restore returns %v, want %q", err, want)
		}
		w.restoreTopic(&restoreRequest{Topic: "plain", NewName: "copy", AllowPartial: true})
		w.wantKeys("copy", 0, "old", "new")

		// Without a periodic audit, the new leader does not know of the corruption.
		w.Node(1).Properties = map[string]string{"remote.storage.sweep.interval.ms": "3600000"}
		w.Kill()
		w.StartAll()
		w.backUp()
		if got := w.Image().Backup().Complete; got != complete {
			t.Errorf("after a restart, point %d is complete", got.ID)
		}
		w.Kill()

		c := newCluster(t, setup{store: newStore("own"), from: w.store})
		c.rejects(nil, fmt.Sprintf("restore.point=%d to return", complete.ID))
		c.Node(1).Properties = map[string]string{"restore.point": fmt.Sprint(complete.ID)}
		c.StartAll()
		c.wantKeys("plain", 0, "old")
	})
}

func TestACorruptBackupObjectIsNeitherForgottenNorCostsTheLastIntactPoint(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, fullScrub, "backup.enable=false")
		w.CreateTopic("t", 1, 1)
		for _, key := range []string{"a", "b"} {
			w.Produce("t", 0, key)
			w.backUp()
		}
		points := w.points()
		w.store.corrupt(t, w.archive.Ranges(w.log(points[1], "t", 0), 1)[0].Key)
		w.awaitStored(".corrupt", 1)
		w.set("backup.retention.ms", "1")
		time.Sleep(time.Minute)
		if !slices.Equal(w.points(), points) {
			t.Errorf("of the points %v, %v remain", points, w.points())
		}

		w.Node(1).Properties = map[string]string{"remote.storage.sweep.interval.ms": "3600000"}
		w.Kill()
		w.StartAll()
		w.backUp()
		if faults := w.faults(w.Image().Backup().Complete); faults != nil {
			t.Errorf("after a restart, a new point needs %q", faults)
		}
	})
}

func TestAKeptPointIsIntactAfterItsMarkedObjectIsReplaced(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, fullScrub, "backup.enable=false")
		w.CreateTopic("t", 1, 1)
		w.Produce("t", 0, "a")
		w.Must(backups.Keep(w.Ctx, w.Kafka, w.backUp().GetId()))
		key := w.archive.Ranges(w.log(w.points()[0], "t", 0), 0)[0].Key
		intact := w.store.read(t, key)
		w.store.corrupt(t, key)
		w.awaitStored(".corrupt", 1)
		w.backUp()
		w.awaitStatus("kept restore point")
		w.Must(objectstore.PutBytes(w.Ctx, w.store, key, intact))
		w.awaitStatus("")
	})
}
