package objectstore

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/tier/remote"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestATopicRestoreLeavesDiskSpaceToProducers(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups")})
		c.CreateTopic("t", 1, 1)
		c.Produce("t", 0, "a")
		c.backUp()
		setFree := func(bytes uint64) {
			c.Node(1).Disk().SetUsage(100<<30, bytes)
			time.Sleep(2 * time.Second)
		}
		setFree(8 << 30)
		c.startRestore(&restoreRequest{Topic: "t", NewName: "copy"})
		c.awaitPending("copy", func(p *adminv1.PartitionRestore) bool { return strings.Contains(p.GetError(), "the restore is paused") })
		c.Produce("t", 0, "b")
		setFree(50 << 30)
		c.awaitRestored()

		setFree(8 << 30)
		c.Produce("copy", 0, "c")
		c.wantKeys("copy", 0, "a", "c")
	})
}

func TestCopiesOfTieredObjectsLeaveDiskSpaceToProducers(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := newStore("backups")
		c := start(t, setup{store: s})
		keys := c.createTiered("t", 1)
		c.backUp()
		disk, names := c.Node(1).Disk(), []string{"a", "b", "c"}
		wantCopies := func(want int) {
			t.Helper()
			time.Sleep(2 * time.Second)
			files, err := disk.ReadDir(filepath.Join(c.Node(1).Node().Replicas().Directories().Log("t", 0).Directory().Path(), remote.CacheDir, "copies"))
			if err != nil || len(files) != want {
				t.Fatalf("got the temporary files %v and %v, want %d", files, err, want)
			}
		}
		disk.SetUsage(100<<30, 8<<30)
		time.Sleep(2 * time.Second)
		heal := s.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Hang})
		defer heal()
		for _, name := range names {
			c.startRestore(&restoreRequest{Topic: "t", NewName: name})
		}
		wantCopies(1)
		disk.SetUsage(100<<30, 50<<30)
		wantCopies(len(names))
		heal()
		c.awaitRestored()
		c.wantKeys("c", 0, keys...)
	})
}

func TestATopicRestoreReportsFollowersWithoutRoom(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups"), Options: testcluster.Options{Nodes: 2}})
		c.CreateTopic("t", 1, 2, "min.insync.replicas=2")
		c.Produce("t", 0, "a")
		c.backUp()
		setFree := func(bytes uint64, nodes ...*testcluster.Node) {
			for _, n := range nodes {
				n.Disk().SetUsage(100<<30, bytes)
			}
		}
		setFree(8<<30, c.Nodes...)
		time.Sleep(2 * time.Second)
		c.startRestore(&restoreRequest{Topic: "t", NewName: "copy"})
		c.Await("the topic", func() bool { return c.Image().TopicByName("copy") != nil })
		setFree(50<<30, c.Node(c.Image().TopicByName("copy").Partitions[0].Leader))
		time.Sleep(30 * time.Second)
		c.awaitPending("copy", func(p *adminv1.PartitionRestore) bool { return strings.Contains(p.GetError(), "their disks have room") })
		setFree(50<<30, c.Nodes...)
		c.awaitRestored()
	})
}
