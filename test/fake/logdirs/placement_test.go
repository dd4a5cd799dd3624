package logdirs

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// Kafka's Admin.alterReplicaLogDirs documents this, although the request fails.
func TestAReplicaIsCreatedInTheDirectoryThatWasRequestedForIt(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1)
		n := c.Nodes[0]
		request := func(topic, path string) {
			results, err := c.Admin.AlterBrokerReplicaLogDirs(c.Ctx, n.ID, kadm.AlterReplicaLogDirsReq{path: {topic: {0: {}, 1: {}, 2: {}}}})
			if err != nil || !errors.Is(results[topic][0].Err, kerr.UnknownTopicOrPartition) {
				t.Fatalf("the request returned %v, %v", results, err)
			}
		}
		placed := func(topic, path string) int {
			c.CreateTopic(topic, 3, 1)
			c.Produce(topic, 2, "x")
			return len(c.describe(n)[path].Topics[topic])
		}
		request("requested", disk1)
		request("requested", disk2)
		if got := placed("requested", disk2); got != 3 {
			t.Errorf("the requested directory has %d of 3 replicas", got)
		}
		request("cordoned", disk2)
		c.setConfig(n, "cordoned.log.dirs", disk2)
		time.Sleep(2 * time.Second)
		if got := placed("cordoned", disk2); got != 0 {
			t.Errorf("a directory that was cordoned later has %d replicas", got)
		}
	})
}

func TestNewReplicasAndAutomaticMovesAvoidASlowDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 2)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0, 1))
		c.Await("the moves have finished", func() bool { return len(c.in(n, disk1, false)) == 2 })
		n.Drive(disk2).Faults().Inject(vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpSyncDir, Delay: 2 * time.Second})
		c.Await("the disk is reported", func() bool { return strings.Contains(c.problems(n, problem.Logs), "is slow") })
		if slow, err := health.SlowDirs(c.Ctx, c.Kafka.Broker(int(n.ID))); err != nil || len(slow) != 1 || !slow[disk2] {
			t.Errorf("the slow directories are %v (%v), want %s", slow, err, disk2)
		}
		c.setConfig(n, "drained.log.dirs", disk1)
		var longest time.Duration
		c.Await("the drain has finished", func() bool {
			began := time.Now()
			c.write(1, 1)
			longest = max(longest, time.Since(began))
			return len(c.in(n, disk1, false)) == 0
		})
		if got := c.in(n, disk0, false); !slices.Equal(got, []int32{0, 1}) {
			t.Errorf("the healthy disk has the partitions %v, and a write took %v", got, longest)
		}
		c.CreateTopic("later", 4, 1)
		c.Produce("later", 3, "x")
		if got := c.describe(n)[disk2].Topics["later"]; len(got) > 0 {
			t.Errorf("the slow disk has %v", got)
		}
	})
}

func TestMovesRelieveADiskThatRunsOutOfInodes(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Capacity: 1 << 30}, 3, "segment.ms=100")
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0, 1, 2))
		c.awaitMoved(n, disk1, 0, 1, 2)
		n.Drive(disk1).Files().SetCapacity(1<<30, 300)
		for range 40 {
			c.write(1, 1)
			time.Sleep(time.Second)
			if text := c.problems(n, problem.DiskSpace); text != "" {
				t.Fatal(text)
			}
		}
		if got := c.in(n, disk1, false); len(got) == 3 {
			t.Errorf("the disk still has the partitions %v", got)
		}
		c.verify()
	})
}

func TestADrainedDiskGetsNoReplicasAfterItsMountPointChanges(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 6)
		n := c.Nodes[0]
		drained, other := n.Drive(disk1), n.Drive(disk2)
		c.setConfig(n, "drained.log.dirs", disk1)
		c.awaitMoved(n, disk1)
		for range 2 {
			c.Must(n.Stop())
			drained.Mount(disk2)
			other.Mount(disk1)
			c.StartAll()
			c.Reconnect()
			c.awaitMoved(n, disk1)
			if got := c.in(n, disk2, false); len(got) > 0 {
				t.Fatalf("the drained disk has the partitions %v", got)
			}
			if text := c.problems(n, problem.Logs); !strings.Contains(text, "node uncordon 1 --dir "+disk1) {
				t.Fatalf("the problems lack the remedy: %s", text)
			}
		}
		c.setConfig(n, "drained.log.dirs", "")
		c.Await("the former paths are forgotten", func() bool {
			members, err := datadir.LoadMembers(n.Snapshot(), disk0)
			return err == nil && !slices.ContainsFunc(members, func(m datadir.Member) bool { return m.FormerPath != "" })
		})
		c.setConfig(n, "drained.log.dirs", disk1+",/typo")
		c.Await("the unknown path is reported", func() bool {
			return strings.Contains(c.problems(n, problem.Logs), "drained.log.dirs of node 1 lists /typo")
		})
		c.Must(c.move(n, disk2, 0))
	})
}

func TestADeletionDuringAStalledCheckpointDelaysNoOtherTopic(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t, "segment.ms=1000")
		dir := n.Node().Replicas().Directories().Log(orders, 0).Directory()
		time.Sleep(2 * time.Second) // the next record seals the segment
		stalled := n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*index", Stall: true})
		c.write(2, 1)
		<-stalled.First()
		_, err := c.Admin.DeleteTopic(c.Ctx, orders)
		c.Must(err)
		c.CreateTopic("payments", 1, 1)
		c.Produce("payments", 0, "x")
		if dir.Err() != nil {
			t.Fatal("the new topic has waited until the disk went offline")
		}
		n.Drive(disk1).Heal()
		c.Await("the log is deleted", func() bool { return dir.Log(orders, 0) == nil })
	})
}

func TestADeletionOnABlockedDiskDelaysNoOtherTopic(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		dir := n.Node().Replicas().Directories().Log(orders, 0).Directory()
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpCreate | vfstest.OpRename, Stall: true})
		c.Await("the disk is blocked", dir.Blocked)
		_, err := c.Admin.DeleteTopic(c.Ctx, orders)
		c.Must(err)
		c.CreateTopic("payments", 1, 1)
		c.Produce("payments", 0, "x")
		if dir.Err() != nil {
			t.Fatal("the new topic has waited until the disk went offline")
		}
		n.Drive(disk1).Heal()
		c.Await("the log is deleted", func() bool { return dir.Log(orders, 0) == nil })
	})
}

func TestNewLogsAvoidADiskThatFrozeWhileIdle(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		dirs := n.Node().Replicas().Directories()
		frozen := dirs.Log(orders, 0).Directory()
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpCreate | vfstest.OpMkdir | vfstest.OpRename, Stall: true})
		c.CreateTopic("payments", 6, 1)
		for p := range int32(6) {
			c.Produce("payments", p, "x")
		}
		if frozen.Err() != nil {
			t.Fatal("the new topic has waited until the disk went offline")
		}
		n.Drive(disk1).Heal()
	})
}

func TestADeletionOnADiskThatFrozeWhileIdleDelaysNoOtherTopic(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		dir := n.Node().Replicas().Directories().Log(orders, 0).Directory()
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpCreate | vfstest.OpRename, Stall: true})
		_, err := c.Admin.DeleteTopic(c.Ctx, orders)
		c.Must(err)
		c.CreateTopic("payments", 1, 1)
		c.Produce("payments", 0, "x")
		if dir.Err() != nil {
			t.Fatal("the new topic has waited until the disk went offline")
		}
		n.Drive(disk1).Heal()
		c.Await("the log is deleted", func() bool { return dir.Log(orders, 0) == nil })
	})
}
