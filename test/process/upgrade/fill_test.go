package upgrade

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/record"
)

// The topics of the data that an earlier version has written.
const (
	orders = "orders" // several segments, every codec, records deleted from its first partition
	prices = "prices" // compacted
	single = "single" // written by one idempotent producer, sequencedBatch records at a time

	sequencedBatch = 2
)

// fill gives a cluster everything that must outlive an upgrade. It returns when nothing changes any more, with a member of a group that must be
// closed after the nodes are down.
func fill(ctx context.Context, t *testing.T, new clients, d fixture) *kgo.Client {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	k := new()
	defer k.Close()
	adm := kadm.NewClient(k)
	value := func(s string) *string { return &s }
	create := func(topic string, partitions int32, config map[string]*string) {
		t.Helper()
		config["retention.ms"] = value("-1")
		_, err := adm.CreateTopic(ctx, partitions, d.replicas, config, topic)
		check(err)
	}
	create(orders, 3, map[string]*string{"segment.ms": value("20000")})
	create(prices, 1, map[string]*string{"segment.ms": value("20000"), "cleanup.policy": value("compact"), "min.cleanable.dirty.ratio": value("0.01")})
	create(single, 1, map[string]*string{})
	_, err := adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "log.segment.delete.delay.ms", Value: value("1000")}})
	check(err)
	_, err = adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: value("importer")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}},
	}})
	check(err)

	// A segment takes what lies within 20 s: three of these batches.
	at := time.Now().Add(-time.Hour).UnixMilli()
	for p := range int32(3) {
		producer := newProducer(ctx, t, k)
		for i := range 10 {
			b := producer.batch()
			b.Codec = record.Codec(i % 5)
			if i%4 == 3 {
				b = record.NewBuilder() // of a producer that is not idempotent
			}
			for j := range 3 {
				n := 3*i + j
				var headers []record.Header
				if j == 1 {
					headers = []record.Header{{Key: "source", Value: fmt.Appendf(nil, "till %d", p)}}
				}
				b.Add(at+int64(i*7000+j), fmt.Appendf(nil, "customer-%d", n%7), fmt.Appendf(nil, "order %d of partition %d", n, p), headers...)
			}
			_, err := send(ctx, k, orders, p, b)
			check(err)
			if b.ProducerID == producer.id {
				producer.sequence += 3
			}
		}
	}
	var deleted kadm.Offsets
	deleted.Add(kadm.Offset{Topic: orders, Partition: 0, At: 10}) // inside a batch
	_, err = adm.DeleteRecords(ctx, deleted)
	check(err)

	for i := range 30 {
		b := record.NewBuilder()
		var price []byte // none: the key is deleted
		if i != 26 {
			price = fmt.Appendf(nil, "%d cents", 100+i)
		}
		b.Add(at+int64(i*5000), fmt.Appendf(nil, "article-%d", i%6), price)
		_, err := send(ctx, k, prices, 0, b)
		check(err)
	}
	b := record.NewBuilder()
	b.Add(at+1_000_000, []byte("last"), []byte("in the segment that is not compacted"))
	_, err = send(ctx, k, prices, 0, b)
	check(err)

	producer := newProducer(ctx, t, k)
	for range 4 {
		_, err := producer.send(ctx, k, at)
		check(err)
	}

	for group, metadata := range map[string]string{"nightly": "done by hand", "gone": ""} {
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: orders, Partition: 1, At: 12, LeaderEpoch: 0, Metadata: metadata})
		offsets.Add(kadm.Offset{Topic: prices, Partition: 0, At: 30, LeaderEpoch: -1})
		check(adm.CommitAllOffsets(ctx, group, offsets))
	}
	_, err = adm.DeleteGroup(ctx, "gone")
	check(err)
	if d.secured {
		fillAccess(ctx, t, adm)
	}
	awaitCompaction(ctx, t, new)
	return joinBilling(ctx, t, new)
}

// joinBilling starts a member of the group billing that has read and committed everything in orders.
func joinBilling(ctx context.Context, t *testing.T, new clients) *kgo.Client {
	t.Helper()
	member := new(kgo.ConsumerGroup("billing"), kgo.InstanceID("reader-1"), kgo.ClientID("reader"), kgo.ConsumeTopics(orders),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())
	for read := 0; read < 80; { // of 90, 10 are deleted
		fetches := member.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		if err := member.CommitRecords(ctx, fetches.Records()...); err != nil {
			t.Fatal(err)
		}
		read += fetches.NumRecords()
	}
	return member
}

// awaitCompaction waits until each key of prices is there once.
func awaitCompaction(ctx context.Context, t *testing.T, new clients) {
	t.Helper()
	for {
		k := new(kgo.ConsumeTopics(prices), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		seen := map[string]int{}
		for seen["last"] == 0 {
			fetches := k.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatalf("%s is not compacted: %v, %v", prices, seen, err)
			}
			fetches.EachRecord(func(r *kgo.Record) { seen[string(r.Key)]++ })
		}
		k.Close()
		records := 0
		for _, n := range seen {
			records += n
		}
		if records == len(seen) {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// producer is an idempotent producer that numbers its batches itself.
type producer struct {
	id       int64
	epoch    int16
	sequence int32 // of the next record
}

func newProducer(ctx context.Context, t *testing.T, k *kgo.Client) *producer {
	t.Helper()
	resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, k)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
	return &producer{id: resp.ProducerID, epoch: resp.ProducerEpoch}
}

func (p *producer) batch() *record.Builder {
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = p.id, p.epoch, p.sequence
	return b
}

// send writes the next batch to the topic single.
func (p *producer) send(ctx context.Context, k *kgo.Client, at int64) (offset int64, err error) {
	b := p.batch()
	for i := range int32(sequencedBatch) {
		b.Add(at, nil, fmt.Appendf(nil, "number %d", p.sequence+i))
	}
	if offset, err = send(ctx, k, single, 0, b); err == nil {
		p.sequence += sequencedBatch
	}
	return offset, err
}

// send writes a batch with acks=all to whoever leads the partition, and returns the offset that it has got.
func send(ctx context.Context, k *kgo.Client, topic string, partition int32, b *record.Builder) (offset int64, err error) {
	batch, err := b.Build()
	if err != nil {
		return 0, err
	}
	for {
		offset, err = sendOnce(ctx, k, topic, partition, batch)
		if !kerr.IsRetriable(err) || ctx.Err() != nil {
			return offset, err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func sendOnce(ctx context.Context, k *kgo.Client, topic string, partition int32, batch record.Batch) (int64, error) {
	topics, err := kadm.NewClient(k).ListTopics(ctx, topic)
	if err == nil {
		err = topics.Error()
	}
	if err != nil {
		return 0, err
	}
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = partition, batch
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic, rt.TopicID, rt.Partitions = topic, topics[topic].ID, append(rt.Partitions, p)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis, req.Topics = -1, 10_000, append(req.Topics, rt)
	resp, err := k.Broker(int(topics[topic].Partitions[partition].Leader)).Request(ctx, req)
	if err != nil {
		return 0, err
	}
	answer := resp.(*kmsg.ProduceResponse)
	if len(answer.Topics) != 1 || len(answer.Topics[0].Partitions) != 1 {
		return 0, errors.New("the answer names no partition")
	}
	a := answer.Topics[0].Partitions[0]
	return a.BaseOffset, kerr.ErrorForCode(a.ErrorCode)
}
