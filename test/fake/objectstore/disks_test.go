package objectstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// largePoint returns a store with a point of the topic t, whose two partitions each have 12 MiB.
func largePoint(t *testing.T) (s *store, keys []string) {
	s = newStore("backups")
	c := start(t, setup{store: s})
	c.CreateTopic("t", 2, 1, "segment.bytes=1048576")
	k, value := c.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression())), make([]byte, 512<<10)
	for i := range 24 {
		keys = append(keys, fmt.Sprint(i))
		for p := range int32(2) {
			c.Must(k.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Partition: p, Key: []byte(keys[i]), Value: value}).FirstErr())
		}
	}
	c.backUp()
	c.Node(1).Kill()
	return s, keys
}

func TestARestoreMovesItsLogsOffAFullDisk(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s, keys := largePoint(t)
		first, second := testcluster.DrivePath(1), testcluster.DrivePath(2)
		c := start(t, setup{from: s, Options: testcluster.Options{Drives: 2, Capacity: 22 << 20, Properties: map[string]string{
			"metadata.log.dir": testcluster.DrivePath(0), "log.dirs": first + "," + second, "cordoned.log.dirs": second,
		}}})
		c.awaitProblem(1, "disk is full", true)
		c.set("cordoned.log.dirs", "", 1)
		c.awaitRestored()
		c.wantKeys("t", 0, keys...)
		c.wantKeys("t", 1, keys...)
	})
}

func TestAFrozenDiskStopsOnlyItsOwnLocalRetention(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		first, second := testcluster.DrivePath(1), testcluster.DrivePath(2)
		s := newStore("backups")
		c := start(t, setup{store: s, Options: testcluster.Options{Drives: 2, Properties: map[string]string{
			"metadata.log.dir": testcluster.DrivePath(0), "log.dirs": first + "," + second, "cordoned.log.dirs": second,
			"disk.stall.timeout.ms": "60000", "log.retention.check.interval.ms": "1000", "remote.log.manager.task.interval.ms": "1000",
		}}})
		dirs, drive := c.Node(1).Node().Replicas().Directories(), c.Node(1).Drive(first)
		heal := s.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Mode: storetest.Fail})
		c.createTiered("frozen", 1)
		log := dirs.Log("frozen", 0)
		c.Await("an eviction is due", func() bool { return log.EvictionEnd() > 0 })
		drive.Faults().Inject(vfstest.Rule{Ops: vfstest.OpCreate | vfstest.OpRename, Path: "*.tmp", Stall: true})
		heal()
		c.Await("it waits for the disk", func() bool { return log.LocalStart() > 0 && log.Directory().Blocked() })

		c.createTiered("other", 1)
		c.Await("the other log frees its space", func() bool { return dirs.Log("other", 0).LocalStart() >= 2 })
		if log.Directory().Err() != nil {
			t.Fatal("the other log has waited until the disk went offline")
		}
		drive.Heal()
		c.Await("the first log frees its space", func() bool { return log.DurableStart() >= 2 })
	})
}

func TestAFullDiskStopsOnlyAnUploadThatKeepsItsDeletedSegments(t *testing.T) {
	first, second := testcluster.DrivePath(1), testcluster.DrivePath(2)
	for name, test := range map[string]struct {
		full               string
		deleted, abandoned bool
	}{
		"another disk":     {full: second, deleted: true},
		"live segments":    {full: first},
		"deleted segments": {full: first, deleted: true, abandoned: true},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				s := newStore("backups")
				t.Cleanup(s.Heal)
				w := &writer{cluster: start(t, setup{store: s, Options: testcluster.Options{Drives: 2, Properties: map[string]string{
					"metadata.log.dir": testcluster.DrivePath(0), "log.dirs": first + "," + second, "cordoned.log.dirs": second,
					"remote.storage.request.timeout.ms": "60000",
				}}})}
				w.CreateTopic("t", 1, 1)
				w.Produce("t", 0, "a")
				w.Node(1).Drive(test.full).Faults().SetUsage(100<<30, 3<<30)
				w.awaitProblem(1, "full", true)
				s.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Hang})
				w.set("backup.enable", "true")
				time.Sleep(5 * time.Second)
				if test.deleted {
					w.removeTopic("t")
				}
				abandoned := false
				for range 50 { // the next attempt soon clears the error
					time.Sleep(200 * time.Millisecond)
					abandoned = abandoned || strings.Contains(w.backupStatus().GetError(), "abandoned")
				}
				if abandoned != test.abandoned {
					t.Errorf("abandoned is %t", abandoned)
				}
			})
		})
	}
}

func TestAClusterRestoreOutlivesALeaderThatHasNotStarted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := newStore("backups")
		source := start(t, setup{store: s, Options: testcluster.Options{Nodes: 3}})
		keys := source.createTiered("t", 3)
		source.backUp()
		source.Kill()

		heal := s.Inject(storetest.Rule{Ops: storetest.Get, Key: ".data", Mode: storetest.Fail})
		c := start(t, setup{from: s, Options: testcluster.Options{Nodes: 3}})
		c.awaitPending("t", func(p *adminv1.PartitionRestore) bool { return p.GetError() != "" })
		c.Node(c.Image().TopicByName("t").Partitions[0].Leader).Kill()
		heal()
		c.Await("the end of the restore", func() bool { return !c.Image().RestoringCluster() })
		c.wantKeys("t", 0, keys...)
	})
}
