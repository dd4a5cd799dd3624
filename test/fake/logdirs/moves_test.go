package logdirs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

const moveRate = "replica.alter.log.dirs.io.max.bytes.per.second"

// uncompressed returns new options for each test, because kgo writes to the list of codecs.
func uncompressed() []kgo.Opt { return []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())} }

// awaitMoved waits until a directory has exactly some partitions, and no move into it has left files.
func (c *cluster) awaitMoved(n *testcluster.Node, path string, partitions ...int32) {
	c.T.Helper()
	c.Await("the moves have finished", func() bool {
		files, err := n.Drive(path).Files().ReadDir("/")
		c.Must(err)
		return slices.Equal(c.in(n, path, false), partitions) && !slices.ContainsFunc(files, func(f vfs.FileInfo) bool { return storage.IsMove(f.Name) })
	})
}

func TestMovesUnderLoad(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3}, 3)
		stop := c.load()
		for _, path := range []string{disk1, disk2, disk1} {
			time.Sleep(time.Second)
			for _, n := range c.Nodes {
				c.Must(c.move(n, path, 0, 1, 2))
			}
			for _, n := range c.Nodes {
				c.awaitMoved(n, path, 0, 1, 2)
			}
		}
		stop()
		c.verify()
		c.PowerLoss()
		c.StartAll()
		c.awaitHealthy()
		c.verify()
	})
}

func TestAMoveIsThrottledCanceledAndResumed(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{moveRate: "1000000"}, ClientOptions: uncompressed()}, 1, "segment.bytes=1048576")
		n := c.Nodes[0]
		c.write(16, 500_000)
		time.Sleep(5 * time.Second)
		if err := c.move(n, "/other", 0); !errors.Is(err, kerr.LogDirNotFound) {
			t.Errorf("a move to an unknown directory returned %v", err)
		}
		c.setConfig(n, "cordoned.log.dirs", disk1)
		c.Await("the directory is cordoned", func() bool { return errors.Is(c.move(n, disk1, 0), kerr.InvalidReplicaAssignment) })
		c.setConfig(n, "cordoned.log.dirs", "")
		c.Await("the move starts", func() bool { return c.move(n, disk1, 0) == nil })
		time.Sleep(2 * time.Second)
		if future := c.describe(n)[disk1].Topics[orders][0]; !future.IsFuture || future.Size < 1_500_000 || future.Size > 3_000_000 || future.OffsetLag == 0 {
			t.Errorf("after two seconds, the future replica is %+v", future)
		}
		c.Must(c.move(n, disk0, 0))
		c.awaitMoved(n, disk1)

		c.Must(c.move(n, disk2, 0))
		time.Sleep(6 * time.Second)
		n.Kill()
		c.StartAll()
		began := time.Now()
		c.awaitMoved(n, disk2, 0)
		if took := time.Since(began); took > 4*time.Second {
			t.Errorf("the last quarter of the move took %v", took)
		}
		c.verify()
	})
}

// Each call that changes a disk during a move is stalled in turn, and the power is cut there.
func TestPowerLossAtEveryStepOfAMove(t *testing.T) {
	for _, side := range []string{disk1, disk2} {
		t.Run(strings.TrimPrefix(side, "/"), func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				c := start(t, testcluster.Options{Rand: rand.New(rand.NewPCG(7, 7))}, 1)
				n := c.Nodes[0]
				for step := 1; ; step++ {
					c.Await("the log is at the source", func() bool { return c.move(n, disk1, 0) == nil })
					c.awaitMoved(n, disk1, 0)
					c.awaitMoved(n, disk2)
					c.write(1, 1)
					c.Must(c.move(n, disk2, 0))
					stall := n.Drive(side).Faults().Inject(vfstest.Rule{Ops: writes | vfstest.OpRemove | vfstest.OpTruncate, After: step - 1, Stall: true})
					select {
					case <-stall.First():
					case <-time.After(500 * time.Millisecond):
						stall.Heal()
						t.Logf("the move had %d steps", step-1)
						return
					}
					n.PowerLoss()
					c.StartAll()
					c.awaitMoved(n, disk2, 0)
					c.verify()
				}
			})
		})
	}
}

func TestADiskFailsAtEveryStepOfAMove(t *testing.T) {
	for _, side := range []string{disk1, disk2} {
		t.Run(strings.TrimPrefix(side, "/"), func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				c := start(t, testcluster.Options{Timeout: time.Hour}, 1)
				n := c.Nodes[0]
				for step := 1; ; step += 2 {
					c.Await("the log is at the source", func() bool { return c.move(n, disk1, 0) == nil })
					c.awaitMoved(n, disk1, 0)
					c.awaitMoved(n, disk2)
					c.write(1, 1)
					c.Must(c.move(n, disk2, 0))
					fault := n.Drive(side).Faults().Inject(vfstest.Rule{Ops: writes, After: step - 1, Err: syscall.EIO})
					time.Sleep(500 * time.Millisecond)
					if fault.Heal(); fault.Fired() == 0 {
						return
					}
					c.Must(n.Stop())
					c.StartAll()
					c.write(1, 1)
					c.verify()
				}
			})
		})
	}
}

func TestDrainADirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3}, 6)
		n := c.Nodes[0]
		c.write(2, 1)
		c.setConfig(n, "drained.log.dirs", disk1)
		c.awaitMoved(n, disk1)

		// The replicas of an offline directory are copied from the other nodes.
		n.Drive(disk2).Unmount()
		c.awaitOffline(n, disk2, true)
		c.setConfig(n, "drained.log.dirs", disk1+","+disk2)
		c.Await("all replicas are in the last directory", func() bool { return len(c.in(n, disk0, false)) == 6 })
		c.awaitHealthy()

		c.Must(n.Stop())
		n.Properties = map[string]string{"log.dirs": disk0}
		c.StartAll()
		c.Await("the directories are forgotten", func() bool { return len(c.describe(n)) == 1 })
		c.awaitHealthy()
		c.verify()
	})
}

// DescribeLogDirs omits an offline log, so a drain cannot tell it from the replicas of another, offline directory.
func TestADrainWaitsForAnOfflineLog(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Stop())
		c.Must(vfs.ReplaceFileDurable(n.Drive(disk1).Files(), "/orders-0/incomplete", []byte("test\n")))
		c.StartNodes(n)
		c.Await("the log is needed", func() bool {
			resp, _ := c.call(n, &adminv1.Request{Operation: &adminv1.Request_ListNeededLogs{ListNeededLogs: &adminv1.ListNeededLogsRequest{Path: disk1}}})
			return slices.Equal(resp.GetListNeededLogs().GetPartitions(), []string{"orders:0"})
		})
	})
}

func TestAMoveDoesNotFillItsDestination(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		n.Drive(disk2).Faults().SetUsage(100<<20, 11<<19) // still enough for clients
		c.Must(c.move(n, disk2, 0))
		c.Await("the move is canceled", func() bool { return strings.Contains(c.problems(n, problem.Reassignments), "nearly full") })
		c.awaitMoved(n, disk1, 0)
		c.write(1, 1)
		c.verify()
	})
}

func TestADrainDoesNotPauseBetweenLogs(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 30)
		began := time.Now()
		c.setConfig(c.Nodes[0], "drained.log.dirs", disk1)
		c.awaitMoved(c.Nodes[0], disk1)
		if took := time.Since(began); took > 4*time.Second {
			t.Errorf("the drain of ten empty logs took %v", took)
		}
	})
}

func TestAnUnreadableLogDoesNotBlockADrain(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 2)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0, 1))
		c.awaitMoved(n, disk1, 0, 1)
		c.write(1, 1)
		c.Must(c.writeNext(c.Kafka, 0, 1000)) // the largest log moves first
		unreadable := n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "orders-0/*.log", Err: syscall.EIO})
		c.setConfig(n, "drained.log.dirs", disk1)
		time.Sleep(90 * time.Second)
		if left := c.in(n, disk1, false); !slices.Equal(left, []int32{0}) {
			t.Errorf("the drained directory has the partitions %v, want only the unreadable one", left)
		}
		unreadable.Heal()
		c.awaitMoved(n, disk1)
	})
}

func TestAFailedRequestDoesNotDelayAutomaticMoves(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		n.Drive(disk2).Faults().SetUsage(100<<20, 11<<19)
		c.Must(c.move(n, disk2, 0))
		c.Await("the move is canceled", func() bool { return c.problems(n, problem.Reassignments) != "" })
		n.Drive(disk2).Faults().SetUsage(100<<20, 90<<20)
		began := time.Now()
		c.setConfig(n, "drained.log.dirs", disk0+","+disk1)
		c.awaitMoved(n, disk1)
		if took := time.Since(began); took > 30*time.Second {
			t.Errorf("the drain took %v", took)
		}
	})
}

func TestAMoveThatCannotStartIsReported(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		n.Drive(disk2).Faults().Inject(vfstest.Rule{Ops: vfstest.OpMkdir, Path: "*-move", Err: syscall.EMLINK})
		c.setConfig(n, "drained.log.dirs", disk0+","+disk1)
		c.Await("the failure is reported", func() bool {
			return strings.Contains(c.problems(n, problem.Reassignments), "orders-0 from "+disk1+" to "+disk2)
		})
	})
}

func TestEachStuckDrainIsReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 2)
		n := c.Nodes[0]
		c.write(1, 1)
		c.Must(c.move(n, disk1, 0))
		c.Must(c.move(n, disk2, 1))
		for p, disk := range []string{disk1, disk2} {
			c.awaitMoved(n, disk, int32(p))
		}
		for _, disk := range []string{disk1, disk2} {
			n.Drive(disk).Faults().Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "orders-*/*.log", Err: syscall.EIO})
		}
		awaitBoth := func(prefix string) {
			c.Await("both drains are reported", func() bool {
				got := c.problems(n, problem.Reassignments)
				return strings.Contains(got, prefix+disk1) && strings.Contains(got, prefix+disk2)
			})
		}
		c.setConfig(n, "cordoned.log.dirs", disk0)
		c.setConfig(n, "drained.log.dirs", disk1+","+disk2)
		awaitBoth("cannot drain ")
		c.setConfig(n, "cordoned.log.dirs", disk1)
		awaitBoth("from ")
	})
}

func TestAStuckDrainIsReportedWhileAnotherOneRetries(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 3, ClientOptions: uncompressed()}, 2)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.Must(c.move(n, disk2, 1))
		c.awaitMoved(n, disk1, 0)
		c.awaitMoved(n, disk2, 1)
		c.Must(c.writeNext(c.Kafka, 0, 500_000))
		n.Drive(disk3).Faults().SetUsage(1000<<20, 100<<20+250_000)
		n.Drive(disk3).Faults().Inject(vfstest.Rule{Ops: vfstest.OpMkdir, Path: "*-move", Err: syscall.EMLINK})
		c.setConfig(n, "drained.log.dirs", disk0+","+disk1+","+disk2)
		c.Await("only the larger log lacks room", func() bool {
			got := c.problems(n, problem.Reassignments)
			return strings.Contains(got, "cannot drain "+disk1) && strings.Contains(got, "from "+disk2) && !strings.Contains(got, "cannot drain "+disk2)
		})
	})
}

func TestADrainAvoidsAFailingDestination(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 3}, 1)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.awaitMoved(n, disk1, 0)
		c.write(1, 1)
		n.Drive(disk3).Faults().SetUsage(100<<20, 50<<20)
		n.Drive(disk2).Faults().Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "log/*.log", Err: syscall.EIO})
		c.setConfig(n, "drained.log.dirs", disk0+","+disk1)
		c.awaitMoved(n, disk3, 0)
		c.verify()
	})
}

func TestAFailedMoveDoesNotDelayRelief(t *testing.T) {
	for name, tc := range map[string]struct {
		disk  string
		fault vfstest.Rule
		small int // the record size of the other log
		moves int32
	}{
		"failing destination": {disk2, vfstest.Rule{Ops: vfstest.OpWrite, Path: "log/*.log", Err: syscall.ENOSPC}, 0, 0},
		"unreadable log":      {disk1, vfstest.Rule{Ops: vfstest.OpRead, Path: "orders-0/*.log", Err: syscall.EIO}, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				c := start(t, testcluster.Options{Drives: 3, ClientOptions: uncompressed()}, 2)
				n := c.Nodes[0]
				c.Must(c.move(n, disk1, 0, 1))
				c.awaitMoved(n, disk1, 0, 1)
				c.Must(c.writeNext(c.Kafka, 0, 1000))
				if tc.small > 0 {
					c.Must(c.writeNext(c.Kafka, 1, tc.small))
				}
				c.setConfig(n, "cordoned.log.dirs", disk0)
				n.Drive(tc.disk).Faults().Inject(tc.fault)
				n.Drive(disk3).Faults().SetUsage(100<<20, 50<<20)
				n.Drive(disk2).Faults().SetUsage(100<<20, 90<<20)
				n.Drive(disk1).Faults().SetUsage(100<<20, 12<<20)
				began := time.Now()
				c.Await("the log has moved", func() bool { return !slices.Contains(c.in(n, disk1, false), tc.moves) })
				if took := time.Since(began); took > 30*time.Second {
					t.Errorf("the relief took %v", took)
				}
			})
		})
	}
}

func TestADestinationThatCorruptsACopyIsReportedAndAvoided(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 3}, 1)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.awaitMoved(n, disk1, 0)
		c.write(1, 1)
		n.Drive(disk3).Faults().SetUsage(100<<20, 50<<20)
		n.Drive(disk2).Faults().Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "log/*.log", Flip: true, Times: 1})
		c.setConfig(n, "drained.log.dirs", disk0+","+disk1)
		c.awaitMoved(n, disk3, 0)
		if got := c.problems(n, problem.Reassignments); !strings.Contains(got, disk2+": the destination returns other bytes") ||
			!strings.Contains(got, disk1) {
			t.Errorf("the node reports %q", got)
		}
		c.verify()
	})
}

func TestMovesRelieveAFillingDisk(t *testing.T) {
	for _, balance := range []bool{false, true} {
		t.Run(fmt.Sprint("balance=", balance), func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				c := start(t, testcluster.Options{Capacity: 32 << 20, ClientOptions: append(uncompressed(), kgo.RecordRetries(0)), Properties: map[string]string{
					"log.dirs": disk1 + "," + disk2, "metadata.log.dir": disk0, "cluster.balance.auto": fmt.Sprint(balance),
				}}, 4)
				n := c.Nodes[0]
				c.Must(c.move(n, disk1, 0, 1, 2, 3))
				c.awaitMoved(n, disk1, 0, 1, 2, 3)
				if balance {
					c.unpin()
				}
				for i := range 90 { // 36 MB
					c.write(1, 100_000)
					time.Sleep(time.Second)
					if moved := len(c.in(n, disk2, false)) > 0; i == 30 && moved != balance {
						t.Errorf("with a third of the disk used, a replica has moved: %t", moved)
					}
				}
				c.awaitMoved(n, disk2, c.in(n, disk2, false)...)
				c.verify()
			})
		})
	}
}

func TestObsoleteMovesEndDuringALongOne(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{moveRate: "1000"}, ClientOptions: uncompressed()}, 2)
		n := c.Nodes[0]
		c.Must(c.move(n, disk0, 0, 1))
		c.awaitMoved(n, disk1)
		c.awaitMoved(n, disk2)
		c.write(2, 500_000)
		c.Must(c.move(n, disk1, 0))
		c.Must(c.move(n, disk2, 1))
		c.setConfig(n, "drained.log.dirs", disk2)
		c.awaitMoved(n, disk2)
		if moving := c.in(n, disk1, true); !slices.Equal(moving, []int32{0}) {
			t.Errorf("the partitions %v move to the other directory, want [0]", moving)
		}
		_, err := c.Admin.DeleteTopic(c.Ctx, orders)
		c.Must(err)
		c.awaitMoved(n, disk1)
	})
}

func TestAMoveFinishesDespiteFrequentCompaction(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		properties := map[string]string{moveRate: "500000", "log.cleaner.backoff.ms": "500"}
		c := start(t, testcluster.Options{Properties: properties, ClientOptions: uncompressed()}, 1, "cleanup.policy=compact", "max.compaction.lag.ms=1000")
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.awaitMoved(n, disk1, 0)
		put := func(key, size int) {
			c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: orders, Key: []byte{byte(key)}, Value: make([]byte, size)}).FirstErr())
		}
		for key := range 6 {
			put(key+1, 500_000)
		}
		c.Must(c.move(n, disk2, 0))
		for began := time.Now(); len(c.in(n, disk2, false)) == 0; time.Sleep(time.Second) {
			if time.Since(began) > 40*time.Second {
				t.Fatalf("the move does not finish: %s", c.problems(n, problem.Reassignments))
			}
			put(0, 1)
		}
	})
}

func TestAMoveDoesNotResumeIntoASeparateMetadataDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		c.Must(c.move(n, disk0, 0))
		c.Kill()
		n.Properties = map[string]string{"log.dirs": disk1 + "," + disk2 + "," + disk3, "metadata.log.dir": disk0}
		c.StartNodes(n)
		c.Must(c.AwaitReady(c.Ctx))
		c.Await("the move has ended", func() bool {
			files, err := n.Files().ReadDir(disk0)
			c.Must(err)
			return !slices.ContainsFunc(files, func(f vfs.FileInfo) bool { return storage.IsMove(f.Name) })
		})
		if !slices.Contains(c.in(n, disk3, false), 0) {
			t.Errorf("the directories are %v", c.describe(n))
		}
	})
}

// longMove starts to move partition 0, with 8 MB, from disk3 to disk1 at 500 kB/s. Partitions 1 and 2 are small, and on disk2.
func longMove(t *testing.T) (*cluster, *testcluster.Node) {
	c := start(t, testcluster.Options{Drives: 3, Properties: map[string]string{moveRate: "500000"}, ClientOptions: uncompressed()}, 3, "segment.bytes=1048576")
	n := c.Nodes[0]
	c.Must(c.move(n, disk3, 0))
	c.Must(c.move(n, disk2, 1, 2))
	c.awaitMoved(n, disk3, 0)
	c.awaitMoved(n, disk2, 1, 2)
	c.write(1, 1000)
	for range 16 {
		c.Must(c.writeNext(c.Kafka, 0, 500_000))
	}
	c.Must(c.move(n, disk1, 0))
	c.Await("the move copies", func() bool { return c.describe(n)[disk1].Topics[orders][0].Size > 0 })
	return c, n
}

func TestUrgentMovesInterruptALongOne(t *testing.T) {
	for name, press := range map[string]func(*cluster, *testcluster.Node){
		"drain":  func(c *cluster, n *testcluster.Node) { c.setConfig(n, "drained.log.dirs", disk2) },
		"relief": func(_ *cluster, n *testcluster.Node) { n.Drive(disk2).Faults().SetUsage(1<<30, 100<<20) },
		"queued": func(c *cluster, n *testcluster.Node) {
			c.Must(c.move(n, disk3, 1, 2))
			c.setConfig(n, "drained.log.dirs", disk2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := longMove(t)
				n.Drive(disk3).Faults().SetUsage(1<<30, 1<<29)
				press(c, n)
				c.awaitMoved(n, disk2)
				if moving := c.in(n, disk1, true); !slices.Contains(moving, 0) {
					t.Errorf("the long move has ended first")
				}
				c.Await("the long move has finished", func() bool { return slices.Contains(c.in(n, disk1, false), 0) })
				c.verify()
			})
		})
	}
}

func TestAReturningDiskDoesNotResumeAReplacedMove(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		drive := n.Drive(disk1)
		drive.Unmount()
		c.awaitOffline(n, disk1, true)
		c.Must(c.move(n, disk3, 0))
		drive.Mount(disk1)
		c.awaitOffline(n, disk1, false)
		c.awaitMoved(n, disk1)
	})
}

func TestARestartDoesNotReviveAReplacedMove(t *testing.T) {
	for _, missingAtStart := range []bool{false, true} {
		t.Run(fmt.Sprint("missing at start=", missingAtStart), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := longMove(t)
				drive := n.Drive(disk1)
				if missingAtStart {
					c.Kill()
					drive.Unmount()
					c.StartAll()
				} else {
					drive.Unmount()
				}
				c.awaitOffline(n, disk1, true)
				c.Await("the move is canceled", func() bool { return c.move(n, disk3, 0) == nil })
				c.Kill()
				drive.Mount(disk1)
				c.StartAll()
				c.awaitMoved(n, disk1)
				c.Await("the cancellation is reported", func() bool {
					return strings.Contains(c.problems(n, problem.Reassignments), "canceled the move of orders-0 to "+disk1)
				})
			})
		})
	}
}

func TestAReturningDiskResumesItsMove(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		c.Kill()
		c.StartAll()
		c.Await("the move has resumed", func() bool { return len(c.in(n, disk1, true)) > 0 })
		drive := n.Drive(disk1)
		drive.Unmount()
		c.awaitOffline(n, disk1, true)
		drive.Mount(disk1)
		c.awaitMoved(n, disk1, 0)
	})
}

func TestAMoveToATooSmallDiskIsCanceledEarly(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		n.Drive(disk1).Faults().SetUsage(7<<20, 7<<20)
		c.Await("the move is canceled", func() bool { return strings.Contains(c.problems(n, problem.Reassignments), "too small") })
		c.awaitMoved(n, disk1)
	})
}

func TestACanceledMoveIsReportedUntilItsLogMoves(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := longMove(t)
		n.Drive(disk1).Faults().SetUsage(100<<20, 11<<19)
		c.Await("the move is canceled", func() bool { return c.problems(n, problem.Reassignments) != "" })
		c.Must(c.move(n, disk3, 1))
		c.awaitMoved(n, disk3, 0, 1)
		if text := c.problems(n, problem.Reassignments); !strings.Contains(text, "orders-0") {
			t.Errorf("after the move of another log, the problems are %q", text)
		}
		c.Must(c.move(n, disk2, 0))
		c.awaitMoved(n, disk2, 0, 2)
		if text := c.problems(n, problem.Reassignments); text != "" {
			t.Errorf("after the log has moved, the problems are %q", text)
		}
	})
}

func TestANearlyFullDiskDoesNotOverrideADrain(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1)
		n := c.Nodes[0]
		c.setConfig(n, "drained.log.dirs", disk0+","+disk2)
		c.awaitMoved(n, disk1, 0)
		n.Drive(disk1).Faults().SetUsage(100<<20, 4<<20)
		c.Await("the disk lacks space", n.Node().Replicas().Directories().Log(orders, 0).Directory().LacksSpace)
		c.CreateTopic("later", 1, 1)
		c.Await("the log is created", func() bool { return n.Node().Replicas().Directories().Log("later", 0) != nil })
		if path := n.Node().Replicas().Directories().Log("later", 0).Directory().Path(); path != disk1 {
			t.Errorf("the drained directory %s has a new replica", path)
		}
	})
}
