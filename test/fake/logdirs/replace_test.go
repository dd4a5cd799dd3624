package logdirs

import (
	"fmt"
	"io/fs"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestReplaceTheOnlyDiskBesideTheMetadata(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3, Properties: map[string]string{"metadata.log.dir": disk0, "log.dirs": disk1}}, 2)
		n := c.Nodes[0]
		c.write(2, 1)
		c.Must(n.Stop())
		n.NewDrive().Mount(disk1)
		n.Start()
		c.awaitExit(n, "all data directories have failed")
		n.Properties = map[string]string{"replace.disk": "true"}
		c.StartNodes(n)
		c.Await("the disk is replaced", func() bool { _, err := c.replaceDisk(n, disk1); return err == nil })
		c.awaitHealthy()
		c.verify()
	})
}

func TestADirectoryWithACorruptIdentityReturns(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Stop())
		files, foreign := n.Drive(disk1).Files(), n.NewDrive()
		want, err := datadir.LoadMeta(files, "/")
		c.Must(err)
		foreign.Mount(disk2)
		for _, fsys := range []vfs.FS{files, foreign.Files()} {
			c.Must(vfs.ReplaceFileDurable(fsys, datadir.MetaPath("/"), []byte("garbage")))
		}
		c.StartAll()
		c.Reconnect()
		c.awaitOffline(n, disk1, false)
		c.awaitOffline(n, disk2, true)
		c.verify()
		if got, err := datadir.LoadMeta(n.Drive(disk1).Files(), "/"); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("the identity is %+v (%v), want %+v", got, err, want)
		}
	})
}

func TestADirectoryWithoutItsIdentityReturnsAtARestart(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Drive(disk1).Files().Remove(datadir.MetaPath("/")))
		c.Await("a restart is advised", func() bool { return strings.Contains(c.problems(n, problem.Logs), "restart the node") })
		c.Must(n.Stop())
		c.StartAll()
		c.Reconnect()
		c.awaitOffline(n, disk1, false)
		c.verify()
	})
}

func TestAnEditedCloneDoesNotTakeTheIdentityOfItsOriginal(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(n.Stop())
		clone := n.Drive(disk1).Snapshot()
		clone.Mount(disk2)
		c.Must(vfs.ReplaceFileDurable(clone.Files(), datadir.MetaPath("/"), []byte("edited")))
		n.Drive(disk1).Faults().Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "meta.properties", Delay: time.Second}) // the clone opens first
		c.StartAll()
		c.Reconnect()
		if dirs := c.describe(n); dirs[disk1].Err != nil || dirs[disk2].Err == nil {
			t.Errorf("the original has the error %v, and the clone %v", dirs[disk1].Err, dirs[disk2].Err)
		}
		c.verify()
	})
}

func TestAnUnfinishedCopyOfADirectoryStaysOffline(t *testing.T) {
	for name, finish := range map[string]bool{"finished": true, "accepted": false} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := onDisk1(t)
				c.Must(n.Stop())
				whole := n.Drive(disk1)
				part, points := whole.Snapshot(), storage.RecoveryPointPath("/")
				c.Must(part.Files().Remove(points))
				part.Mount(disk1)
				c.StartAll()
				c.Reconnect()
				if text := c.problems(n, problem.Logs); !strings.Contains(text, "unfinished copy") {
					t.Fatalf("the problems lack the cause: %s", text)
				}
				if finish {
					whole.Mount(disk1)
				} else {
					c.Must(vfs.ReplaceFileDurable(part.Files(), points, nil))
				}
				c.awaitOffline(n, disk1, false)
				c.awaitHealthy()
				c.verify()
			})
		})
	}
}

func TestACopyOfACrashedDirectoryNeedsItsFlushedOffsets(t *testing.T) {
	for name, crash := range map[string]bool{"crash": true, "shutdown": false} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c, n := onDisk1(t)
				c.Must(n.Stop()) // it records the log's end
				if crash {
					c.StartAll()
					n.Kill()
				}
				part := n.Drive(disk1).Snapshot()
				c.Must(part.Files().Remove(storage.FlushedOffsetsPath("/")))
				part.Mount(disk1)
				c.StartAll()
				c.Reconnect()
				if text := c.problems(n, problem.Logs); strings.Contains(text, "unfinished copy") != crash {
					t.Errorf("the problems are %q", text)
				}
			})
		})
	}
}

func TestTheLossOfTheMetadataDirectoryAbandonsOnlyItsPartitions(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := &cluster{written: make([]int, 6), Fixture: testcluster.StartFixture(t, testcluster.Options{Nodes: 3, Drives: 1})}
		c.CreateTopic(orders, 6, 1)
		c.write(1, 1)
		c.awaitHealthy()
		n := c.Nodes[2]
		own := slices.Concat(c.in(n, disk0, false), c.in(n, disk1, false))
		c.Must(c.move(n, disk0, own[0]))
		c.Must(c.move(n, disk1, own[1]))
		c.awaitMoved(n, disk1, own[1])
		c.Must(n.Stop())
		c.Await("the other disks are mentioned", func() bool {
			return strings.Contains(c.problems(c.Nodes[0], problem.Logs), "node 3 has several data directories")
		})
		n.LoseDisk()
		n.Start()
		c.awaitExit(n, fmt.Sprintf("copy of orders:%d; restore the disk, or abandon only these partitions", own[0]))
		n.Drive(disk1).Unmount()
		n.Start()
		c.awaitExit(n, fmt.Sprintf("other than the metadata directory had orders:%d", own[1]))
	})
}

func TestPartitionsThatWaitForSeveralDirectoriesAreReported(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 2)
		n := c.Nodes[0]
		c.Must(c.move(n, disk1, 0))
		c.Must(c.move(n, disk2, 1))
		c.awaitMoved(n, disk1, 0)
		c.awaitMoved(n, disk2, 1)
		warns := func() bool { return strings.Contains(c.problems(n, problem.Logs), "mount those that still work") }
		drive := n.Drive(disk1)
		drive.Unmount()
		n.Drive(disk2).Unmount()
		c.Await("the node warns", warns)
		drive.Mount(disk1)
		c.Await("the warning ends", func() bool { return !warns() })
	})
}

func TestTheCordonOfARemovedDirectoryDoesNotCordonItsNode(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Drives: 1}, 1)
		n := c.Nodes[0]
		c.Must(c.move(n, disk0, 0))
		c.awaitMoved(n, disk1)
		c.setConfig(n, "cordoned.log.dirs", disk1)
		n.Properties = map[string]string{"log.dirs": disk0}
		for range 2 { // the first start forgets the directory
			c.Must(n.Stop())
			c.StartAll()
			c.Reconnect()
			c.Await("the directory is forgotten", func() bool { return len(c.describe(n)) == 1 })
		}
		if c.Image().CordonedByConfig(n.ID) {
			t.Error("the node is cordoned")
		}
	})
}

// The other complete replica may never return, so the operator must keep the old disk.
func TestReplaceNamesAPartitionWhoseOtherCopyIsOffline(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 2}, 1, "min.insync.replicas=2")
		for _, n := range c.Nodes {
			c.Must(c.move(n, disk1, 0))
			c.awaitMoved(n, disk1, 0)
		}
		c.awaitHealthy()
		c.write(2, 1)
		for _, n := range c.Nodes {
			n.NewDrive().Mount(disk1)
			c.AwaitImage("the controller knows", func(img *metadata.Image) bool { return len(img.Broker(n.ID).Directories) == 2 })
		}
		time.Sleep(time.Second)
		for _, n := range c.Nodes {
			if result, err := c.replaceDisk(n, disk1); err != nil || !slices.Equal(result.GetLastCopies(), []string{"orders:0"}) {
				t.Errorf("replace-disk on %s returned %v, %v", n.Name, result, err)
			}
		}
	})
}

func TestTheFormerMountPointOfTheMetadataDirectoryIsNotFormatted(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		properties := map[string]string{"log.dirs": disk1 + "," + disk2, "data.dir": disk1}
		c := start(t, testcluster.Options{Properties: properties}, 2)
		n := c.Nodes[0]
		c.Must(n.Stop())
		n.Drive(disk1).Mount(disk2)
		c.StartAll()
		c.Reconnect()
		if _, err := c.replaceDisk(n, disk1); err == nil || !strings.Contains(err.Error(), "nothing is mounted at "+disk1) {
			t.Errorf("replace-disk returned %v", err)
		}
	})
}

func TestEmptiedPartitionsUseTheNewDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 9)
		n := c.Nodes[0]
		lost := c.in(n, disk1, false)
		n.NewDrive().Mount(disk1)
		c.AwaitImage("the controller knows", func(img *metadata.Image) bool { return len(img.Broker(n.ID).Directories) == 2 })
		c.abandonDisk(n, disk1)
		c.write(1, 1)
		if got := c.in(n, disk1, false); !slices.Equal(got, lost) {
			t.Errorf("the new disk has the partitions %v, want %v", got, lost)
		}
	})
}

func TestReplaceRejectsADiskOfAnotherUser(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		drive := n.NewDrive()
		drive.Faults().Inject(vfstest.Rule{Ops: vfstest.OpCreate, Err: fs.ErrPermission})
		drive.Mount(disk1)
		c.awaitOffline(n, disk1, true)
		dryRun := &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: disk1, ValidateOnly: true}}}
		c.Await("the dry run names the remedy", func() bool {
			_, err := c.call(n, dryRun)
			return err != nil && strings.Contains(err.Error(), "writable for the node's user")
		})
		drive.Heal()
		_, err := c.call(n, dryRun)
		c.Must(err)
		if files, err := drive.Files().ReadDir("/"); err != nil || len(files) > 0 {
			t.Errorf("the dry run has left %v (%v)", files, err)
		}
	})
}

func TestAcceptALossWithoutASpareDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		n.Drive(disk1).Unmount()
		time.Sleep(5 * time.Second)
		accept := &adminv1.Request{Operation: &adminv1.Request_ReplaceDisk{ReplaceDisk: &adminv1.ReplaceDiskRequest{Path: disk1, AcceptLoss: true}}}
		_, err := c.call(n, accept)
		if err == nil || !strings.Contains(err.Error(), "restart the node without that path") {
			t.Fatalf("replace-disk returned %v", err)
		}
		c.Must(n.Stop())
		n.Properties = map[string]string{"log.dirs": disk0 + "," + disk2}
		c.StartAll()
		c.Reconnect()
		_, err = c.call(n, accept)
		c.Must(err)
		c.awaitHealthy()
	})
}

func TestADiskThatHidesADirectoryIsNamed(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{"log.dirs": disk0 + "," + disk1 + "," + disk3}}, 3)
		n := c.Nodes[0]
		for _, path := range []string{disk1, disk3} {
			n.NewDrive().Mount(path)
			time.Sleep(time.Minute)
			if text := c.problems(n, problem.Logs); strings.Contains(text, "unmount that disk") != (path == disk3) {
				t.Errorf("after a mount at %s, the problems are: %s", path, text)
			}
		}
	})
}
