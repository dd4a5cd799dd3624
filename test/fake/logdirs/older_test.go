package logdirs

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// The disk of the only ISR member returns as a snapshot that lacks acknowledged records.
func TestAnOlderCopyOfADiskDoesNotLead(t *testing.T) {
	offline := func(c *cluster, n *testcluster.Node) {
		n.Drive(disk1).Unmount()
		c.AwaitImage("the controller knows", func(img *metadata.Image) bool { return len(img.Broker(n.ID).Directories) == 2 })
	}
	for name, swap := range map[string]func(*cluster, *testcluster.Node, *testcluster.Drive){
		"while the node runs": func(c *cluster, n *testcluster.Node, old *testcluster.Drive) {
			offline(c, n)
			old.Mount(disk1)
		},
		"after a clean shutdown": func(c *cluster, n *testcluster.Node, old *testcluster.Drive) {
			c.Must(n.Stop())
			old.Mount(disk1)
			c.StartNodes(n)
		},
		"after a failure and a restart": func(c *cluster, n *testcluster.Node, old *testcluster.Drive) {
			offline(c, n)
			c.Must(n.Stop())
			old.Mount(disk1)
			c.StartNodes(n)
		},
		"after a crash": func(c *cluster, n *testcluster.Node, old *testcluster.Drive) {
			time.Sleep(11 * time.Second) // the extent is saved
			n.Kill()
			old.Mount(disk1)
			c.StartNodes(n)
		},
		"after another older copy": func(c *cluster, n *testcluster.Node, old *testcluster.Drive) {
			c.Must(n.Stop())
			old.Snapshot().Mount(disk1)
			c.StartNodes(n)
			c.Must(n.Stop())
			old.Mount(disk1)
			c.StartNodes(n)
		},
		"after a copy without the log": func(c *cluster, n *testcluster.Node, old *testcluster.Drive) {
			c.Must(n.Stop())
			without := old.Snapshot()
			c.Must(without.Files().RemoveAll("/orders-0"))
			without.Mount(disk1)
			c.StartNodes(n)
			c.Must(n.Stop())
			old.Mount(disk1)
			c.StartNodes(n)
		},
		"after a crash and a start without it": func(c *cluster, n *testcluster.Node, old *testcluster.Drive) {
			c.Must(n.Stop())
			c.StartNodes(n)
			n.Kill()
			n.Drive(disk1).Unmount()
			c.StartNodes(n)
			old.Mount(disk1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := onDisk1(t)
				current := n.Drive(disk1)
				old := current.Snapshot()
				c.write(2, 1)
				swap(c, n, old)
				c.awaitOffline(n, disk1, false)
				time.Sleep(5 * time.Second)
				if p, err := n.Node().Replicas().ByName([]byte(orders), 0); err != nil || !p.Offline() {
					t.Fatalf("the older log is in service (%v)", err)
				}
				if text := c.problems(n, problem.OfflineLog(orders, 0).Kind); !strings.Contains(text, "older copy") {
					t.Errorf("the problems lack the cause: %s", text)
				}
				offline(c, n)
				current.Mount(disk1)
				c.awaitHealthy()
				c.write(1, 1)
				c.verify()
			})
		})
	}
}

// onDisk1 starts a node whose partition has two records on disk1.
func onDisk1(t *testing.T, settings ...string) (*cluster, *testcluster.Node) {
	c := start(t, testcluster.Options{}, 1, settings...)
	n := c.Nodes[0]
	c.Must(c.move(n, disk1, 0))
	c.awaitMoved(n, disk1, 0)
	c.write(2, 1)
	return c, n
}

// acceptLoss does what repair-log does to the partition's log on a drive of a stopped node.
func (c *cluster) acceptLoss(d *testcluster.Drive) *storage.CorruptLog {
	c.T.Helper()
	c.Must(storage.ReplayWAL(d.Files(), "/"))
	found, err := storage.FindCorruptLogs(d.Files(), "/", "orders-0")
	if err != nil || len(found) != 1 {
		c.T.Fatalf("found %d corrupt logs (%v)", len(found), err)
	}
	c.Must(found[0].Repair(d.Files(), "/"))
	return found[0]
}

// awaitEnd waits until the partition serves, and demands its end offset.
func (c *cluster) awaitEnd(n *testcluster.Node, want int64) {
	c.T.Helper()
	c.Await("the log is opened", func() bool {
		p, err := n.Node().Replicas().ByName([]byte(orders), 0)
		if err == nil && p.Offline() {
			c.T.Fatalf("the log is offline: %s", c.problems(n, problem.Logs))
		}
		return err == nil && p.MovableLog() != nil
	})
	if got := n.Node().Replicas().Directories().Log(orders, 0).End(); got != want {
		c.T.Errorf("the log ends at %d, want %d", got, want)
	}
}

func TestAcceptTheLossOfAnOlderCopy(t *testing.T) {
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprint("crash=", crash), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := onDisk1(t)
				old := n.Drive(disk1).Snapshot()
				c.write(3, 1)
				time.Sleep(11 * time.Second)
				if crash {
					n.Kill()
				} else {
					c.Must(n.Stop())
				}
				old.Mount(disk1)
				c.StartNodes(n)
				c.Must(n.Stop())
				if x := c.acceptLoss(old); len(x.Ranges) != 1 || x.Ranges[0].From != 2 || x.Lost != 5 || x.OpenEnd != crash {
					t.Errorf("the lost offsets are %v up to %d, and later ones: %t", x.Ranges, x.Lost, x.OpenEnd)
				}
				c.StartNodes(n)
				c.awaitEnd(n, 2)
			})
		})
	}
}

// Both copies reach the recorded end, by other records or by the accepted loss, but lack the record written last.
func TestACopyFromBeforeTheWritesAfterAnAcceptedLoss(t *testing.T) {
	for name, end := range map[string]int64{"longer": 5, "repaired": 2} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := onDisk1(t)
				longer, old := n.Drive(disk1), n.Drive(disk1).Snapshot()
				c.write(3, 1)
				c.Must(n.Stop())
				old.Mount(disk1)
				c.StartNodes(n)
				c.Must(n.Stop())
				c.acceptLoss(old)
				returning := map[string]*testcluster.Drive{"longer": longer, "repaired": old.Snapshot()}[name]
				c.StartNodes(n)
				c.awaitEnd(n, 2)
				c.Reconnect()
				c.write(1, 1)
				c.Must(n.Stop())
				returning.Mount(disk1)
				c.StartNodes(n)
				c.Must(n.Stop())
				if x := c.acceptLoss(returning); !strings.Contains(x.Reason.Error(), "older copy") {
					t.Errorf("the log is offline because %v", x.Reason)
				}
				c.StartNodes(n)
				c.awaitEnd(n, end)
			})
		})
	}
}

func TestAnOlderCopyOfTheMetadataDirectoryIsRejected(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Stop())
		older := n.Backup()
		c.StartAll()
		c.Reconnect()
		c.Must(c.move(n, disk2, 0))
		c.awaitMoved(n, disk2, 0)
		c.write(1, 1)
		c.Must(n.Stop())
		current := n.Backup()
		older()
		n.Start()
		c.awaitExit(n, "the metadata directory is an older copy")
		current()
		c.StartAll()
		c.verify()

		c.Must(n.Stop())
		accepted := n.Backup()
		c.StartAll()
		dirs := n.Node().Replicas().Directories().All()
		c.Must(n.Stop())
		accepted()
		for _, d := range dirs[1:] {
			c.Must(n.Files().Remove(datadir.ExtentPath(disk0, d.ID())))
		}
		c.StartAll()
		c.verify()
	})
}

func TestTheCurrentDiskIsNoOlderCopy(t *testing.T) {
	t.Run("a corrupt registration", func(t *testing.T) {
		testcluster.Run(t, func(t *testing.T) {
			c, n := onDisk1(t)
			n.Kill()
			c.Must(vfs.ReplaceFileDurable(n.Drive(disk1).Files(), "/registration", []byte("garbage")))
			c.StartNodes(n)
			c.awaitEnd(n, 2)
		})
	})
	t.Run("a repair after a failure", func(t *testing.T) {
		testcluster.Run(t, func(t *testing.T) {
			c, n := onDisk1(t)
			drive := n.Drive(disk1)
			drive.Unmount()
			c.AwaitImage("the controller knows", func(img *metadata.Image) bool { return len(img.Broker(n.ID).Directories) == 2 })
			c.Must(n.Stop())
			const segment = "/orders-0/00000000000000000000.log"
			c.Must(storage.ReplayWAL(drive.Files(), "/"))
			content, err := vfs.ReadFile(drive.Files(), segment)
			c.Must(err)
			c.Must(vfs.ReplaceFileDurable(drive.Files(), segment, content[:len(content)-1]))
			c.acceptLoss(drive)
			drive.Mount(disk1)
			c.StartNodes(n)
			c.awaitEnd(n, 1)
		})
	})
}

// copyLog copies the files of orders-0 from one drive to another.
func (c *cluster) copyLog(to, from vfs.FS) {
	c.T.Helper()
	const dir = "/orders-0"
	files, err := from.ReadDir(dir)
	c.Must(errors.Join(err, vfs.MkdirAllDurable(to, dir)))
	for _, f := range files {
		content, err := vfs.ReadFile(from, dir+"/"+f.Name)
		c.Must(errors.Join(err, vfs.ReplaceFileDurable(to, dir+"/"+f.Name, content)))
	}
}

// The start offset of a log and its newest records can be in files of its data directory.
func TestALogIsMovedByHand(t *testing.T) {
	for _, complete := range []bool{true, false} {
		t.Run(fmt.Sprint("complete=", complete), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := onDisk1(t)
				_, err := c.Admin.DeleteRecords(c.Ctx, kadm.Offsets{orders: {0: {Topic: orders, At: 1}}})
				c.Must(err)
				c.copyLog(n.Drive(disk2).Files(), n.Drive(disk1).Files())
				if !complete {
					c.write(2, 1)
				}
				n.Kill()
				c.Must(n.Drive(disk1).Files().RemoveAll("/orders-0"))
				c.StartAll()
				time.Sleep(5 * time.Second)
				p, err := n.Node().Replicas().ByName([]byte(orders), 0)
				c.Must(err)
				if p.Offline() == complete {
					t.Fatalf("the partition is offline: %t", p.Offline())
				}
				if complete && p.LocalLog().Start() != 1 {
					t.Errorf("the log starts at %d, so deleted records have returned", p.LocalLog().Start())
				}
			})
		})
	}
}

func TestALogIsMovedByHandFromADiskThatIsRemoved(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Stop())
		c.copyLog(n.Drive(disk2).Files(), n.Drive(disk1).Files())
		n.NewDrive().Mount(disk1)
		c.StartAll()
		resp, err := c.call(n, &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{
			ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: disk1, AcceptLoss: true},
		}})
		if got := resp.GetReplaceDisk(); err != nil || len(got.GetEmptied()) > 0 || !slices.Equal(got.GetFound(), []string{"orders:0"}) {
			t.Fatalf("replace-disk returned %v, %v", got, err)
		}
		c.awaitHealthy()
		c.verify()
	})
}

func TestAnOlderCopyOfADiskDoesNotReviveDeletedRecords(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		old := n.Drive(disk1).Snapshot()
		_, err := c.Admin.DeleteRecords(c.Ctx, kadm.Offsets{orders: {0: {Topic: orders, At: 1}}})
		c.Must(err)
		c.Must(n.Stop())
		old.Mount(disk1)
		c.StartNodes(n)
		c.awaitEnd(n, 2)
		if start := n.Node().Replicas().Directories().Log(orders, 0).Start(); start != 1 {
			t.Errorf("the log starts at %d, want 1", start)
		}
	})
}

func TestCorruptRecoveryPointsDoNotReviveDeletedRecords(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		_, err := c.Admin.DeleteRecords(c.Ctx, kadm.Offsets{orders: {0: {Topic: orders, At: 1}}})
		c.Must(errors.Join(err, n.Stop()))
		c.Must(vfs.ReplaceFileDurable(n.Drive(disk1).Files(), "/recovery-point", []byte("corrupt")))
		c.StartNodes(n)
		c.awaitEnd(n, 2)
		if start := n.Node().Replicas().Directories().Log(orders, 0).Start(); start != 1 {
			t.Errorf("the log starts at %d, want 1", start)
		}
	})
}

func TestACopyOfTheMetadataDirectoryThatMissesOneSaveIsRejected(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		n.Kill()
		older := n.Backup()
		c.StartAll() // opening a directory saves its extent
		n.Kill()
		older()
		n.Start()
		c.awaitExit(n, "the metadata directory is an older copy")
	})
}

func TestACopyOfTheMetadataDirectoryFromBeforeADiskWasAddedIsRejected(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Stop())
		older, added := n.Backup(), testcluster.DrivePath(3)
		n.NewDrive().Mount(added)
		n.Properties = map[string]string{"log.dirs": strings.Join([]string{disk0, disk1, disk2, added}, ",")}
		c.StartAll()
		c.Reconnect()
		c.awaitOffline(n, added, false)
		meta, err := datadir.LoadMeta(n.Drive(added).Files(), "/")
		c.Must(errors.Join(err, n.Stop()))
		older()
		n.Properties["log.dirs"] = disk0 + "," + added
		for range 2 { // the first attempt must not make it a member
			n.Start()
			c.awaitExit(n, "delete "+datadir.ExtentPath(added, meta.DirectoryID))
		}
		c.Must(n.Drive(added).Files().Remove(datadir.ExtentPath("/", meta.DirectoryID)))
		c.StartAll()
		c.Reconnect()
		c.awaitOffline(n, added, false)
	})
}

func TestACorruptLogOnAnOlderCopyReportsAllLostRecords(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Stop())
		old := n.Drive(disk1).Snapshot()
		c.StartAll()
		c.Reconnect()
		c.write(3, 1)
		c.Must(n.Stop())
		const segment = "/orders-0/00000000000000000000.log"
		content, err := vfs.ReadFile(old.Files(), segment)
		c.Must(err)
		c.Must(vfs.ReplaceFileDurable(old.Files(), segment, content[:len(content)-1]))
		old.Mount(disk1)
		c.StartNodes(n)
		c.Must(n.Stop())
		if x := c.acceptLoss(old); x.End != 1 || x.Lost != 5 || !strings.Contains(x.Reason.Error(), "older copy") {
			t.Errorf("offsets %d up to %d are lost because %v", x.End, x.Lost, x.Reason)
		}
		c.StartNodes(n)
		c.awaitEnd(n, 1)
	})
}

func TestARestoredLogThatHasMovedSinceTheBackupIsNamed(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := &cluster{written: make([]int, 1), Fixture: testcluster.StartFixture(t, testcluster.Options{Nodes: 3, Drives: 2})}
		c.CreateTopic(orders, 1, 1)
		c.awaitHealthy()
		n := c.Nodes[c.partitions()[0].Leader-1]
		c.Must(c.move(n, disk1, 0))
		c.awaitMoved(n, disk1, 0)
		c.write(2, 1)
		c.Must(n.Stop())
		revert, first, second := n.Backup(), n.Drive(disk1).Snapshot(), n.Drive(disk2).Snapshot()
		c.StartAll()
		c.Await("the move is accepted", func() bool { return c.move(n, disk2, 0) == nil })
		c.awaitMoved(n, disk2, 0)
		c.Must(n.Stop())
		revert()
		first.Mount(disk1)
		second.Mount(disk2)
		c.StartAll()
		c.Await("the advice names the copy", func() bool {
			return strings.Contains(c.RecentLogs(), disk1+" has a copy") && strings.Contains(c.RecentLogs(), "move orders-0 from there to "+disk2)
		})
		c.Must(n.Stop())
		c.copyLog(second.Files(), first.Files())
		c.Must(first.Files().RemoveAll("/orders-0"))
		c.StartAll()
		c.awaitEnd(n, 2)
	})
}

// The accepted loss stands for any truncation, such as the undo of a failover.
func TestAnOlderCopyDoesNotReviveDiscardedRecords(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		longer, shorter := n.Drive(disk1), n.Drive(disk1).Snapshot()
		c.write(3, 1)
		c.Must(n.Stop())
		shorter.Mount(disk1)
		c.StartNodes(n)
		c.Must(n.Stop())
		c.acceptLoss(shorter)
		c.StartNodes(n)
		c.awaitEnd(n, 2)
		c.Must(n.Stop())
		longer.Mount(disk1)
		c.StartNodes(n)
		c.Must(n.Stop())
		if x := c.acceptLoss(longer); !strings.Contains(x.Reason.Error(), "older copy with offsets 2 to 4") {
			t.Errorf("the log is offline because %v", x.Reason)
		}
		c.StartNodes(n)
		c.awaitEnd(n, 5)
	})
}

func TestAFailedDiskWithUnflushedRecordsReturnsAfterAnOlderCopy(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		current, old := n.Drive(disk1), n.Drive(disk1).Snapshot()
		c.write(3, 1)
		time.Sleep(11 * time.Second) // the extent is saved
		current.Faults().Inject(vfstest.Rule{Ops: vfstest.OpSync, Stall: true})
		k := c.NewClient()
		k.Produce(c.Ctx, &kgo.Record{Topic: orders, Value: []byte("5")}, nil)
		c.awaitOffline(n, disk1, true)
		k.Close()
		current.Heal()
		c.Must(n.Stop())
		old.Mount(disk1)
		c.StartNodes(n)
		c.Must(n.Stop())
		current.Mount(disk1)
		c.StartNodes(n)
		c.awaitEnd(n, 6)
	})
}

// A copy of all directories is consistent in itself, so only the controller can recognize it.
func TestANodeWarnsThatAllItsDirectoriesAreOlderCopies(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3, Drives: 1}, 1)
		n := c.Nodes[2]
		warned := func() bool { return strings.Contains(c.RecentLogs(), "older copy of its data") }
		c.Must(n.Stop())
		n.LoseDisk()
		c.StartAll()
		c.awaitHealthy()
		c.CreateTopic("single", 3, 1)
		c.Await("its logs exist", func() bool {
			return !slices.ContainsFunc(c.Image().TopicByName("single").Partitions, func(p *metadata.Partition) bool { return p.Directories[0] == metadata.ID{} })
		})
		c.Must(n.Stop())
		revert, old := n.Backup(), n.Drive(disk1).Snapshot()
		c.StartAll()
		n.Kill()
		c.StartAll()
		if warned() {
			t.Error("a disk replacement or a crash caused the warning")
		}
		c.Must(n.Stop())
		revert()
		old.Mount(disk1)
		c.StartAll()
		c.Await("the node warns", warned)
		if got := c.problems(n, problem.Records); strings.Count(got, "older copy of its data") != 1 {
			t.Errorf("the problems are %q, want one for its unreplicated partition", got)
		}
	})
}
