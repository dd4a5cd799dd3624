package relay

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

const other = "other"

// createOther creates a topic with the leader of orders-0.
func (c *cluster) createOther(settings ...string) {
	c.CreateTopic(other, 1, 3, settings...)
	c.lead(other, c.Image().TopicByName(orders).Partitions[0].Replicas)
}

// lead makes the first of the replicas the leader of a topic's first partition.
func (c *cluster) lead(topic string, replicas []int32) {
	var request kadm.AlterPartitionAssignmentsReq
	request.Assign(topic, 0, replicas)
	results, err := c.Admin.AlterPartitionAssignments(c.Ctx, request)
	c.Must(errors.Join(err, results.Error()))
	_, err = c.Admin.ElectLeaders(c.Ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}})
	c.Must(err)
	c.AwaitImage("the leader has changed", func(img *metadata.Image) bool { return img.TopicByName(topic).Partitions[0].Leader == replicas[0] })
	time.Sleep(100 * time.Millisecond)
}

func toOther(req *kmsg.ProduceRequest) *kmsg.ProduceRequest {
	req.Topics[0].Topic = other
	return req
}

// toBoth returns a request for other-0 and orders-0.
func (c *cluster) toBoth() *kmsg.ProduceRequest {
	req := toOther(produce(-1, time.Minute, c.batch(nil)))
	req.Topics = append(req.Topics, produce(-1, time.Minute, c.batch(nil)).Topics...)
	return req
}

// sendOnNew sends a request on a new connection, and lets the leader read it.
func (c *cluster) sendOnNew(req kmsg.Request) connection {
	conn := c.dial()
	conn.send(req)
	time.Sleep(10 * time.Millisecond)
	return conn
}

func (conn connection) wantOffset(want int64) {
	conn.c.T.Helper()
	if got := conn.produced(); got.ErrorCode != 0 || got.BaseOffset != want {
		conn.c.T.Fatalf("got code %d and offset %d, want offset %d", got.ErrorCode, got.BaseOffset, want)
	}
}

// Without acks, kafka-go sends a partition's consecutive batches on any connections of its pool.
func TestConnectionsKeepTheOrderOfAPartition(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		share := c.directShare(func() {
			for n := range 30 {
				conn := c.sendOnNew(produce(0, time.Minute, c.batch(value(0, n))))
				if n%3 == 0 {
					c.Must(conn.Close())
				}
				c.written[0]++
			}
			c.check()
		})
		if !(share < 0.01) {
			t.Errorf("%.3f of the bytes traveled directly", share)
		}
		c.awaitClean()
	})
}

func TestNoWriteOvertakesAHeldBatch(t *testing.T) {
	for name, next := range map[string]func(*cluster) *kmsg.ProduceRequest{
		"the relay is disabled": func(c *cluster) *kmsg.ProduceRequest {
			c.Must(c.setRelay(orders, false))
			time.Sleep(100 * time.Millisecond)
			return produce(-1, time.Minute, c.batch(nil))
		},
		"the store has failed": func(c *cluster) *kmsg.ProduceRequest {
			time.Sleep(1500 * time.Millisecond)
			return produce(-1, time.Minute, c.batch(nil))
		},
		"a short timeout": func(c *cluster) *kmsg.ProduceRequest { return produce(-1, time.Second, c.batch(nil)) },
		"no memory": func(c *cluster) *kmsg.ProduceRequest {
			return produce(-1, time.Second, c.batch(make([]byte, 9<<20)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := start(t, smallMemory, 1, relayOn, "max.message.bytes=10000000")
				c.store.Inject(storetest.Rule{Ops: storetest.Put, Mode: storetest.Hang})
				first := c.sendOnNew(produce(-1, time.Minute, c.batch(nil)))
				time.Sleep(2 * time.Second)
				second := c.sendOnNew(produce(-1, time.Minute, c.batch(nil)))
				req := next(c)
				began := time.Now()
				c.sendOnNew(req).wantOffset(2)
				if took := time.Since(began); took > 700*time.Millisecond {
					t.Errorf("the write took %v", took)
				}
				first.wantOffset(0)
				second.wantOffset(1)
				c.awaitClean()
			})
		})
	}
}

func TestBatchesWithoutMemoryKeepTheirOrderAcrossConnections(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, smallMemory, 1, relayOn)
		c.store.Inject(storetest.Rule{Ops: storetest.Put, Delay: 900 * time.Millisecond})
		held := c.dial().fillMemory()
		var conns []connection
		for range 8 {
			conns = append(conns, c.sendOnNew(produce(-1, time.Minute, c.largeBatch())))
		}
		for n, conn := range conns {
			conn.wantOffset(int64(held + n))
		}
		if got := c.metric("chronik_zone_relay_failures_total", "hold"); got != float64(len(conns)) {
			t.Errorf("%v batches had no memory", got)
		}
	})
}

func TestABatchWithoutMemoryFollowsItsBlockedConnection(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, smallMemory, 1, relayOn)
		c.createOther(relayOn)
		c.store.Inject(storetest.Rule{Ops: storetest.Put, Delay: 600 * time.Millisecond})
		const blockers = 2 // each waits for the new epoch for up to a second
		conn := c.dial()
		for range blockers {
			conn.send(toOther(produce(-1, time.Minute, c.batch(nil))))
			time.Sleep(time.Millisecond)
		}
		held := conn.fillMemory()
		conn.send(produce(-1, time.Minute, c.largeBatch()))
		defer c.openEpochLate(other, 2500*time.Millisecond)()
		for range blockers {
			conn.produced()
		}
		for n := range int64(held + 1) {
			conn.wantOffset(n)
		}
	})
}

// Other connections would overtake the batch while it waits.
func TestADirectAppendDoesNotWaitForOtherPartitions(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		c.createOther(relayOn)
		c.store.Inject(storetest.Rule{Ops: storetest.Put, Mode: storetest.Hang})
		conn := c.sendOnNew(produce(-1, time.Minute, c.batch(nil)))
		time.Sleep(300 * time.Millisecond)
		conn.send(toOther(produce(0, time.Minute, c.batch(nil)))) // waits for a later object
		c.Must(c.setRelay(orders, false))
		time.Sleep(100 * time.Millisecond)
		conn.send(produce(-1, time.Minute, c.batch(nil)))
		time.Sleep(100 * time.Millisecond)
		c.sendOnNew(produce(-1, time.Minute, c.batch(nil))).wantOffset(2)
		conn.wantOffset(0)
		conn.wantOffset(1)
	})
}

func TestAnOrdinaryTopicDoesNotWaitForHeldBatches(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		const count = 40 // more than the requests in flight of an ordinary connection
		c := start(t, testcluster.Options{}, 1, relayOn)
		c.createOther()
		c.store.Inject(storetest.Rule{Ops: storetest.Put, Delay: 900 * time.Millisecond})
		mixed := c.sendOnNew(c.toBoth())
		for range count {
			mixed.send(toOther(produce(-1, time.Minute, c.batch(nil))))
			time.Sleep(5 * time.Millisecond)
		}
		c.sendOnNew(toOther(produce(-1, time.Minute, c.batch(nil)))).wantOffset(1 + count)
		for n := range int64(1 + count) {
			mixed.wantOffset(n)
		}
		c.awaitClean()
	})
}

// The other leader could have replaced the batch at its offset.
func TestAnAppendIsNotAcknowledgedAfterAnotherLeader(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		c.createOther()
		c.store.Inject(storetest.Rule{Ops: storetest.Put, Mode: storetest.Hang})
		replicas := c.Image().TopicByName(other).Partitions[0].Replicas
		c.Node(replicas[2]).Disk().Inject(vfstest.Rule{Ops: vfstest.OpSync, Delay: 2 * time.Second, Times: 1}) // delays the commit
		conn := c.sendOnNew(c.toBoth())
		c.lead(other, []int32{replicas[1], replicas[0], replicas[2]})
		c.lead(other, replicas)
		if got := conn.produced(); got.ErrorCode != kerr.NotLeaderForPartition.Code || got.BaseOffset != -1 {
			t.Errorf("got code %d and offset %d", got.ErrorCode, got.BaseOffset)
		}
	})
}

// A producer without idempotence would write a rejected batch again.
func TestACommittedBatchIsAcknowledgedAfterALeaderChange(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		c.createOther()
		c.store.Inject(storetest.Rule{Ops: storetest.Put, Mode: storetest.Hang})
		conn := c.sendOnNew(c.toBoth())
		time.Sleep(500 * time.Millisecond)
		replicas := c.Image().TopicByName(other).Partitions[0].Replicas
		c.lead(other, []int32{replicas[1], replicas[0], replicas[2]})
		conn.wantOffset(0)
	})
}

func TestAShortTimeoutIsReported(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		c.store.Inject(storetest.Rule{Ops: storetest.Put, Delay: 600 * time.Millisecond})
		c.sendOnNew(produce(-1, time.Second, c.batch(nil))).wantOffset(0)
		if got := c.problems(c.leader(0)); !strings.Contains(got, "request timeout") || c.metric("chronik_zone_relay_failures_total", "wait") != 1 {
			t.Errorf("got the problems %q", got)
		}
	})
}
