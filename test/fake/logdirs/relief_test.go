package logdirs

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestSmallLogsInterruptAMoveThatCannotFit(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n, small := besideALongMove(t)
		c.setConfig(n, "cordoned.log.dirs", disk0+","+disk2)
		n.Drive(disk1).Faults().SetUsage(10<<20, 2<<20)
		n.Drive(disk3).Faults().SetUsage(100<<20, 7<<20)
		c.Await("the small logs have moved", func() bool { return len(c.in(n, disk1, false)) >= len(small) })
		if copied := c.describe(n)[disk1].Topics[orders][0].Size; copied > 2<<20 {
			t.Errorf("the small logs have waited until %d bytes were copied", copied)
		}
	})
}

func TestAnOrdinaryMoveKeepsNoRoomFromAFullDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n, small := besideALongMove(t)
		c.Must(c.move(n, disk3, 0)) // cancels the long move
		c.Must(c.move(n, disk0, small[0]))
		c.Await("the log has moved", func() bool { return len(c.in(n, disk0, false)) == 1 })
		for range 4 {
			c.Must(c.writeNext(c.Kafka, int(small[0]), 500_000))
		}
		c.Must(c.move(n, disk1, 0))
		c.Must(c.move(n, disk2, small[0]))
		c.setConfig(n, "cordoned.log.dirs", disk0+","+disk1)
		n.Drive(disk2).Faults().SetUsage(10<<20, 2700<<10)
		n.Drive(disk3).Faults().SetUsage(100<<20, 7<<20)
		c.Await("the small logs have moved", func() bool { return len(c.in(n, disk2, false)) >= len(small)-1 })
		if len(c.in(n, disk1, true)) == 0 {
			t.Error("the long move has ended first")
		}
	})
}

// Replicated partitions never fill a disk, because their writes are rejected earlier.
func TestADiskThatRejectsReplicatedWritesIsRelievedFirst(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		n.Drive(disk1).Faults().SetUsage(1<<30, 1<<29)
		n.Drive(disk3).Faults().SetUsage(1<<30, 40<<20)
		c.Await("the lack of space is noticed", n.Node().Replicas().Directories().Log(orders, 0).Directory().LacksSpace)
		n.Drive(disk2).Faults().SetUsage(50<<20, 3<<20)
		c.Await("a small log has moved", func() bool { return len(c.in(n, disk2, false)) < 2 })
		if len(c.in(n, disk3, false)) > 0 {
			t.Error("the disk that accepts all writes was relieved first")
		}
	})
}

func TestAMoveDoesNotCountDeletedSegmentsAsCopied(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		size := func(path string) int64 { return c.describe(n)[path].Topics[orders][0].Size }
		c.Await("half is copied", func() bool { return size(disk1) > 4_000_000 })
		var before kadm.Offsets
		before.AddOffset(orders, 0, 9, -1)
		deleted, err := c.Admin.DeleteRecords(c.Ctx, before)
		c.Must(err)
		c.Must(deleted.Error())
		c.Await("the copy shrinks", func() bool {
			if len(c.in(n, disk1, false)) > 0 {
				t.Fatal("the move has finished")
			}
			return size(disk1) < 2_000_000
		})
	})
}
