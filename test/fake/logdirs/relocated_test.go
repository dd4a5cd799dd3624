package logdirs

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

const firstSegment = "/orders-0/00000000000000000000.log"

// carry moves the partition's log as mv does.
func (c *cluster) carry(to, from vfs.FS) {
	c.T.Helper()
	c.copyLog(to, from)
	c.Must(errors.Join(from.RemoveAll("/orders-0"), from.SyncDir("/")))
}

// withhold removes a file, and returns a function that puts it on a drive.
func (c *cluster) withhold(from vfs.FS, name string) func(vfs.FS) {
	c.T.Helper()
	content, err := vfs.ReadFile(from, name)
	c.Must(errors.Join(err, from.Remove(name)))
	return func(to vfs.FS) {
		c.Must(errors.Join(vfs.MkdirAllDurable(to, "/orders-0"), vfs.ReplaceFileDurable(to, name, content)))
	}
}

// startTooEarly runs a node until it has rejected the partition's log.
func (c *cluster) startTooEarly(n *testcluster.Node) {
	c.T.Helper()
	c.StartAll()
	c.Await("the log is rejected", func() bool {
		p, err := n.Node().Replicas().ByName([]byte(orders), 0)
		return err == nil && p.Offline()
	})
	time.Sleep(5 * time.Second)
	c.Must(n.Stop())
}

// stoppedWithAbort returns a stopped node whose log on disk1 has an aborted transaction in its first segment.
func stoppedWithAbort(t *testing.T, segments int) (*cluster, *testcluster.Node) {
	c, n := onDisk1(t, "segment.ms=60000")
	k := c.Client("shop", kgo.TransactionalID("shop"))
	c.Must(k.BeginTransaction())
	c.Must(k.ProduceSync(c.Ctx, &kgo.Record{Topic: orders}).FirstErr())
	c.Must(k.EndTransaction(c.Ctx, kgo.TryAbort))
	k.Close()
	for range segments - 1 {
		time.Sleep(61 * time.Second)
		c.write(2, 1)
	}
	c.Must(n.Stop())
	return c, n
}

// startWhole demands the log of stoppedWithAbort.
func (c *cluster) startWhole(n *testcluster.Node, end int64) {
	c.T.Helper()
	c.StartAll()
	c.awaitEnd(n, end)
	records, aborted, err := n.Node().Replicas().Directories().Log(orders, 0).ReadCommitted(0, end, 1<<20, true)
	c.Must(err)
	records.Release()
	if len(aborted) != 1 || aborted[0].First != 2 {
		c.T.Errorf("the aborted transactions are %v, want one at offset 2", aborted)
	}
}

func TestALogIsMovedByHandWithoutItsFirstSegment(t *testing.T) {
	for _, x := range []struct{ back, unmounted bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", x), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := stoppedWithAbort(t, 2)
				from, to := n.Drive(disk1), n.Drive(disk2)
				put := c.withhold(from.Files(), firstSegment)
				c.carry(to.Files(), from.Files())
				if x.unmounted {
					from.Unmount()
				}
				c.startTooEarly(n)
				if x.unmounted {
					from.Mount(disk1)
				}
				put(to.Files())
				if x.back {
					c.carry(from.Files(), to.Files())
				}
				c.startWhole(n, 6)
			})
		})
	}
}

func TestAMoveByHandIsInterruptedAfterAnySegment(t *testing.T) {
	for _, name := range []string{firstSegment, "/orders-0/00000000000000000004.log"} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := stoppedWithAbort(t, 2)
				from, to := n.Drive(disk1), n.Drive(disk2)
				c.withhold(from.Files(), name)(to.Files())
				c.startTooEarly(n)
				c.carry(to.Files(), from.Files())
				c.startWhole(n, 6)
			})
		})
	}
}

func TestTheRecoveryPointFollowsALogThatIsMovedByHand(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		_, err := c.Admin.DeleteRecords(c.Ctx, kadm.Offsets{orders: {0: {Topic: orders, At: 1}}})
		c.Must(errors.Join(err, n.Stop()))
		c.carry(n.Drive(disk2).Files(), n.Drive(disk1).Files())
		c.StartAll()
		c.awaitEnd(n, 2)
		lists := func(path string) bool {
			points, err := vfs.ReadFile(n.Drive(path).Files(), "/recovery-point")
			c.Must(err)
			return strings.Contains(string(points), orders)
		}
		if !lists(disk2) {
			t.Error("a crash would lose the start offset")
		}
		c.Await("the former directory no longer misses the log", func() bool { return !lists(disk1) })
	})
}

func TestAMoveByHandIsFinishedInStepsWhileTheFormerDiskIsUnmounted(t *testing.T) {
	const third = "/orders-0/00000000000000000006.log"
	for name, late := range map[string][]string{
		"topic ID":       {"/orders-0/partition.metadata"},
		"gap, then head": {third, firstSegment},
		"head, then gap": {firstSegment, third},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := stoppedWithAbort(t, 4)
				from, to := n.Drive(disk1), n.Drive(disk2)
				var steps []func(vfs.FS)
				for _, file := range late {
					steps = append(steps, c.withhold(from.Files(), file))
				}
				c.carry(to.Files(), from.Files())
				from.Unmount()
				for _, put := range steps {
					c.startTooEarly(n)
					put(to.Files())
				}
				from.Mount(disk1)
				c.startWhole(n, 10)
			})
		})
	}
}

func TestTheFirstPartOfAMoveByHandOutlastsACrash(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := stoppedWithAbort(t, 2)
		from, to := n.Drive(disk1), n.Drive(disk2)
		c.withhold(from.Files(), firstSegment)(to.Files())
		from.Unmount()
		c.StartNodes(n)
		n.Kill()
		c.startTooEarly(n)
		from.Mount(disk1)
		c.carry(to.Files(), from.Files())
		c.startWhole(n, 6)
	})
}
