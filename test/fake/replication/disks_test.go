package replication

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage/wal"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// writeOn writes numbers to partition 0 until stop is called, which returns how many there are and the longest time between two acknowledgements.
func (c *cluster) writeOn() (stop func() (n int, longest time.Duration)) {
	k := c.Client("client", kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	ended, done := make(chan struct{}), make(chan struct{})
	n, longest := 0, time.Duration(0)
	go func() {
		defer close(done)
		for last := time.Now(); ; last = time.Now() {
			select {
			case <-ended:
				return
			case <-time.After(5 * time.Millisecond):
			}
			if err := k.ProduceSync(c.Ctx, &kgo.Record{Topic: "orders", Value: []byte(strconv.Itoa(n))}).FirstErr(); err != nil {
				c.T.Errorf("record %d: %v", n, err)
				return
			}
			n++
			longest = max(longest, time.Since(last))
		}
	}()
	return func() (int, time.Duration) {
		close(ended)
		<-done
		k.Close()
		return n, longest
	}
}

// whole demands that the partition has these records once and in order.
func (c *cluster) whole(n int) {
	c.T.Helper()
	for i, value := range c.read(0, n) {
		if value != strconv.Itoa(i) {
			c.T.Fatalf("record %d is %s", i, value)
		}
	}
}

func (c *cluster) leader() *testcluster.Node {
	c.T.Helper()
	c.look()
	return c.Nodes[c.topic.Partitions[0].Leader-1]
}

// The disk fails one flush of the leader's log, and later the directory of the next leader's log is removed. Another node leads each time, no write fails, and
// both logs are copied anew while their nodes run on.
func TestDiskErrorsAreFailovers(t *testing.T) {
	threeNodes(t, nil, nil, func(t *testing.T, c *cluster) {
		stop := c.writeOn()
		time.Sleep(2 * time.Second)
		first := c.leader()
		first.Disk().Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: wal.FileName, Err: syscall.EIO, Times: 1}) // the flush falls back to the segment
		first.Disk().Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*.log", Err: syscall.EIO, Times: 1})
		time.Sleep(time.Second)
		second := c.leader()
		if second == first {
			t.Errorf("node %d still leads", first.ID)
		}
		c.awaitISR(0, 3)
		c.Must(second.Disk().RemoveAll("/data/orders-0"))
		time.Sleep(3 * time.Second)
		if c.leader() == second {
			t.Errorf("node %d still leads", second.ID)
		}
		c.awaitISR(0, 3)
		n, longest := stop()
		if longest > 200*time.Millisecond {
			t.Errorf("%v without an acknowledged write", longest)
		}
		c.whole(n)
		for _, n := range c.Nodes {
			select {
			case <-n.Ended():
				t.Errorf("node %d has ended: %v", n.ID, n.Err())
			default:
			}
		}
	})
}

// The disk of a leader does not finish a flush. Others lead within a second and a half, without the node in their ISR, and it returns when its disk is well.
func TestAHangingDisk(t *testing.T) {
	testcluster.SkipShort(t)
	threeNodes(t, nil, nil, func(t *testing.T, c *cluster) {
		stop := c.writeOn()
		time.Sleep(2 * time.Second)
		slow := c.leader()
		hanging := slow.Disk().Inject(vfstest.Rule{Ops: vfstest.OpSync, Stall: true})
		time.Sleep(3 * time.Second)
		c.look()
		for _, p := range c.topic.Partitions {
			if p.Leader == slow.ID || len(p.ISR) != 2 {
				t.Errorf("the disk of node %d hangs, and partition %d has the leader %d and the ISR %v", slow.ID, p.Partition, p.Leader, p.ISR)
			}
		}
		hanging.Heal()
		for p := range int32(3) {
			c.awaitISR(p, 3)
		}
		if c.leader() == slow {
			t.Errorf("node %d leads again at once", slow.ID)
		}
		n, longest := stop()
		if longest > 1500*time.Millisecond {
			t.Errorf("%v without an acknowledged write", longest)
		}
		c.whole(n)
	})
}

// The disks of all nodes are slow. No other leader would help.
func TestAllDisksAreSlow(t *testing.T) {
	threeNodes(t, nil, nil, func(t *testing.T, c *cluster) {
		stop := c.writeOn()
		time.Sleep(2 * time.Second)
		c.look()
		before := c.topic.Partitions
		for _, n := range c.Nodes {
			n.Disk().Inject(vfstest.Rule{Ops: vfstest.OpSync, Delay: 1500 * time.Millisecond})
		}
		for range 20 {
			time.Sleep(time.Second)
			c.look()
			for i, p := range c.topic.Partitions {
				if p.Leader != before[i].Leader || len(p.ISR) != 3 {
					t.Fatalf("partition %d has the leader %d and the ISR %v, before %+v", p.Partition, p.Leader, p.ISR, before[i])
				}
			}
		}
		for _, n := range c.Nodes {
			n.Disk().Heal()
		}
		n, _ := stop()
		c.whole(n)
	})
}

// The disks of all nodes hang at the same time, as when they are the same. Afterwards that one flush is the slowest hundredth only on the nodes that
// flush seldom. The busy one is not better off for that.
func TestAllDisksHangOnce(t *testing.T) {
	testcluster.SkipShort(t)
	threeNodes(t, nil, nil, func(t *testing.T, c *cluster) {
		_, err := c.Admin.CreateTopic(c.Ctx, 1, 1, nil, "busy")
		c.Must(err)
		k := c.Client("client", kgo.ProducerLinger(0))
		defer k.Close()
		write := func(topic string, n int) {
			for range n {
				c.Must(k.ProduceSync(c.Ctx, &kgo.Record{Topic: topic}).FirstErr())
			}
		}
		write("orders", 1)
		write("busy", 300)
		before := c.topic.Partitions
		for _, n := range c.Nodes {
			time.AfterFunc(3*time.Second, n.Disk().Inject(vfstest.Rule{Ops: vfstest.OpSync, Stall: true}).Heal)
		}
		write("orders", 1)
		for range 20 {
			write("busy", 50)
			time.Sleep(time.Second)
			c.look()
			for i, p := range c.topic.Partitions {
				if p.Leader != before[i].Leader || len(p.ISR) != 3 {
					t.Fatalf("partition %d has the leader %d and the ISR %v, before %+v", p.Partition, p.Leader, p.ISR, before[i])
				}
			}
		}
	})
}

// A follower does not reach its leader while the disks of all nodes are slow. Writes do not wait for it for longer than where disks are quick.
func TestAFollowerIsCutOffWhileAllDisksAreSlow(t *testing.T) {
	threeNodes(t, map[string]string{"replica.lag.time.max.ms": "4000"}, nil, func(t *testing.T, c *cluster) {
		partition, leader, follower := c.besideController()
		for _, n := range c.Nodes {
			n.Disk().Inject(vfstest.Rule{Ops: vfstest.OpSync, Delay: 1500 * time.Millisecond})
		}
		k := c.Client("client", kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer k.Close()
		ended := make(chan struct{})
		var writing sync.WaitGroup
		defer writing.Wait()
		defer close(ended)
		for p := range int32(3) {
			writing.Go(func() {
				for n := 0; ; n++ {
					select {
					case <-ended:
						return
					default:
					}
					if err := k.ProduceSync(c.Ctx, &kgo.Record{Topic: "orders", Partition: p, Value: []byte("x")}).FirstErr(); err != nil {
						t.Errorf("partition %d, record %d: %v", p, n, err)
					}
				}
			})
		}
		time.Sleep(3 * time.Second)
		c.Net.Between(leader, follower, vnet.Cut)
		c.awaitISR(partition, 2)
		c.Heal()
	})
}

// The disk of a leader is nearly full: a node with space leads. When no node has space, clients are refused with the name of a node, and go on when there is some.
func TestNearlyFullDisks(t *testing.T) {
	threeNodes(t, nil, nil, func(t *testing.T, c *cluster) {
		stop := c.writeOn()
		time.Sleep(time.Second)
		first := c.leader()
		first.Disk().SetUsage(1<<40, 4<<30)
		time.Sleep(2 * time.Second)
		if c.leader() == first || len(c.topic.Partitions[0].ISR) != 3 {
			t.Errorf("the disk of node %d is nearly full, and the partition is %+v", first.ID, c.topic.Partitions[0])
		}
		n, _ := stop()
		c.whole(n)
		for _, other := range c.Nodes {
			other.Disk().SetUsage(1<<40, 4<<30)
		}
		time.Sleep(3 * time.Second)
		c.look()
		refused := c.produce(c.Kafka, 0, time.Second, "refused", nil)
		c.expect("without space", refused, kerr.KafkaStorageError, -1)
		if name := fmt.Sprintf("the disk of node %d is nearly full", c.topic.Partitions[0].Leader); refused.ErrorMessage == nil || !strings.Contains(*refused.ErrorMessage, name) {
			t.Errorf("the client is told %v", refused.ErrorMessage)
		}
		for _, other := range c.Nodes {
			other.Disk().SetUsage(1<<40, 1<<39)
		}
		time.Sleep(2 * time.Second)
		c.look()
		c.expect("with space", c.produce(c.Kafka, 0, time.Second, "a", nil), nil, int64(n))
	})
}
