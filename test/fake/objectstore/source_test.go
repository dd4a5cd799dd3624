package objectstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func numbered(n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint(i))
	}
	return values
}

// restoredFrom returns what 'backup status' reports about the restore of the cluster.
func (c *cluster) restoredFrom() *adminv1.ClusterRestore {
	c.T.Helper()
	resp, err := client.Call(c.Ctx, c.Kafka, &adminv1.Request{Operation: &adminv1.Request_BackupStatus{BackupStatus: &adminv1.BackupStatusRequest{}}})
	c.Must(err)
	return resp.GetBackupStatus().GetRestoredFrom()
}

// The source keeps writing points while the nodes of the new cluster start one by one and are killed in turn.
func TestRestoreBesideTheRunningSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups, own := newStore("backups"), newStore("own")
		source := start(t, setup{store: backups})
		source.CreateTopic("t", 3, 1)
		history := source.createTiered("history", 1)
		for partition := range int32(3) {
			source.Produce("t", partition, numbered(5)...)
		}
		source.set("backup.interval.ms", "1000")
		source.set("backup.enable", "true")
		source.backUp()

		// Downloads and the copy of tiered history hang, but the source itself reads neither.
		downloads := backups.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Mode: storetest.Hang})
		tiered := metadata.FormatID(source.Image().TopicByName("history").ID)
		copies := own.Inject(storetest.Rule{Ops: storetest.Put, Key: tiered, Mode: storetest.Hang})
		c := newCluster(t, setup{store: own, from: backups, Options: testcluster.Options{Nodes: 3, Flush: time.Millisecond}})
		for _, n := range c.Nodes {
			n.Start()
			time.Sleep(1100 * time.Millisecond)
		}
		c.StartAll()
		for _, n := range c.Nodes {
			if !c.Image().RestoringCluster() {
				t.Fatal("the restore has finished without its records")
			}
			n.PowerLoss()
			time.Sleep(time.Second)
			c.StartAll()
		}
		downloads()
		c.awaitRestored()
		c.wantKeys("history", 0, history...)
		if !c.restoredFrom().GetSourceNeeded() {
			t.Error("the source is not needed, although the tiered history was not copied")
		}
		c.backUp()
		copies()
		c.AwaitImage("the copy of the tiered history", func(img *metadata.Image) bool { return !img.NeedsRestoreSource() })
		if !c.restoredFrom().GetSourceNeeded() {
			t.Error("the source is not needed, although the only point refers to its objects")
		}
		if c.backUp(); c.restoredFrom().GetSourceNeeded() {
			t.Error("the source is still needed")
		}
		if origin := c.Image().RestoreOrigin().GetPointId(); origin >= source.Image().Backup().Complete.ID {
			t.Errorf("the source has written no point after %d", origin)
		}

		source.Kill()
		for _, key := range backups.keys(t, "") {
			testcluster.Must(t, backups.Delete(t.Context(), key))
		}
		backups.Inject(storetest.Rule{Mode: storetest.Fail})
		c.Produce("t", 0, "5")
		testcluster.Must(t, c.Stop()) // a finished restore ignores its setting
		c.StartAll()
		c.backUp()
		c.Kill()

		second := start(t, setup{store: newStore("third"), from: own})
		second.wantKeys("t", 0, numbered(6)...)
		second.wantKeys("t", 2, numbered(5)...)
		second.wantKeys("history", 0, history...)
	})
}

// Each node dies at some moment between its start and the end of the restore.
func TestAnInterruptedBootstrapResumes(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		source.CreateTopic("t", 3, 1)
		source.Produce("t", 2, "a")
		source.backUp()
		source.Kill()
		for i := range 9 {
			c := newCluster(t, setup{from: backups, Options: testcluster.Options{Nodes: 3, Flush: time.Millisecond, RaftWrite: 5 * time.Millisecond}})
			c.Start()
			time.Sleep(time.Duration(30+i*15) * time.Millisecond)
			c.Nodes[i%3].PowerLoss()
			c.StartAll()
			c.wantKeys("t", 2, "a")
			c.Kill()
		}
	})
}

// Without access to the source, a leader must not conclude that the tiered records are lost.
func TestANodeWithoutTheSourceReportsIt(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups, own := newStore("backups"), newStore("own")
		source := start(t, setup{store: backups})
		history := source.createTiered("history", 1)
		source.backUp()
		source.Kill()

		copies := own.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Fail})
		c := start(t, setup{store: own, from: backups})
		c.awaitRestored()
		testcluster.Must(t, c.Stop())
		copies()
		c.Node(1).Properties = map[string]string{"restore.from": "file:///elsewhere"}
		c.StartAll()
		wait.For(t, "the problem", func() error {
			if text := c.problems(1); !strings.Contains(text, "restore.from="+backups.url) || !strings.Contains(text, "failing uploads") {
				return errors.New(text)
			}
			return nil
		})
		testcluster.Must(t, c.Stop())
		c.Node(1).Properties = nil
		c.StartAll()
		c.wantKeys("history", 0, history...)

		// A later fork borrows objects again, but not those of the source.
		c.AwaitImage("the copy of the tiered history", func(img *metadata.Image) bool { return !img.NeedsRestoreSource() })
		testcluster.Must(t, c.Stop())
		c.Node(1).Fork(metadata.FormatID(metadata.ID{1}))
		c.Node(1).Properties = map[string]string{"restore.from": "file:///elsewhere"}
		c.StartAll()
		c.wantKeys("history", 0, history...)
	})
}

func TestAPointIsPartialWithoutItsBorrowedObjects(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups, own := newStore("backups"), newStore("own")
		source := start(t, setup{store: backups})
		source.createTiered("history", 1)
		source.backUp()
		id := manifest.Partition{Topic: source.Image().TopicByName("history").ID}
		objects := backups.keys(t, id.Prefix(source.Image().ClusterID()))
		objects = slices.DeleteFunc(objects, func(key string) bool { return !strings.HasSuffix(key, ".data") })
		source.Kill()

		own.Inject(storetest.Rule{Ops: storetest.Put, Key: metadata.FormatID(id.Topic), Mode: storetest.Fail})
		c := start(t, setup{store: own, from: backups})
		c.awaitRestored()
		w := &writer{c, own, archive.New(own, c.Image().ClusterID())}
		wantPoint := func(partial bool, failure string) {
			t.Helper()
			time.Sleep(time.Second) // passes the pause between listings
			c.Produce("history", 0, "new")
			_, end := c.offsets("history", 0)
			got := c.backUp()
			if l := w.log(w.points()[len(w.points())-1], "history", 0); got.GetPartial() != partial || l.End != end {
				t.Errorf("the point is %v, and ends at offset %d of %d", got, l.End, end)
			}
			w.awaitStatus(failure)
		}
		wantPoint(false, "")
		last := objects[len(objects)-1] // the copy is stuck at the first
		content := backups.read(t, last)
		backups.remove(t, last)
		wantPoint(true, last)
		c.Must(objectstore.PutBytes(c.Ctx, backups, last, content[:len(content)-1]))
		wantPoint(true, last)
		c.Must(objectstore.PutBytes(c.Ctx, backups, last, content))
		wantPoint(false, "")
		heal := backups.Inject(storetest.Rule{Mode: storetest.Fail, Err: objectstore.ErrDenied})
		wantPoint(true, "not yet copied")
		heal()
		c.Await("a complete point", func() bool { return !c.backUp().GetPartial() })
	})
}

func TestAPointOfAnUnfinishedCopySurvivesTheLossOfItsManifest(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		shared := newStore("shared")
		source := start(t, withProperties(setup{store: shared}, "cluster.id", "source"))
		keys := source.createTiered("history", 1)
		stopped := source.stop(shared)
		// The restore's probe succeeds, and the copy stops after the first object.
		heal := shared.Inject(storetest.Rule{Ops: storetest.Put, Key: metadata.FormatID(stopped.image.TopicByName("history").ID), Mode: storetest.Fail})
		c := start(t, withProperties(setup{store: shared, from: shared}, "cluster.id", "copy"))
		c.awaitRestored()
		unblock := shared.Inject(storetest.Rule{Ops: storetest.Get, Key: stopped.tiered("history").Ranges[1].Key, Mode: storetest.Fail})
		heal()
		c.AwaitImage("the first copy", func(img *metadata.Image) bool {
			return img.TopicByName("history").Partitions[0].Tier().Manifest.Cluster == "copy"
		})
		c.backUp()
		c.Kill()
		unblock()
		for _, key := range shared.keys(t, "copy/") {
			if strings.HasSuffix(key, ".manifest") {
				shared.remove(t, key)
			}
		}

		c = start(t, withProperties(setup{store: newStore("own"), from: shared}, "restore.cluster.id", "copy"))
		c.AwaitImage("the copy of the history", func(img *metadata.Image) bool { return !img.NeedsRestoreSource() })
		c.wantKeys("history", 0, keys...)
	})
}

// sitesWithOneURL returns a source and a setup that restores it into an equally named bucket at another endpoint.
func sitesWithOneURL(t *testing.T) (source *cluster, restore setup) {
	east, west := newStore("east"), newStore("west")
	east.url, west.url = "s3://backups/kafka", "s3://backups/kafka"
	return start(t, setup{store: east}), withProperties(setup{store: west, from: east},
		"remote.storage.endpoint.url", "http://west.invalid", "restore.endpoint.url", "http://east.invalid")
}

func TestASecondLossFindsADescendantAtAnotherEndpoint(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		source, restore := sitesWithOneURL(t)
		source.backUp()
		source.Kill()
		second := start(t, restore)
		second.backUp()
		id := second.Image().ClusterID()
		second.Kill()

		c := newCluster(t, restore)
		c.rejects(nil, "restore.cluster.id="+id)
		c.rejects(nil, "also remove restore.endpoint.url")
	})
}

func TestTheOwnStoreDoesNotPassForASourceAtAnotherEndpoint(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		source, restore := sitesWithOneURL(t)
		history := source.createTiered("history", 1)
		source.backUp()
		source.Kill()

		copies := restore.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Fail})
		properties := map[string]string{"restore.from": restore.from.url, "restore.endpoint.url": restore.Properties["restore.endpoint.url"]}
		for name := range properties { // only the node's own properties can be removed later
			restore.Properties[name] = ""
		}
		c := newCluster(t, restore)
		c.Node(1).Properties = properties
		c.StartAll()
		c.awaitRestored()
		c.Must(c.Stop())
		copies()
		c.Node(1).Properties = nil
		c.StartAll()
		wait.For(t, "the problem", func() error {
			if text := c.problems(1); !strings.Contains(text, "restart the node with restore.from=") || strings.Contains(text, "skip-lost") {
				return errors.New(text)
			}
			return nil
		})
		c.Must(c.Stop())
		c.Node(1).Properties = properties
		c.StartAll()
		c.wantKeys("history", 0, history...)
	})
}
