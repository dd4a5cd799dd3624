package logdirs

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// allOnDisk1 starts three nodes, each with a replica of one partition on disk1.
func allOnDisk1(t *testing.T, settings ...string) *cluster {
	c := start(t, testcluster.Options{Nodes: 3}, 1, settings...)
	for _, n := range c.Nodes {
		c.Must(c.move(n, disk1, 0))
		c.awaitMoved(n, disk1, 0)
	}
	c.write(3, 1)
	c.awaitHealthy()
	return c
}

func TestAMoveCopiesAnUnreadableLogFromAnotherNode(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := allOnDisk1(t)
		n := c.Nodes[0]
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "partition.metadata", Err: syscall.EIO})
		c.setConfig(n, "drained.log.dirs", disk1)
		c.Await("the log has left the disk", func() bool { return len(c.in(n, disk0, false))+len(c.in(n, disk2, false)) == 1 })
		c.awaitHealthy()
		c.verify()
	})
}

func TestMovesLeaveReplicasThatAllLackASegmentInService(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := allOnDisk1(t, "min.insync.replicas=3", "segment.ms=1")
		c.write(3, 1)
		for _, n := range c.Nodes {
			c.Must(n.Drive(disk1).Files().Remove("/orders-0/00000000000000000000.log"))
			c.Must(c.move(n, disk2, 0))
		}
		for _, n := range c.Nodes {
			c.Await("the move is canceled", func() bool { return strings.Contains(c.problems(n, problem.Reassignments), "repair-log") })
		}
		c.verify()
	})
}

func TestAFailedDirectoryReportsNoUnreadableRecords(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		p, err := n.Node().Replicas().ByName([]byte(orders), 0)
		c.Must(err)
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpRead, Err: syscall.EIO})
		if _, err := p.LocalLog().ReadVerified(0, 1, 1, true); err == nil {
			t.Fatal("the log is readable")
		}
		c.awaitOffline(n, disk1, true)
		c.Must(p.Unreadable())
	})
}

func TestAcceptTheLossOfAllReplicas(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := allOnDisk1(t)
		for _, n := range c.Nodes {
			n.NewDrive().Mount(disk1)
			c.Await("the disk is offline", func() bool {
				dir, _ := c.partitions()[0].Directory(n.ID)
				return !c.Image().Broker(n.ID).Online(dir)
			})
		}
		n := c.Nodes[0] // it has left the ISR, so the reassignment cannot finish
		c.abandonDisk(n, disk1)
		if p := c.partitions()[0]; p.Leader != metadata.NoLeader {
			t.Fatalf("the other replicas were abandoned too: %+v", p)
		}
		_, err := kadm.NewClient(c.Kafka).AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{orders: {0: {n.ID}}})
		c.Must(err)
		c.Await("the replica leads", func() bool {
			if p := c.partitions()[0]; slices.Equal(p.Target(), []int32{n.ID}) && p.Leader != n.ID {
				c.abandonDisk(n, disk1)
			}
			return c.partitions()[0].Leader == n.ID
		})
		c.awaitHealthy()
	})
}
