package objectstore

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func withProperties(s setup, pairs ...string) setup {
	s.Properties = map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		s.Properties[pairs[i]] = pairs[i+1]
	}
	return s
}

func TestAClusterRestoreNamesATopicWhoseRestoreWasUnfinished(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		shared := newStore("shared")
		source := start(t, withProperties(setup{store: shared}, "cluster.id", "source"))
		source.CreateTopic("t", 1, 1)
		source.Produce("t", 0, "a")
		source.backUp()
		source.removeTopic("t")
		heal := shared.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Mode: storetest.Fail})
		source.startRestore(&restoreRequest{Topic: "t"})
		source.backUp()
		source.Kill()
		heal()

		c := start(t, withProperties(setup{store: shared, from: shared}, "cluster.id", "restored"))
		c.awaitRestored()
		if r := c.restoredFrom(); r.GetDroppedTopics() != 1 || fmt.Sprint(r.GetDropped()) != "[t]" {
			t.Errorf("the origin is %v", r)
		}
		c.Await("a preview of the source's deletion that counts the dropped topic", func() bool {
			plan, _ := backups.DeleteCluster(c.Ctx, c.Kafka, &adminv1.DeleteClusterBackupsRequest{ClusterId: "source", DryRun: true})
			return plan.GetDroppedTopics() == 1
		})
		c.restoreTopic(&restoreRequest{Topic: "t", Cluster: "source"})
		c.wantKeys("t", 0, "a")
		if r := c.restoredFrom(); r.GetDroppedTopics() != 0 || len(r.GetDropped()) != 0 {
			t.Errorf("after the topic's restore, the origin is %v", r)
		}
	})
}

func TestASecondLossDoesNotReturnToTheFirstPoint(t *testing.T) {
	for _, where := range []string{"the same store", "another store"} {
		t.Run(where, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				source := newStore("source")
				own := source
				if where == "another store" {
					own = newStore("own")
				}
				first := start(t, withProperties(setup{store: source}, "cluster.id", "first"))
				first.CreateTopic("t", 1, 1)
				first.Produce("t", 0, "before")
				origin := first.backUp().GetId()
				first.Kill()

				second := start(t, withProperties(setup{store: own, from: source}, "cluster.id", "second"))
				second.awaitRestored()
				second.Produce("t", 0, "after")
				for second.backUp().GetId() <= origin {
					time.Sleep(time.Second)
				}
				second.Kill()

				c := newCluster(t, withProperties(setup{store: own, from: source}, "restore.cluster.id", "first"))
				advice := "set restore.from=" + own.url + " and restore.cluster.id=second"
				c.rejects(nil, advice)
				c.rejects(map[string]string{"restore.ignore.clusters": "an-earlier-drill"}, advice)
				if own == source {
					c.rejects(map[string]string{"restore.cluster.id": "second", "restore.point": fmt.Sprint(origin)}, "seems to be left")
				}
				c.Node(1).Properties = map[string]string{"restore.ignore.clusters": "second"}
				c.StartAll()
				c.wantKeys("t", 0, "before")
			})
		})
	}
}

func TestASecondLossNamesEveryDescendant(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		shared := newStore("shared")
		first := start(t, withProperties(setup{store: shared}, "cluster.id", "first"))
		first.backUp()
		first.Kill()
		for _, ids := range [][2]string{{"production", "first"}, {"drill", "production"}} {
			c := start(t, withProperties(setup{store: shared, from: shared}, "cluster.id", ids[0], "restore.cluster.id", ids[1]))
			c.awaitRestored()
			c.backUp()
			c.Kill()
		}
		c := newCluster(t, withProperties(setup{store: shared, from: shared}, "restore.cluster.id", "first"))
		c.rejects(nil, "restore.cluster.id=drill, or restore.from="+shared.url+" and restore.cluster.id=production")
		c.rejects(nil, "add drill,production to restore.ignore.clusters")
	})
}

func TestARestoredClusterContinuesStaticallyEnabledBackups(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1)
		w.nextPoint(false)
		w.Kill()
		for want, s := range map[bool]setup{
			true:  {store: newStore("own"), from: w.store},
			false: withProperties(setup{store: newStore("drill"), from: w.store}, "backup.enable", "false"),
		} {
			c := &writer{cluster: start(t, s)}
			if status := c.backupStatus(); status.GetEnabled() != want {
				t.Errorf("with %v, the status is %v", s.Properties, status)
			}
			c.Kill()
		}
	})
}

func (c *cluster) exclude(topic, value string) {
	c.T.Helper()
	_, err := c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Name: "backup.exclude", Value: &value}}, topic)
	c.Must(err)
	c.AwaitImage("the setting", func(img *metadata.Image) bool { return img.TopicByName(topic).Configs["backup.exclude"] == value })
}

// The source stays needed, and cannot be deleted, until no partition and no point of the restored cluster refers to it.
func TestDeletingTheSourceOfARestore(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		shared := newStore("shared")
		source := start(t, withProperties(setup{store: shared}, "cluster.id", "source"))
		history := source.createTiered("history", 1)
		source.backUp()
		tiered := manifest.Partition{Topic: source.Image().TopicByName("history").ID}.Prefix("restored")
		source.Kill()

		copies := shared.Inject(storetest.Rule{Ops: storetest.Put, Key: tiered, Mode: storetest.Fail})
		c := start(t, withProperties(setup{store: shared, from: shared}, "cluster.id", "restored"))
		c.awaitRestored()
		c.exclude("history", "true") // so that the oldest point does not borrow
		c.backUp()
		c.exclude("history", "false")
		borrowing := c.backUp()
		if !borrowing.GetBorrows() {
			t.Errorf("the new point is %v", borrowing)
		}
		purge := func(id string) error {
			_, err := backups.DeleteCluster(c.Ctx, c.Kafka, &adminv1.DeleteClusterBackupsRequest{ClusterId: id})
			return err
		}
		wantRejected := func(id, want string) {
			t.Helper()
			if err := purge(id); !strings.Contains(fmt.Sprint(err), want) {
				t.Fatalf("deleting %s: %v, want %q", id, err, want)
			}
		}
		wantRejected("restored", "it is this cluster")
		wantRejected("source", "still copying")

		copies()
		c.AwaitImage("the copy of the tiered history", func(img *metadata.Image) bool { return !img.NeedsRestoreSource() })
		c.backUp()
		if r := c.restoredFrom(); r.GetSourceNeeded() || !r.GetOlderPointsNeedSource() {
			t.Errorf("with an older point that borrows, the origin is %v", r)
		}
		wantRejected("source", fmt.Sprintf("point %d of cluster restored", borrowing.GetId()))

		c.Must(backups.Delete(c.Ctx, c.Kafka, borrowing.GetId()))
		if r := c.restoredFrom(); r.GetSourceNeeded() || r.GetOlderPointsNeedSource() || r.GetOnlyBackup() {
			t.Errorf("without such a point, the origin is %v", r)
		}
		w := &writer{cluster: c}
		copied := slices.DeleteFunc(shared.keys(t, tiered), func(key string) bool { return !strings.HasSuffix(key, ".data") })[0]
		content := shared.read(t, copied)
		shared.remove(t, copied)
		w.awaitStatus("lack tiered records")
		wantRejected("source", "healthy backups")
		c.Must(shared.Put(c.Ctx, copied, strings.NewReader(string(content)), int64(len(content))))
		w.awaitStatus("")
		c.Must(purge("source"))
		if keys := shared.keys(t, "source/"); len(keys) > 0 {
			t.Errorf("%q remain", keys)
		}
		c.Kill()
		start(t, setup{store: newStore("next"), from: shared}).wantKeys("history", 0, history...)
	})
}

// A deleted topic is still part of the newest point.
func TestTheSourceIsNeededForADeletedTopic(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		old, own := newStore("old"), newStore("own")
		source := start(t, setup{store: old})
		source.createTiered("history", 1)
		source.backUp()
		tiered := metadata.FormatID(source.Image().TopicByName("history").ID)
		source.Kill()
		own.Inject(storetest.Rule{Ops: storetest.Put, Key: tiered, Mode: storetest.Fail})
		c := start(t, setup{store: own, from: old})
		c.awaitRestored()
		c.backUp()
		_, err := c.Admin.DeleteTopics(c.Ctx, "history")
		c.Must(err)
		if r := c.restoredFrom(); !r.GetSourceNeeded() {
			t.Errorf("the origin is %v", r)
		}
	})
}

func TestASecondLossDoesNotReturnToASourceThatKeptRunning(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		old, own := newStore("old"), newStore("own")
		first := start(t, setup{store: old})
		first.backUp()
		second := start(t, withProperties(setup{store: own, from: old}, "cluster.id", "second"))
		second.backUp()
		second.Kill()
		time.Sleep(time.Second)
		first.backUp()

		c := newCluster(t, setup{store: own, from: old})
		c.rejects(nil, "set restore.from="+own.url+" and restore.cluster.id=second")
		c.Node(1).Properties = map[string]string{"restore.ignore.clusters": "second"}
		c.StartAll()
	})
}

func TestRevertedDisksDegradeDisabledBackups(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false")
		node := w.Node(1)
		var reverts []func()
		for range 2 { // the first snapshot knows no point
			w.Must(node.Stop())
			reverts = append(reverts, node.Backup())
			w.StartAll()
			w.backUp()
		}
		for _, revert := range slices.Backward(reverts) {
			w.Must(node.Stop())
			revert()
			w.StartAll()
			time.Sleep(time.Minute)
			if status := w.backupStatus(); !health.BackupOf(status).Degraded {
				t.Errorf("the status is %v", status)
			}
		}
	})
}

// No audit runs between the loss and the deletion.
func TestTheSourceStaysIfTheCopyOfAnObjectIsLost(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		shared := newStore("shared")
		source := start(t, withProperties(setup{store: shared}, "cluster.id", "source"))
		source.createTiered("history", 1)
		source.backUp()
		source.Kill()
		c := start(t, withProperties(setup{store: shared, from: shared}, "cluster.id", "restored", "remote.storage.sweep.interval.ms", "3600000"))
		c.AwaitImage("the copy of the tiered history", func(img *metadata.Image) bool { return !img.NeedsRestoreSource() })
		c.backUp()
		key := slices.DeleteFunc(shared.keys(t, manifest.Partition{Topic: c.Image().TopicByName("history").ID}.Prefix("restored")),
			func(key string) bool { return !strings.HasSuffix(key, ".data") })[0]
		content := string(shared.read(t, key))
		put := func(key, content string) {
			c.Must(shared.Put(c.Ctx, key, strings.NewReader(content), int64(len(content))))
		}
		purge := func() error {
			_, err := backups.DeleteCluster(c.Ctx, c.Kafka, &adminv1.DeleteClusterBackupsRequest{ClusterId: "source"})
			return err
		}
		wantRejected := func() {
			t.Helper()
			if err := purge(); !strings.Contains(fmt.Sprint(err), "last copy of tiered records of history-0 (object "+key) {
				t.Fatalf("the result of the deletion is %v", err)
			}
		}
		shared.remove(t, key)
		wantRejected()
		put(key, content[1:])
		wantRejected()
		put(key, content)
		wait.For(t, "the deletion", purge)
	})
}

// Neither a sweep nor a periodic check runs between the start of the restore and the deletion.
func TestATopicRestoreKeepsAThirdClusterFromDeletingItsSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false", "cluster.id=source")
		w.CreateTopic("t", 1, 1)
		w.Produce("t", 0, "a")
		w.backUp()
		key := w.archive.Ranges(w.log(w.points()[0], "t", 0), 0)[0].Key
		w.Kill()
		w.store.Inject(storetest.Rule{Ops: storetest.Get, Key: key, Mode: storetest.Fail})

		reader := start(t, withProperties(setup{store: w.store}, "cluster.id", "reader",
			"remote.storage.sweep.interval.ms", "3600000", "remote.log.manager.task.interval.ms", "3600000"))
		reader.backUp() // so its first owner object precedes the restore
		third := start(t, withProperties(setup{store: w.store}, "cluster.id", "third"))
		reader.startRestore(&restoreRequest{Topic: "t", Cluster: "source"})
		wait.For(t, "the obstacle", func() error {
			plan, err := backups.DeleteCluster(third.Ctx, third.Kafka, &adminv1.DeleteClusterBackupsRequest{ClusterId: "source", DryRun: true})
			if err == nil && !strings.Contains(fmt.Sprint(plan.GetObstacles()), "cluster reader was copying") {
				return fmt.Errorf("the plan is %v", plan)
			}
			return err
		})
	})
}
