package replication

import (
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// cluster is three nodes with a topic of three partitions, each on all of them.
type cluster struct {
	*testcluster.Fixture // the writes of its client have acks=all

	one   *kgo.Client // its writes have acks=1
	topic kadm.TopicDetail
}

// threeNodes runs a test in a bubble. properties are those of every node, configs those of the topic.
func threeNodes(t *testing.T, properties, configs map[string]string, test func(t *testing.T, c *cluster)) {
	testcluster.Run(t, func(t *testing.T) {
		c := &cluster{Fixture: testcluster.StartFixture(t, testcluster.Options{
			Nodes: 3, Flush: time.Millisecond, RaftWrite: time.Millisecond, Properties: properties,
		})}
		c.one = c.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		c.Must(c.one.Ping(c.Ctx))
		var settings []string
		for name, value := range configs {
			settings = append(settings, name+"="+value)
		}
		c.CreateTopic(orders, 3, 3, settings...)
		c.look()
		test(t, c)
	})
}

// look asks for the topic's present state.
func (c *cluster) look() {
	c.T.Helper()
	topics, err := c.Admin.ListTopics(c.Ctx, "orders")
	c.Must(err)
	c.topic = topics["orders"]
	c.Must(c.topic.Err)
}

// awaitISR waits until a partition has so many in-sync replicas and a leader, and returns how long that took.
func (c *cluster) awaitISR(partition int32, n int) time.Duration {
	c.T.Helper()
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		c.look()
		if p := c.topic.Partitions[partition]; len(p.ISR) == n && p.Leader > 0 {
			return time.Since(began)
		}
		if time.Since(began) > time.Minute {
			c.T.Fatalf("partition %d: %+v", partition, c.topic.Partitions[partition])
		}
	}
}

// produce sends one record to the partition's leader with the acks of k, and returns its result. change may change the batch.
func (c *cluster) produce(k *kgo.Client, partition int32, timeout time.Duration, value string, change func(*record.Builder)) kmsg.ProduceResponseTopicPartition {
	c.T.Helper()
	b := record.NewBuilder()
	if change != nil {
		change(b)
	}
	b.Add(time.Now().UnixMilli(), nil, []byte(value))
	batch, err := b.Build()
	c.Must(err)
	req := kmsg.NewPtrProduceRequest()
	req.TimeoutMillis = int32(timeout.Milliseconds())
	rt, rp := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	rt.Topic, rt.TopicID = "orders", c.topic.ID
	rp.Partition, rp.Records = partition, batch
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	resp, err := req.RequestWith(c.Ctx, k.Broker(int(c.topic.Partitions[partition].Leader)))
	c.Must(err)
	return resp.Topics[0].Partitions[0]
}

func (c *cluster) expect(what string, got kmsg.ProduceResponseTopicPartition, code *kerr.Error, offset int64) {
	c.T.Helper()
	want := int16(0)
	if code != nil {
		want = code.Code
	}
	if got.ErrorCode != want || got.BaseOffset != offset {
		c.T.Errorf("%s: %v at offset %d, want %v at %d", what, kerr.ErrorForCode(got.ErrorCode), got.BaseOffset, code, offset)
	}
}

// read returns the values of a partition up to its end.
func (c *cluster) read(partition int32, n int) (values []string) {
	c.T.Helper()
	reader := c.Client("client", kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {partition: kgo.NewOffset().AtStart()}}))
	defer reader.Close()
	ends, err := c.Admin.ListEndOffsets(c.Ctx, "orders")
	c.Must(err)
	if end, _ := ends.Lookup("orders", partition); end.Offset != int64(n) {
		c.T.Errorf("partition %d ends at %d, want %d", partition, end.Offset, n)
	}
	for len(values) < n {
		fetches := reader.PollFetches(c.Ctx)
		c.Must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

// With too few replicas in sync nothing is written for acks=all, while acks=1 goes on.
func TestTooFewReplicas(t *testing.T) {
	threeNodes(t, nil, map[string]string{"min.insync.replicas": "3"}, func(_ *testing.T, c *cluster) {
		c.expect("with all replicas", c.produce(c.Kafka, 0, time.Second, "a", nil), nil, 0)
		c.Nodes[2].Kill()
		c.awaitISR(0, 2)
		c.expect("with two of three", c.produce(c.Kafka, 0, time.Second, "refused", nil), kerr.NotEnoughReplicas, -1)
		c.expect("for the leader alone", c.produce(c.one, 0, time.Second, "b", nil), nil, 1)
		c.Nodes[2].Start()
		c.awaitISR(0, 3)
		c.expect("with all again", c.produce(c.Kafka, 0, time.Second, "c", nil), nil, 2)
		if got := c.read(0, 3); got[1] != "b" || got[2] != "c" {
			c.T.Errorf("read %q", got)
		}
	})
}

// A follower is cut off from its leader, and both from nobody else. A write with acks=all waits until the leader has found the link broken,
// which is sooner than replica.lag.time.max.ms. A write that times out before that is there afterwards.
func TestWritesWaitForTheLag(t *testing.T) {
	threeNodes(t, map[string]string{"replica.lag.time.max.ms": "4000"}, nil, func(_ *testing.T, c *cluster) {
		partition, leader, follower := c.besideController()
		c.expect("with all replicas", c.produce(c.Kafka, partition, time.Second, "a", nil), nil, 0)
		c.Net.Between(leader, follower, vnet.Cut)
		c.expect("a short timeout", c.produce(c.Kafka, partition, time.Second, "late", nil), kerr.RequestTimedOut, -1)
		began := time.Now()
		c.expect("a long timeout", c.produce(c.Kafka, partition, 30*time.Second, "b", nil), nil, 2)
		if took := time.Since(began); took < 400*time.Millisecond || took > 1200*time.Millisecond { // 1.5 to 2 s after the cut
			c.T.Errorf("the write has waited for %v", took)
		}
		c.awaitISR(partition, 2)
		c.Heal()
		c.awaitISR(partition, 3)
		if got := c.read(partition, 3); got[1] != "late" || got[2] != "b" {
			c.T.Errorf("read %q", got)
		}
	})
}

// besideController returns a partition that is not led by the controller's node, the host of its leader, and that of the third node.
func (c *cluster) besideController() (partition int32, leader, follower string) {
	c.T.Helper()
	m, err := c.Admin.BrokerMetadata(c.Ctx)
	c.Must(err)
	for _, p := range c.topic.Partitions {
		if p.Leader != m.Controller {
			return p.Partition, "node" + strconv.Itoa(int(p.Leader)), "node" + strconv.Itoa(int(6-p.Leader-m.Controller))
		}
	}
	c.T.Fatal("the controller leads everything")
	return 0, "", ""
}

// The new leader recognizes what an idempotent producer sends again, whether its first answer was lost or came, and refuses what would be a gap.
func TestRetriesAfterAFailover(t *testing.T) {
	threeNodes(t, nil, nil, func(_ *testing.T, c *cluster) {
		id, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(c.Ctx, c.Kafka)
		c.Must(err)
		c.Must(kerr.ErrorForCode(id.ErrorCode))
		batch := func(sequence int32) func(*record.Builder) {
			return func(b *record.Builder) {
				b.ProducerID, b.ProducerEpoch, b.BaseSequence = id.ProducerID, id.ProducerEpoch, sequence
			}
		}
		for n := range 4 {
			c.expect("at first", c.produce(c.Kafka, 0, time.Second, strconv.Itoa(n), batch(int32(n))), nil, int64(n))
		}
		for range 3 {
			was := c.topic.Partitions[0].Leader
			c.Nodes[was-1].Kill()
			c.awaitISR(0, 2)
			if now := c.topic.Partitions[0].Leader; now == was {
				c.T.Fatalf("node %d still leads", now)
			}
			for n := range 4 {
				c.expect("again", c.produce(c.Kafka, 0, time.Second, strconv.Itoa(n), batch(int32(n))), nil, int64(n))
			}
			c.expect("a gap", c.produce(c.Kafka, 0, time.Second, "gap", batch(7)), kerr.OutOfOrderSequenceNumber, -1)
			c.Nodes[was-1].Start()
			c.Must(c.AwaitReady(c.Ctx))
			c.awaitISR(0, 3)
		}
		c.expect("the next", c.produce(c.Kafka, 0, time.Second, "4", batch(4)), nil, 4)
		c.read(0, 5)
	})
}
