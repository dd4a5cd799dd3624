package logdirs

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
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
				c := start(t, testcluster.Options{}, 1)
				n := c.Nodes[0]
				c.Must(c.move(n, disk1, 0))
				c.awaitMoved(n, disk1, 0)
				c.write(2, 1)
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
				c := start(t, testcluster.Options{}, 1)
				n := c.Nodes[0]
				c.Must(c.move(n, disk1, 0))
				c.awaitMoved(n, disk1, 0)
				c.write(2, 1)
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
