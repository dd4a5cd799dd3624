package logdirs

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestADeletionHidesNoBurstFromTheThrottle(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		c.setConfig(n, moveRate, "100000")
		var before kadm.Offsets
		before.AddOffset(orders, 0, int64(c.written[0]), -1)
		for range 8 {
			c.Must(c.writeNext(c.Kafka, 0, 500_000))
		}
		deleted, err := c.Admin.DeleteRecords(c.Ctx, before)
		c.Must(err)
		c.Must(deleted.Error())
		time.Sleep(10 * time.Second)
		if len(c.in(n, disk1, true)) == 0 {
			t.Error("4 MB were moved within 10 seconds at 100 kB/s")
		}
		c.setConfig(n, moveRate, "0")
		c.awaitMoved(n, disk1, 0)
	})
}

// laggingMove floods partition 0 until stop is called. Its move from disk1 waits for a move of partition 1 that takes 100 seconds.
func laggingMove(t *testing.T) (c *cluster, stop func()) {
	c = start(t, testcluster.Options{Properties: map[string]string{moveRate: "500000"}, ClientOptions: uncompressed()}, 2)
	n := c.Nodes[0]
	c.Must(c.move(n, disk1, 0))
	c.Must(c.move(n, disk2, 1))
	c.awaitMoved(n, disk1, 0)
	c.awaitMoved(n, disk2, 1)
	c.write(5, 500_000)
	stop = c.flood(900 * time.Millisecond)
	c.Must(c.move(n, disk0, 0))
	c.Await("the move lags", c.lags)
	c.setConfig(n, moveRate, "25000")
	c.Must(c.move(n, disk0, 1))
	return c, stop
}

func (c *cluster) lags() bool {
	return strings.Contains(c.problems(c.Nodes[0], problem.Reassignments), "grows as fast")
}

func TestOnlyRecentGrowthKeepsAMoveWaiting(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c, stop := laggingMove(t)
		time.Sleep(35 * time.Second)
		if !c.lags() {
			t.Fatal("the warning has ended although the log grows")
		}
		stop()
		time.Sleep(25 * time.Second)
		if c.lags() {
			t.Error("the move of an idle log lags")
		}
	})
}

func TestAMoveStopsLaggingWhenItsLogRejectsWrites(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c, stop := laggingMove(t)
		n := c.Nodes[0]
		c.setConfig(n, moveRate, "300000")
		n.Drive(disk1).Faults().SetUsage(1<<30, 40<<20)
		time.Sleep(4 * time.Second)
		if !c.lags() {
			t.Fatal("the warning has ended although a sole replica accepts writes")
		}
		stop()
		n.Node().Replicas().Directories().Log(orders, 0).SetReplicated(true)
		time.Sleep(2 * time.Second)
		if c.lags() {
			t.Error("the move of a log that cannot grow lags")
		}
	})
}
