package relay

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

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
		c := start(t, testcluster.Options{Properties: map[string]string{"memory.limit": "67108864"}}, 1, relayOn)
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
		c.awaitClean()
	})
}
