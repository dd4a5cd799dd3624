package objectstore

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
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
