package relay

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// connection sends requests to the leader of orders-0 without waiting for their responses.
type connection struct {
	net.Conn
	c *cluster
}

func (c *cluster) dial() connection {
	conn, err := c.Net.Host("client").DialContext(c.Ctx, "tcp", c.leader(0).Addr())
	c.Must(err)
	c.T.Cleanup(func() { _ = conn.Close() })
	return connection{conn, c}
}

func (conn connection) send(req kmsg.Request) {
	_, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 1))
	conn.c.Must(err)
}

// receive reads a response whose version is not flexible.
func (conn connection) receive(resp kmsg.Response) {
	var head [8]byte
	_, err := io.ReadFull(conn, head[:])
	conn.c.Must(err)
	body := make([]byte, binary.BigEndian.Uint32(head[:])-4)
	_, err = io.ReadFull(conn, body)
	conn.c.Must(err)
	conn.c.Must(resp.ReadFrom(body))
}

func (conn connection) produced() kmsg.ProduceResponseTopicPartition {
	resp := &kmsg.ProduceResponse{Version: 8}
	conn.receive(resp)
	return resp.Topics[0].Partitions[0]
}

func (c *cluster) batch(value []byte) record.Batch {
	b := record.NewBuilder()
	b.Add(time.Now().UnixMilli(), nil, value)
	batch, err := b.Build()
	c.Must(err)
	return batch
}

func produce(acks int16, timeout time.Duration, batch []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: 8, Acks: acks, TimeoutMillis: int32(timeout.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{
		{Topic: orders, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
}

// end returns the log end offset of orders-0 after the connection's earlier requests.
func (conn connection) end() int64 {
	conn.send(&kmsg.ListOffsetsRequest{Version: 5, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: orders, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}},
	}})
	resp := &kmsg.ListOffsetsResponse{Version: 5}
	conn.receive(resp)
	return resp.Topics[0].Partitions[0].Offset
}

func TestRecordsWithoutAcksSurviveTheirConnection(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		c.store.Inject(storetest.Rule{Ops: storetest.Put, Delay: 800 * time.Millisecond, Times: 1})
		for n := range 2 {
			conn := c.dial()
			conn.send(produce(0, time.Minute, c.batch(value(0, n))))
			c.Must(conn.Close())
			c.written[0]++
			time.Sleep(300 * time.Millisecond) // the second object is uploaded first
		}
		c.check()
	})
}

func TestARequestThatTimedOutBehindAnotherIsDropped(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		c.store.Inject(storetest.Rule{Mode: storetest.Hang})
		conn := c.dial()
		conn.send(produce(-1, time.Minute, c.batch(value(0, 0))))
		time.Sleep(time.Millisecond)
		conn.send(produce(-1, time.Second, c.batch(value(0, 1))))
		if first, second := conn.produced(), conn.produced(); first.ErrorCode != 0 || second.ErrorCode != kerr.RequestTimedOut.Code {
			t.Errorf("got the codes %d and %d", first.ErrorCode, second.ErrorCode)
		}
		if end := conn.end(); end != 1 {
			t.Errorf("the log ends at %d, want 1", end)
		}
	})
}

func TestTransactionalBatchesAreDroppedWithTheirConnection(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{"transaction.state.log.num.partitions": "1"}}, 1, relayOn)
		k := c.NewClient(kgo.TransactionalID("app"))
		c.Must(k.BeginTransaction())
		c.write(k)
		k.Produce(c.Ctx, &kgo.Record{Topic: orders, Value: value(0, 1)}, nil)
		time.Sleep(100 * time.Millisecond)
		if c.Counter("chronik_zone_relay_memory_bytes") == 0 {
			t.Fatal("the batch is not held")
		}
		k.Close()
		time.Sleep(time.Second)
		if end := c.dial().end(); end != 1 {
			t.Errorf("the log ends at %d, want 1", end)
		}
		c.awaitClean()
	})
}

func TestBatchesBeyondTheMemoryLimitKeepTheirOrder(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const limit, size, count = 64 << 20, 512 << 10, 20
		c := start(t, smallMemory, 1, relayOn)
		conn := c.dial()
		for range count {
			conn.send(produce(-1, time.Minute, c.batch(make([]byte, size))))
			if held := c.leader(0).Counter("chronik_zone_relay_memory_bytes"); held > limit/8 {
				t.Fatalf("the leader holds %v bytes", held)
			}
		}
		for n := range int64(count) {
			if got := conn.produced(); got.ErrorCode != 0 || got.BaseOffset != n {
				t.Fatalf("request %d got code %d and offset %d", n, got.ErrorCode, got.BaseOffset)
			}
		}
		if c.metric("chronik_zone_relay_failures_total", "hold") == 0 {
			t.Error("the limit was not reached")
		}
		if got := c.problems(c.leader(0)); !strings.Contains(got, "raise memory.limit") {
			t.Errorf("got the problems %q", got)
		}
		c.awaitClean()
	})
}

// librdkafka sends a request for each partition, however small its batch is.
func TestManyRequestsOfAConnectionShareAnObject(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		const partitions, count = 17, 17 * 20 // more partitions than the broker appends together
		c := start(t, testcluster.Options{}, 3*partitions, relayOn)
		var led []int32
		for p := range int32(len(c.written)) {
			if c.leader(p) == c.leader(0) {
				led = append(led, p)
			}
		}
		conn, began := c.dial(), time.Now()
		for n := range count {
			req := produce(-1, time.Minute, c.batch(nil))
			req.Topics[0].Partitions[0].Partition = led[n%len(led)]
			conn.send(req)
		}
		time.Sleep(10 * time.Millisecond)
		if held := c.leader(0).Counter("chronik_zone_relay_memory_bytes"); held < count*2000 {
			t.Errorf("the requests count as %v bytes", held)
		}
		for n := range count {
			if got := conn.produced(); got.ErrorCode != 0 || got.BaseOffset != int64(n/len(led)) {
				t.Fatalf("request %d got code %d and offset %d", n, got.ErrorCode, got.BaseOffset)
			}
		}
		if took, puts := time.Since(began), c.store.Count(storetest.Put); took > time.Second || puts != 1 {
			t.Errorf("the requests took %v and %d uploads", took, puts)
		}
		c.awaitClean()
	})
}

// smallMemory lets a leader hold 8 MiB, which is less than sixteen large batches.
var smallMemory = testcluster.Options{Properties: map[string]string{"memory.limit": "67108864"}}

func (c *cluster) largeBatch() record.Batch { return c.batch(make([]byte, 512<<10)) }

// fillMemory sends as many large batches as a leader with smallMemory can hold, and returns their number.
func (conn connection) fillMemory() int {
	const count = 15
	for range count {
		conn.send(produce(-1, time.Minute, conn.c.largeBatch()))
	}
	time.Sleep(10 * time.Millisecond)
	return count
}

func TestWaitingForHeldBatchesUsesNoQuota(t *testing.T) {
	for name, next := range map[string]func(connection){
		"another API":      func(conn connection) { conn.send(&kmsg.ApiVersionsRequest{}) },
		"a further record": func(conn connection) { conn.send(produce(-1, time.Minute, conn.c.largeBatch())) },
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := start(t, smallMemory, 1, relayOn)
				_, err := c.Admin.AlterClientQuotas(c.Ctx, []kadm.AlterClientQuotaEntry{{
					Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "request_percentage", Value: 1}},
				}})
				c.Must(err)
				c.store.Inject(storetest.Rule{Ops: storetest.Put, Delay: 900 * time.Millisecond})
				conn := c.dial()
				conn.fillMemory()
				next(conn)
				time.Sleep(2 * time.Second)
				if seconds := c.metric("chronik_client_throttle_seconds_total", "request_percentage"); seconds != 0 {
					t.Errorf("the client was throttled for %v s", seconds)
				}
			})
		})
	}
}

// A quota mutes the connection for longer than the timeout, while further requests wait in the read buffer.
func TestThrottlingDoesNotUseUpARequestsTimeout(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1, relayOn)
		c.createOther()
		_, err := c.Admin.AlterClientQuotas(c.Ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 10}},
		}})
		c.Must(err)
		time.Sleep(100 * time.Millisecond)
		const timeout = 2 * time.Second
		var pipelined []byte
		for _, req := range []kmsg.Request{
			produce(-1, timeout, c.batch(make([]byte, 50))),
			&kmsg.ApiVersionsRequest{}, // the broker charges the first request before it
			produce(-1, timeout, c.batch(nil)),
			toOther(produce(-1, timeout, c.batch(nil))),
		} {
			pipelined = append(pipelined, new(kmsg.RequestFormatter).AppendRequest(nil, req, 1)...)
		}
		conn, began := c.dial(), time.Now()
		_, err = conn.Write(pipelined)
		c.Must(err)
		conn.wantOffset(0)
		conn.receive(&kmsg.ApiVersionsResponse{})
		conn.wantOffset(1)
		conn.wantOffset(0)
		if took, problems := time.Since(began), c.problems(c.leader(0)); took < 2*timeout || problems != "" {
			t.Errorf("the requests took %v, with the problems %q", took, problems)
		}
	})
}

func TestARequestWithoutMemoryOutlastsAHangingStore(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, smallMemory, 1, relayOn)
		c.createOther(relayOn)
		c.store.Inject(storetest.Rule{Mode: storetest.Hang})
		conn := c.dial()
		held := conn.fillMemory()
		time.Sleep(300 * time.Millisecond)
		conn.send(toOther(produce(-1, time.Minute, c.batch(nil)))) // waits for a later object
		time.Sleep(time.Millisecond)
		conn.send(produce(-1, time.Second, c.largeBatch()))
		for range held + 1 {
			conn.produced()
		}
		conn.wantOffset(int64(held))
	})
}

func TestARequestThatTimedOutWithoutMemoryIsDropped(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, smallMemory, 1, relayOn)
		c.store.Inject(storetest.Rule{Mode: storetest.Hang})
		conn := c.dial()
		held := conn.fillMemory()
		conn.send(produce(-1, time.Second, c.largeBatch()))
		defer c.openEpochLate(orders, 1200*time.Millisecond)()
		for range held {
			conn.produced()
		}
		if code, end := conn.produced().ErrorCode, conn.end(); code != kerr.RequestTimedOut.Code || end != int64(held) {
			t.Errorf("got code %d, and the log ends at %d, want %d", code, end, held)
		}
	})
}

// No ticket claims a batch that the leader does not append, so followers keep its whole object.
func TestRepeatedBatchesDoNotExhaustTheFollowersMemory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, smallMemory, 1, relayOn)
		b := record.NewBuilder()
		b.ProducerID, b.ProducerEpoch, b.BaseSequence = 7, 0, 0
		b.Add(time.Now().UnixMilli(), nil, nil)
		repeated, err := b.Build()
		c.Must(err)
		conn := c.dial()
		share := c.directShare(func() {
			for range 7 {
				const large = 6
				conn.send(produce(-1, time.Minute, repeated))
				for range large {
					conn.send(produce(-1, time.Minute, c.largeBatch()))
				}
				for range 1 + large {
					conn.produced()
				}
			}
		})
		if !(share < 0.01) {
			t.Errorf("%.3f of the bytes traveled directly", share)
		}
	})
}

func TestAClosedConnectionsRecordsPrecedeThoseOfItsSuccessor(t *testing.T) {
	for name, acks := range map[string]int16{"all": -1, "none": 0} {
		t.Run("acks="+name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := start(t, testcluster.Options{}, 1, relayOn)
				c.store.Inject(storetest.Rule{Ops: storetest.Put, Mode: storetest.Hang})
				old := c.dial()
				old.send(produce(acks, time.Minute, c.batch(value(0, 0))))
				c.Must(old.Close())
				time.Sleep(10 * time.Millisecond)
				successor := c.dial()
				successor.send(produce(-1, time.Second, c.batch(value(0, 1)))) // stops waiting for the store first
				if got := successor.produced(); got.ErrorCode != 0 || got.BaseOffset != 1 {
					t.Fatalf("the successor got code %d and offset %d, want offset 1", got.ErrorCode, got.BaseOffset)
				}
				c.written[0] = 2
				c.check()
				c.awaitClean()
			})
		})
	}
}
