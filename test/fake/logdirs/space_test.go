package logdirs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/test/harness/operator"
)

func TestADirectoryWithoutInodesHasNoUsableBytes(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Capacity: 64 << 20}, 1)
		n := c.Nodes[0]
		files := n.Drive(disk1).Files()
		files.SetCapacity(64<<20, 64)
		for i := range 64 {
			if f, err := files.Create(fmt.Sprint("/other", i)); err == nil {
				c.Must(f.Close())
			}
		}
		c.Await("the disk is full", func() bool { return c.problems(n, problem.DiskSpace) != "" })
		time.Sleep(time.Second)
		if dirs := c.describe(n); dirs[disk1].UsableBytes != 0 || dirs[disk2].UsableBytes == 0 {
			t.Errorf("the full disk has %d usable bytes, and the other %d", dirs[disk1].UsableBytes, dirs[disk2].UsableBytes)
		}
	})
}

func TestTheBalancerDoesNotCountCordonedDisks(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		const capacity = 64 << 20
		c := start(t, testcluster.Options{Capacity: capacity}, 1)
		for cordoned, disks := range map[string]int64{disk1: 2, disk0 + "," + disk2: 1, "*": 3} {
			c.setConfig(c.Nodes[0], "cordoned.log.dirs", cordoned)
			time.Sleep(time.Minute)
			status, err := health.Balance(c.Ctx, c.Kafka)
			c.Must(err)
			if got := status.GetNodes()[0].GetVolume().GetCapacity(); got != disks*capacity {
				t.Errorf("with %s cordoned, the capacity is %d, want that of %d disks", cordoned, got, disks)
			}
		}
	})
}

func TestAFullMetadataDiskIsNotBlamedOnTopics(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{"log.dirs": disk1, "metadata.log.dir": disk2, "data.dir": disk1}}, 1)
		n := c.Nodes[0]
		files := n.Drive(disk2).Files()
		files.SetCapacity(1<<40, 0)
		total, free, err := files.Usage("/")
		c.Must(err)
		files.SetCapacity((total-free)/100*103, 0)
		c.Await("the problem names the metadata directory", func() bool {
			return strings.Contains(c.problems(n, problem.DiskSpace), "the metadata directory "+disk2+" is full or nearly full")
		})
		c.write(1, 1)
		if logs := c.RecentLogs(); !strings.Contains(logs, "it has no partitions") || strings.Contains(logs, "delete topics") {
			t.Errorf("want the advice for a disk without partitions:\n%s", logs)
		}
	})
}

func TestAFullDiskWhoseReplicasHaveLeftIsNotBlamedOnTopics(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c, n := onDisk1(t)
		c.Must(c.move(n, disk2, 0))
		c.awaitMoved(n, disk2, 0)
		files := n.Drive(disk1).Files()
		files.SetCapacity(1<<40, 0)
		total, free, err := files.Usage("/")
		c.Must(err)
		files.SetCapacity((total-free)/100*103, 0)
		c.Await("the problem is reported", func() bool { return strings.Contains(c.problems(n, problem.DiskSpace), disk1) })
		if text := c.problems(n, problem.DiskSpace); !strings.Contains(text, "it has no partitions") || strings.Contains(text, "delete topics") {
			t.Errorf("want the advice for a disk without partitions: %s", text)
		}
	})
}

func TestADrainOfANodeNeedsRoomOnOneDisk(t *testing.T) {
	for _, copying := range []bool{false, true} {
		t.Run(fmt.Sprint("copying=", copying), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				o := testcluster.Options{Nodes: 2, Drives: 3, Capacity: 64 << 20, Properties: map[string]string{"replica.copy.rate": "1048576"}}
				c := &cluster{Fixture: testcluster.StartFixture(t, o), written: make([]int, 1)}
				c.Reconnect(kgo.ProducerBatchCompression(kgo.NoCompression()))
				c.CreateTopic(orders, 1, 1)
				c.write(24, 500<<10)
				from := c.Node(c.partitions()[0].Leader)
				to := c.Node(3 - from.ID)
				c.setConfig(to, "cordoned.log.dirs", disk0)
				leave := func(room uint64, paths ...string) {
					for _, path := range paths {
						total, free, err := to.Drive(path).Files().Usage("/")
						c.Must(err)
						to.Drive(path).Files().SetCapacity(total-free+room, 0)
					}
				}
				if !copying {
					leave(8<<20, disk1, disk2, disk3)
				}
				time.Sleep(time.Minute)
				err := operator.SetState(c.Ctx, c.Kafka, metadata.NodeDraining, from.ID)
				if !copying {
					if err == nil || !strings.Contains(err.Error(), "disk space") {
						t.Errorf("the drain returned %v", err)
					}
					return
				}
				c.Must(err)
				c.Await("the copy starts", func() bool { return len(c.partitions()[0].Adding) > 0 })
				leave(8<<20, disk1, disk2, disk3)
				c.Await("the copy is canceled", func() bool { return len(c.partitions()[0].Adding) == 0 })
				leave(32<<20, disk2)
				c.Await("the drain finishes", func() bool { return c.partitions()[0].Leader == to.ID })
			})
		})
	}
}

// Node 1 has partition 0 with 12 MiB on disk2, and partition 1 with 8 MiB on disk1. All disks have 64 MiB.
func TestARebalanceConsidersEachDisk(t *testing.T) {
	for _, tc := range []struct {
		name     string
		used     [2][3]uint64 // percent, by node, of disk1 to disk3
		cordoned []string
		uneven   bool    // node 2 has no partition
		noInodes bool    // on disk3 of node 1
		slowMove bool    // a move between disks takes two minutes
		leave    []int32 // the partitions that must move to node 2
	}{
		{name: "no other disk of the node has room", used: [2][3]uint64{{88, 80, 80}}, leave: []int32{1}},
		{name: "another disk has room", used: [2][3]uint64{{88, 80, 40}}},
		{name: "that disk lacks inodes", used: [2][3]uint64{{88, 80, 40}}, noInodes: true, leave: []int32{1}},
		{name: "a move to that disk is unfinished", used: [2][3]uint64{{94, 84, 71}}, slowMove: true},
		{name: "a cordoned disk has the largest log", used: [2][3]uint64{{88, 0, 88}}, cordoned: []string{disk2}, leave: []int32{1}},
		{name: "a cordoned disk is full", used: [2][3]uint64{{80, 88, 80}}, cordoned: []string{disk2}, leave: []int32{0}},
		{name: "equal counts would crowd a disk", used: [2][3]uint64{1: {68, 68, 68}}, uneven: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				o := testcluster.Options{Nodes: 2, Drives: 3, Capacity: 64 << 20, ClientOptions: uncompressed()}
				c := &cluster{Fixture: testcluster.StartFixture(t, o), written: make([]int, 2)}
				n := c.Node(1)
				c.createOn(1, orders, 2)
				if !tc.uneven {
					c.createOn(2, "other", 1)
				}
				for p, path := range []string{disk2, disk1} {
					c.Await("the move starts", func() bool { return c.move(n, path, int32(p)) == nil })
					c.Await("it finishes", func() bool { return slices.Contains(c.in(n, path, false), int32(p)) })
					for range 24 - 8*p {
						c.Must(c.writeNext(c.Kafka, p, 512<<10))
					}
				}
				c.setConfig(n, "cordoned.log.dirs", strings.Join(append(tc.cordoned, disk0), ","))
				c.setConfig(c.Node(2), "cordoned.log.dirs", disk0)
				time.Sleep(time.Minute)
				c.fill(c.Node(2), tc.used[1])
				if tc.slowMove {
					c.setConfig(n, moveRate, "70000")
				}
				c.fill(n, tc.used[0])
				if tc.noInodes {
					c.useInodes(n.Drive(disk3))
				}
				c.unpin()
				time.Sleep(3 * time.Minute)
				var left []int32
				for _, p := range c.partitions() {
					if p.Leader == 2 {
						left = append(left, p.Index)
					}
				}
				if !slices.Equal(left, tc.leave) {
					t.Errorf("partitions %v have moved to node 2, want %v", left, tc.leave)
				}
			})
		})
	}
}

// useInodes uses about 90% of the inodes of a disk with 64 MiB.
func (c *cluster) useInodes(d *testcluster.Drive) {
	c.T.Helper()
	d.Files().SetCapacity(64<<20, 5000)
	for i := range 4500 {
		f, err := d.Files().Create(fmt.Sprint("/filler", i))
		c.Must(err)
		c.Must(f.Close())
	}
}

// createOn creates a topic with one replica on one of two nodes.
func (c *cluster) createOn(node int32, topic string, partitions int32) {
	c.T.Helper()
	c.Must(operator.SetState(c.Ctx, c.Kafka, metadata.NodeCordoned, 3-node))
	c.CreateTopic(topic, partitions, 1)
	c.Must(operator.SetState(c.Ctx, c.Kafka, metadata.NodeActive, 3-node))
}

// fill raises the use of disk1 to disk3 to percentages, except where they are 0.
func (c *cluster) fill(n *testcluster.Node, percents [3]uint64) {
	c.T.Helper()
	for i, percent := range percents {
		if percent == 0 {
			continue
		}
		files := n.Drive(testcluster.DrivePath(i + 1)).Files()
		total, free, err := files.Usage("/")
		c.Must(err)
		f, err := files.Create("/filler")
		c.Must(err)
		c.Must(f.Truncate(int64(free - total/100*(100-percent)))) // takes capacity, but no memory
		c.Must(f.Close())
	}
}

func TestACopyContinuesWhileItMovesToADiskWithRoom(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		const copyRate, moveRate = "replica.copy.rate", "replica.alter.log.dirs.io.max.bytes.per.second"
		o := testcluster.Options{
			Nodes: 2, Drives: 3, Capacity: 64 << 20, ClientOptions: uncompressed(),
			Properties: map[string]string{copyRate: "1048576", moveRate: "2097152", "cluster.balance.auto": "false"},
		}
		c := &cluster{Fixture: testcluster.StartFixture(t, o), written: make([]int, 1)}
		c.createOn(1, orders, 1)
		c.write(60, 512<<10)
		n := c.Node(2)
		copied := func(path string) int64 { return c.describe(n)[path].Topics[orders][0].Size }
		c.setConfig(n, "cordoned.log.dirs", disk0+","+disk2+","+disk3)
		time.Sleep(2 * time.Second)
		c.Must(operator.SetState(c.Ctx, c.Kafka, metadata.NodeDraining, 1))
		c.Await("a third is copied", func() bool { return copied(disk1) > 10<<20 })
		c.setConfig(n, "cordoned.log.dirs", disk0)
		c.Await("the move starts", func() bool { return c.move(n, disk2, 0) == nil })
		c.Await("it has progressed", func() bool { return copied(disk2) > 6<<20 })
		c.setConfig(n, moveRate, "16384")
		c.fill(n, [3]uint64{80, 48, 60})
		time.Sleep(7 * time.Second)
		if copied(disk1) < 10<<20 {
			t.Error("the copy was canceled")
		}
	})
}

func TestLogsOfAnOfflineDiskDoNotRelieveTheOthers(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		o := testcluster.Options{Nodes: 3, Drives: 3, Capacity: 32 << 20, ClientOptions: uncompressed()}
		c := &cluster{Fixture: testcluster.StartFixture(t, o), written: make([]int, 2)}
		n := c.Node(1)
		c.Must(operator.SetState(c.Ctx, c.Kafka, metadata.NodeCordoned, 3))
		c.CreateTopic(orders, 2, 2, "min.insync.replicas=1")
		for p, path := range []string{disk2, disk1} {
			c.Await("the move starts", func() bool { return c.move(n, path, int32(p)) == nil })
			c.Await("it finishes", func() bool { return slices.Contains(c.in(n, path, false), int32(p)) })
			for range 12 - 2*p {
				c.Must(c.writeNext(c.Kafka, p, 512<<10))
			}
		}
		c.Must(operator.SetState(c.Ctx, c.Kafka, metadata.NodeActive, 3))
		c.setConfig(n, "cordoned.log.dirs", disk0)
		n.Drive(disk2).Unmount()
		c.awaitOffline(n, disk2, true)
		c.fill(n, [3]uint64{84, 0, 90})
		c.unpin()
		c.Await("the full disk is relieved", func() bool { return !slices.Contains(c.partitions()[1].Replicas, n.ID) })
		if !slices.Contains(c.partitions()[0].Replicas, n.ID) {
			t.Error("the replica on the offline disk has moved too")
		}
	})
}

func TestALogWithManyFilesDoesNotKeepReplicasOffItsNode(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		o := testcluster.Options{Nodes: 2, Drives: 2, Capacity: 64 << 20}
		c := &cluster{Fixture: testcluster.StartFixture(t, o), written: make([]int, 1)}
		n := c.Node(1)
		c.Must(operator.SetState(c.Ctx, c.Kafka, metadata.NodeCordoned, 2))
		c.CreateTopic(orders, 1, 1, "segment.ms=1")
		c.Must(operator.SetState(c.Ctx, c.Kafka, metadata.NodeActive, 2))
		c.createOn(2, "other", 1)
		c.Produce("other", 0, "x")
		c.Await("the move starts", func() bool { return c.move(n, disk0, 0) == nil })
		c.Await("it finishes", func() bool { return len(c.in(n, disk0, false)) == 1 })
		for log := n.Node().Replicas().Directories().Log(orders, 0); log.MaxFiles() < 1000; time.Sleep(5 * time.Millisecond) {
			c.write(1, 1)
		}
		c.setConfig(n, "cordoned.log.dirs", disk0)
		for _, path := range []string{disk1, disk2} {
			n.Drive(path).Files().SetCapacity(64<<20, 1000)
		}
		c.Await("the directory is cordoned", n.Node().Replicas().Directories().Log(orders, 0).Directory().Cordoned)
		c.Must(operator.SetState(c.Ctx, c.Kafka, metadata.NodeDraining, 2))
		c.AwaitImage("the node is drained", func(img *metadata.Image) bool {
			return slices.Equal(img.TopicByName("other").Partitions[0].Replicas, []int32{1})
		})
	})
}
