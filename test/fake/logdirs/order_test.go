package logdirs

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// flood writes 500 kB to partition 0 at an interval, until stop is called.
func (c *cluster) flood(every time.Duration) (stop func()) {
	ended := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		for {
			select {
			case <-ended:
				return
			case <-time.After(every):
			}
			if err := c.writeNext(c.Kafka, 0, 500_000); err != nil {
				c.T.Error(err)
				return
			}
		}
	})
	stop = sync.OnceFunc(func() { close(ended); writer.Wait() })
	c.T.Cleanup(stop)
	return stop
}

func TestAMoveFinishesBeforeTheNextOneCopies(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{moveRate: "1000000"}, ClientOptions: uncompressed()}, 3)
		n := c.Nodes[0]
		c.Must(c.move(n, disk0, 0, 1, 2))
		c.awaitMoved(n, disk1)
		c.awaitMoved(n, disk2)
		c.write(5, 500_000)
		for p := range int32(3) { // one request has no order
			c.Must(c.move(n, disk1, p))
		}
		c.Await("the last move copies", func() bool { return c.describe(n)[disk1].Topics[orders][2].Size > 0 })
		if moved := c.in(n, disk1, false); !slices.Equal(moved, []int32{0, 1}) {
			t.Errorf("the partitions %v have moved, want [0 1]", moved)
		}
	})
}

func TestReliefInterruptsADrain(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		c.setConfig(n, "drained.log.dirs", disk3)
		n.Drive(disk1).Faults().SetUsage(1<<30, 1<<29)
		n.Drive(disk2).Faults().SetUsage(1<<30, 100<<20)
		c.awaitMoved(n, disk2)
		if moving := c.in(n, disk1, true); !slices.Contains(moving, 0) {
			t.Errorf("the drain has ended first")
		}
		c.awaitMoved(n, disk3)
		c.verify()
	})
}

func TestAMoveThatCannotCatchUpDoesNotBlockADrain(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{moveRate: "500000"}, ClientOptions: uncompressed()}, 2)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0, 1))
		c.awaitMoved(n, disk1, 0, 1)
		for range 5 {
			c.Must(c.writeNext(c.Kafka, 0, 500_000))
		}
		stop := c.flood(900 * time.Millisecond)
		c.setConfig(n, "drained.log.dirs", disk1)
		c.awaitMoved(n, disk1, 0)
		if text := c.problems(n, problem.Reassignments); !strings.Contains(text, "cannot finish the move of orders-0") {
			t.Errorf("the problems are %q", text)
		}
		stop()
		c.awaitMoved(n, disk1)
		c.Await("the warning ends", func() bool { return c.problems(n, problem.Reassignments) == "" })
		c.verify()
	})
}

func TestABusyLogMovesToADiskWithSlowFlushes(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{ClientOptions: uncompressed()}, 1)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.awaitMoved(n, disk1, 0)
		n.Drive(disk2).Faults().Inject(vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpSyncDir, Delay: 200 * time.Millisecond})
		for range 5 {
			c.Must(c.writeNext(c.Kafka, 0, 500_000))
		}
		stop := c.flood(100 * time.Millisecond)
		c.Must(c.move(n, disk2, 0))
		c.Await("the move has finished", func() bool {
			if c.describe(n)[disk1].Topics[orders][0].Size > 50<<20 {
				t.Fatal("the move does not finish")
			}
			return len(c.in(n, disk2, false)) > 0
		})
		stop()
		c.verify()
	})
}

func TestAResumedMoveReportsWhatItHasCopied(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		copied := func() int64 { return c.describe(n)[disk1].Topics[orders][0].Size }
		c.Await("half is copied", func() bool { return copied() > 4_500_000 })
		c.Must(n.Stop())
		c.StartAll()
		c.Reconnect()
		c.Await("the move resumes", func() bool { return len(c.in(n, disk1, true)) > 0 })
		if got := copied(); got < 3_000_000 {
			t.Errorf("the copy has %d bytes", got)
		}
	})
}

func TestABurstDuringAShortPassIsCopiedUnderTheThrottle(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{moveRate: "200000"}, ClientOptions: uncompressed()}, 1)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.awaitMoved(n, disk1, 0)
		c.write(3, 500_000)
		began := time.Now()
		c.Must(c.move(n, disk2, 0))
		c.Await("the move copies", func() bool { return c.describe(n)[disk2].Topics[orders][0].Size > 0 })
		c.write(7, 500_000)
		c.awaitMoved(n, disk2, 0)
		if took := time.Since(began); took < 20*time.Second {
			t.Errorf("5 MB were moved in %v at 200 kB/s", took)
		}
		c.verify()
	})
}

func TestAWaitingMoveDropsDeletedRecords(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		for range 16 {
			c.Must(c.writeNext(c.Kafka, 1, 500_000))
		}
		c.setConfig(n, moveRate, "100000")
		c.Must(c.move(n, disk3, 1))
		c.setConfig(n, "drained.log.dirs", disk2)
		size := func(path string, partition int32) int64 { return c.describe(n)[path].Topics[orders][partition].Size }
		c.Await("the drain interrupts the move", func() bool { return size(disk3, 1) > 0 })
		var before kadm.Offsets
		before.AddOffset(orders, 0, 14, -1)
		deleted, err := c.Admin.DeleteRecords(c.Ctx, before)
		c.Must(errors.Join(err, deleted.Error()))
		c.Await("the copy is empty or the drain has moved its log", func() bool { return size(disk1, 0) == 0 || len(c.in(n, disk3, true)) == 0 })
		if len(c.in(n, disk3, true)) == 0 {
			t.Error("the copy has kept the deleted records while it waited")
		}
	})
}

func TestAnUncordonCancelsOnlyTheMoveOfTheDrain(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		drainBriefly := func() {
			c.setConfig(n, "drained.log.dirs", disk3)
			time.Sleep(3 * time.Second)
			c.setConfig(n, "drained.log.dirs", "")
			time.Sleep(3 * time.Second)
		}
		drainBriefly()
		if len(c.in(n, disk1, true)) != 1 {
			t.Error("the requested move has ended")
		}
		c.Must(c.move(n, disk3, 0))
		drainBriefly()
		time.Sleep(time.Minute)
		if len(c.in(n, disk3, false)) != 1 {
			t.Error("the canceled drain has moved the log")
		}
	})
}

func TestAMoveKeepsItsPurposeAfterARestart(t *testing.T) {
	for _, requested := range []bool{false, true} {
		t.Run(fmt.Sprint("requested=", requested), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := longMove(t)
				c.Must(c.move(n, disk3, 0)) // cancels the move, and leaves the partition pinned
				c.setConfig(n, "cordoned.log.dirs", disk0+","+disk2)
				c.setConfig(n, "drained.log.dirs", disk3)
				time.Sleep(3 * time.Second)
				if requested {
					c.Must(c.move(n, disk1, 0))
				}
				n.Kill()
				n.Start()
				c.awaitHealthy()
				c.Await("the move resumes", func() bool { return len(c.in(n, disk1, true)) == 1 })
				c.setConfig(n, "drained.log.dirs", "")
				time.Sleep(3 * time.Second)
				if moving := len(c.in(n, disk1, true)) == 1; moving != requested {
					t.Errorf("after the uncordon, the move continues: %t", moving)
				}
			})
		})
	}
}

// Together, their attempts take longer than the pause after each.
func TestRetriesOfUnreadableLogsDelayNoOtherMove(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 3}, 9)
		n, unreadable := c.Nodes[0], []int32{0, 1, 2, 3, 4, 5, 6, 7}
		c.Must(c.move(n, disk1, unreadable...))
		c.Must(c.move(n, disk2, 8))
		c.awaitMoved(n, disk1, unreadable...)
		c.awaitMoved(n, disk2, 8)
		c.write(1, 1)
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "orders-*/*.log", Err: syscall.EIO})
		n.Drive(disk2).Faults().SetUsage(100<<20, 90<<20)
		n.Drive(disk1).Faults().SetUsage(100<<20, 12<<20)
		for _, count := range []string{"all 4", "all 8"} {
			c.Await(count+" moves are canceled", func() bool { return strings.Contains(c.problems(n, problem.Reassignments), count) })
		}
		c.Await("a move is retried", func() bool { return len(c.in(n, disk2, true)) > 0 })
		began := time.Now()
		c.Must(c.move(n, disk3, 8))
		c.awaitMoved(n, disk3, 8)
		c.setConfig(n, "drained.log.dirs", disk0+","+disk3)
		c.awaitMoved(n, disk2, 8)
		if took := time.Since(began); took > 7*time.Second {
			t.Errorf("the request and the drain took %v", took)
		}
	})
}

func TestALogThatIsReadableAgainLeavesAFullDiskFirst(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 3, Properties: map[string]string{moveRate: "10000"}, ClientOptions: uncompressed()}, 2)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.Must(c.move(n, disk2, 1))
		c.awaitMoved(n, disk1, 0)
		c.awaitMoved(n, disk2, 1)
		c.write(1, 1)
		for range 6 {
			c.Must(c.writeNext(c.Kafka, 1, 500_000))
		}
		faults := n.Drive(disk1).Faults()
		faults.Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "orders-*/*.log", Err: syscall.EIO})
		c.Must(c.move(n, disk3, 0))
		c.Await("the move is canceled", func() bool { return strings.Contains(c.problems(n, problem.Reassignments), "canceled") })
		faults.Heal()
		c.Must(c.move(n, disk0, 1))
		c.Await("the other move copies", func() bool { return c.describe(n)[disk0].Topics[orders][1].Size > 500_000 })
		n.Drive(disk3).Faults().SetUsage(100<<20, 90<<20)
		faults.SetUsage(100<<20, 12<<20)
		c.Await("relief starts", func() bool { return len(c.in(n, disk3, true))+len(c.in(n, disk3, false)) > 0 })
		c.awaitMoved(n, disk3, 0)
		if len(c.in(n, disk0, true)) == 0 {
			t.Error("the requested move has ended first")
		}
		c.verify()
	})
}

func TestAMoveThatLagsNoLongerRegainsItsRank(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{moveRate: "500000"}, ClientOptions: uncompressed()}, 2)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.Must(c.move(n, disk2, 1))
		c.awaitMoved(n, disk1, 0)
		c.awaitMoved(n, disk2, 1)
		c.write(5, 500_000)
		for range 25 {
			c.Must(c.writeNext(c.Kafka, 1, 500_000))
		}
		stop := c.flood(900 * time.Millisecond)
		c.setConfig(n, "drained.log.dirs", disk1)
		c.Await("the move lags", func() bool { return strings.Contains(c.problems(n, problem.Reassignments), "grows as fast") })
		c.Must(c.move(n, disk0, 1))
		stop()
		c.awaitMoved(n, disk1)
		if !slices.Contains(c.in(n, disk0, true), 1) {
			t.Error("the requested move has ended first")
		}
	})
}

func TestAStuckDrainIsReportedDuringRelief(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		stuck := func() bool { return strings.Contains(c.problems(n, problem.Reassignments), "cannot drain "+disk2) }
		n.Drive(disk3).Faults().SetUsage(1<<30, 100<<20)
		c.setConfig(n, "cordoned.log.dirs", disk0+","+disk1)
		c.setConfig(n, "drained.log.dirs", disk2)
		c.Await("the drain is reported", stuck)
		c.setConfig(n, "drained.log.dirs", "")
		c.Await("the warning ends", func() bool { return !stuck() })
		if len(c.in(n, disk1, true)) == 0 {
			t.Error("the relief has ended first")
		}
	})
}

func TestAPostponedMoveRunsFirstWhenItsDiskFills(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		c.Must(c.move(n, disk3, 0)) // cancels the long move
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpSyncDir, Delay: 2 * time.Second})
		c.Must(c.move(n, disk1, 1))
		c.Await("the move is postponed", func() bool { return strings.Contains(c.problems(n, problem.Reassignments), "postpones") })
		c.setConfig(n, moveRate, "50000")
		c.Must(c.move(n, disk0, 0))
		c.Await("the long move copies", func() bool { return c.describe(n)[disk0].Topics[orders][0].Size > 0 })
		n.Drive(disk1).Heal()
		n.Drive(disk2).Faults().SetUsage(1<<30, 100<<20)
		c.Await("the log has moved", func() bool { return slices.Contains(c.in(n, disk1, false), 1) })
		if !slices.Contains(c.in(n, disk0, true), 0) {
			t.Error("the long move has ended first")
		}
	})
}

func TestANearlyFullDiskInterruptsTheReliefOfAnother(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		n.Drive(disk1).Faults().SetUsage(1<<30, 1<<29)
		n.Drive(disk3).Faults().SetUsage(1<<30, 140<<20)
		n.Drive(disk2).Faults().SetUsage(1<<30, 70<<20)
		c.awaitMoved(n, disk2)
		if !slices.Contains(c.in(n, disk1, true), 0) {
			t.Error("the long move has ended first")
		}
	})
}

// The raised rate exceeds the growth of each log, but not their combined growth.
func TestLaggingMovesFinishOneAfterTheOther(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{moveRate: "500000"}, ClientOptions: uncompressed()}, 2)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0, 1))
		c.awaitMoved(n, disk1, 0, 1)
		c.write(5, 500_000)
		c.Must(c.move(n, disk2, 0, 1))
		for second := 0; len(c.in(n, disk1, false)) == 2; second++ {
			switch second {
			case 45: // both lag by now
				c.setConfig(n, moveRate, "900000")
			case 150:
				t.Fatal("no move has finished")
			}
			c.write(1, 500_000)
			time.Sleep(time.Second)
		}
	})
}

func TestReliefAvoidsTheRoomThatAnInterruptedMoveNeeds(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		c.setConfig(n, "cordoned.log.dirs", disk0)
		n.Drive(disk1).Faults().SetUsage(20<<20, 12<<20)
		n.Drive(disk3).Faults().SetUsage(20<<20, 11<<20)
		n.Drive(disk2).Faults().SetUsage(1<<30, 100<<20)
		c.awaitMoved(n, disk2)
		if got := c.in(n, disk1, false); len(got) > 0 {
			t.Errorf("the destination of the long move has gained the partitions %v", got)
		}
	})
}

func TestASmallLogInterruptsALongMoveFromItsFullDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		c.Must(c.move(n, disk3, 0, 1)) // cancels the long move
		c.awaitMoved(n, disk3, 0, 1)
		c.Must(c.writeNext(c.Kafka, 1, 100_000))
		c.Must(c.move(n, disk1, 0))
		n.Drive(disk2).Faults().SetUsage(100<<20, 90<<20)
		n.Drive(disk3).Faults().SetUsage(100<<20, 7<<20)
		c.Await("a log has moved", func() bool { return len(c.in(n, disk3, false)) < 2 })
		if got := c.in(n, disk3, false); !slices.Equal(got, []int32{0}) {
			t.Errorf("the disk still has the partitions %v, want [0]", got)
		}
		c.awaitMoved(n, disk3)
		c.verify()
	})
}

func TestReliefMovesSmallLogsWithoutPauses(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 8)
		n, all := c.Nodes[0], []int32{0, 1, 2, 3, 4, 5, 6, 7}
		c.Must(c.move(n, disk1, all...))
		c.awaitMoved(n, disk1, all...)
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpRemove, Delay: 10 * time.Millisecond})
		n.Drive(disk2).Faults().SetUsage(1<<30, 1<<29)
		n.Drive(disk1).Faults().SetUsage(1<<30, 100<<20)
		began := time.Now()
		c.awaitMoved(n, disk1)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("8 moves took %v", took)
		}
	})
}

// besideALongMove starts to move partition 0, with 4 MB, from disk3 to disk1 at 200 kB/s. The returned partitions are small,
// and on disk3 too.
func besideALongMove(t *testing.T) (*cluster, *testcluster.Node, []int32) {
	c := start(t, testcluster.Options{Drives: 3, Properties: map[string]string{moveRate: "200000"}, ClientOptions: uncompressed()}, 9)
	n, all := c.Nodes[0], []int32{0, 1, 2, 3, 4, 5, 6, 7, 8}
	c.Must(c.move(n, disk3, all...))
	c.awaitMoved(n, disk3, all...)
	c.write(1, 5000)
	for range 8 {
		c.Must(c.writeNext(c.Kafka, 0, 500_000))
	}
	n.Drive(disk2).Faults().SetUsage(100<<20, 90<<20)
	c.Must(c.move(n, disk1, 0))
	c.Await("the move copies", func() bool { return c.describe(n)[disk1].Topics[orders][0].Size > 0 })
	return c, n, all[1:]
}

// awaitOvertaking waits until the small logs of besideALongMove are on disk2, which must precede the end of the long move.
func (c *cluster) awaitOvertaking(n *testcluster.Node, small []int32) {
	c.T.Helper()
	c.awaitMoved(n, disk2, small...)
	if len(c.in(n, disk1, true)) == 0 {
		c.T.Error("the long move has ended first")
	}
}

func TestShortRequestedMovesLeaveAFullDiskFirst(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n, small := besideALongMove(t)
		c.Must(c.move(n, disk2, small...))
		n.Drive(disk3).Faults().SetUsage(100<<20, 7<<20)
		c.awaitOvertaking(n, small)
	})
}

func TestAShortMoveFromAFullDiskIsRetriedDuringALongOne(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n, small := besideALongMove(t)
		n.Drive(disk3).Faults().Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "orders-[1-8]/*.log", Err: syscall.ENOMEM, Times: 1})
		n.Drive(disk3).Faults().SetUsage(100<<20, 7<<20)
		c.awaitOvertaking(n, small)
	})
}

func TestSmallLogsInterruptALongMoveWithoutPauses(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n, small := besideALongMove(t)
		n.Drive(disk3).Faults().SetUsage(100<<20, 7<<20)
		began := time.Now()
		c.awaitOvertaking(n, small)
		if took := time.Since(began); took > 6*time.Second {
			t.Errorf("8 moves took %v", took)
		}
	})
}

func TestSmallLogsInterruptALongMoveFromAnotherFullDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		n.Drive(disk1).Faults().SetUsage(1<<30, 1<<29)
		n.Drive(disk3).Faults().SetUsage(1<<30, 70<<20)
		n.Drive(disk2).Faults().SetUsage(50<<20, 3<<20)
		c.awaitMoved(n, disk2)
		if !slices.Contains(c.in(n, disk1, true), 0) {
			t.Error("the long move has ended first")
		}
	})
}

func TestAnInterruptedMoveKeepsToTheRate(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n, _ := besideALongMove(t)
		n.Drive(disk3).Faults().Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "orders-[1-8]/*.log", Err: syscall.ENOMEM})
		n.Drive(disk3).Faults().SetUsage(100<<20, 7<<20)
		began := time.Now()
		c.Await("3 MB are copied", func() bool { return c.describe(n)[disk1].Topics[orders][0].Size > 3_000_000 })
		if took := time.Since(began); took < 11*time.Second {
			t.Errorf("3 MB were copied in %v at 200 kB/s", took)
		}
	})
}
