package logdirs

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	"github.com/chronik-stream/chronik/test/harness/operator"
)

// setQuota limits a disk to fewer bytes than it reports.
func setQuota(d *testcluster.Drive, total, quota uint64) {
	d.Files().SetCapacity(quota, 0)
	d.Faults().SetUsage(total, total-quota)
}

// unpin lets balancing move the partitions that requests have pinned.
func (c *cluster) unpin() {
	c.T.Helper()
	c.Await("the partitions are pinned", func() bool { return c.partitions()[0].Pinned })
	_, err := operator.Rebalance(c.Ctx, c.Kafka, orders)
	c.Must(err)
}

func TestMovesRelieveADirectoryAtItsQuota(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Capacity: 64 << 20, ClientOptions: uncompressed()}, 3)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0, 1, 2))
		c.awaitMoved(n, disk1, 0, 1, 2)
		setQuota(n.Drive(disk1), 64<<20, 10<<20)
		c.write(10, 250_000)
		if got := c.in(n, disk1, false); len(got) == 3 {
			t.Errorf("the directory still has the partitions %v", got)
		}
		c.verify()
	})
}

func TestBalancingKeepsRequestedDirectories(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Capacity: 32 << 20, ClientOptions: uncompressed()}, 3)
		n := c.Nodes[0]
		c.write(10, 256<<10)
		c.Must(c.move(n, disk1, 0, 1, 2))
		for range 2 {
			time.Sleep(30 * time.Second)
			if got := c.in(n, disk1, false); !slices.Equal(got, []int32{0, 1, 2}) {
				t.Fatalf("the requested directory has the partitions %v", got)
			}
			n.Kill()
			n.Start()
			c.awaitHealthy()
		}
		c.unpin()
		c.Await("the disks are balanced", func() bool { return len(c.in(n, disk1, false)) < 3 })
		c.verify()
	})
}

func TestARequestedMoveWaitsForASlowDestination(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.awaitMoved(n, disk1, 0)
		c.write(1, 1)
		n.Drive(disk2).Faults().Inject(vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpSyncDir, Delay: 2 * time.Second})
		c.Must(c.move(n, disk2, 0))
		for range 30 {
			began := time.Now()
			c.write(1, 1)
			if took := time.Since(began); took > time.Second {
				t.Fatalf("a write took %v", took)
			}
			time.Sleep(time.Second)
		}
		if text := c.problems(n, problem.Reassignments); !strings.Contains(text, "postpones the end of the move of orders-0") {
			t.Errorf("the problems are %q", text)
		}
		n.Drive(disk2).Heal()
		c.awaitMoved(n, disk2, 0)
		c.verify()
	})
}

func TestARequestPinsBeforeItIsAcknowledged(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		n.Kill()
		c.StartNodes(n)
		if !c.partitions()[0].Pinned {
			t.Error("the crash has lost the pin")
		}
	})
}

func TestAWaitingMoveReleasesItsNearlyFullDestination(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		n.Drive(disk3).Unmount()
		c.awaitOffline(n, disk3, true)
		time.Sleep(5 * time.Second)
		if len(c.in(n, disk1, true)) != 1 {
			t.Fatal("the move does not wait for its source")
		}
		n.Drive(disk1).Faults().SetUsage(1000<<20, 55<<20)
		c.awaitMoved(n, disk1)
		if text := c.problems(n, problem.Reassignments); !strings.Contains(text, "canceled the move of orders-0") {
			t.Errorf("the problems are %q", text)
		}
	})
}

func TestATopicThatWasDeletedWhileItsDiskWasOfflineIsNoStray(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		drive := n.Drive(disk1)
		drive.Unmount()
		c.awaitOffline(n, disk1, true)
		_, err := c.Admin.DeleteTopic(c.Ctx, orders)
		c.Must(err)
		drive.Mount(disk1)
		c.awaitOffline(n, disk1, false)
		dirs := n.Node().Replicas().Directories()
		c.Await("the log is removed", func() bool { return dirs.Log(orders, 0) == nil })
		if strays := dirs.Strays(); len(strays) > 0 {
			t.Errorf("even a full disk would keep %v", strays)
		}
	})
}

func TestATopicThatWasDeletedWhileItsDiskStalledIsNoStray(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		dirs := n.Node().Replicas().Directories()
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpCreate | vfstest.OpRename, Stall: true})
		c.Await("the disk is blocked", dirs.Log(orders, 0).Directory().Blocked)
		_, err := c.Admin.DeleteTopic(c.Ctx, orders)
		c.Must(err)
		c.awaitOffline(n, disk1, true)
		n.Drive(disk1).Heal()
		c.awaitOffline(n, disk1, false)
		c.Await("the log is removed", func() bool { return dirs.Log(orders, 0) == nil })
		if strays := dirs.Strays(); len(strays) > 0 {
			t.Errorf("even a full disk would keep %v", strays)
		}
	})
}

func TestAMoveLeavesASoleReplicaWithAMissingSegmentInService(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Drive(disk1).Files().Remove("/orders-0/00000000000000000000.log"))
		c.Must(c.move(n, disk2, 0))
		c.Await("the move is canceled", func() bool { return strings.Contains(c.problems(n, problem.Reassignments), "repair-log") })
		c.verify()
	})
}

func TestReplaceDiskReportsTheSizeOfTheNewDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		n.NewDrive().Mount(disk1)
		n.Drive(disk1).Faults().SetUsage(900<<20, 800<<20)
		c.awaitOffline(n, disk1, true)
		resp, err := c.call(n, &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{
			ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: disk1, ValidateOnly: true},
		}})
		c.Must(err)
		if disk := resp.GetReplaceDisk().GetNewDisk(); disk.GetTotalBytes() != 900<<20 || disk.GetFreeBytes() != 800<<20 {
			t.Errorf("the new disk is %v", disk)
		}
	})
}

func TestAnEmptyLogLeavesAFullDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.awaitMoved(n, disk1, 0)
		n.Drive(disk2).Faults().SetUsage(100<<20, 90<<20)
		n.Drive(disk1).Faults().SetUsage(100<<20, 1<<20)
		c.awaitMoved(n, disk1)
		c.write(1, 1)
		c.verify()
	})
}
