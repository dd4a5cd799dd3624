package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/ops/envelope"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func (c *cluster) deleteBefore(topic string, offset int64) error {
	resp, err := c.admin.DeleteRecords(c.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: offset}}})
	return errors.Join(err, resp.Error())
}

// beginTransaction writes to the first partition of a topic, and leaves the transaction open.
func (c *cluster) beginTransaction(id, topic string, values ...string) *kgo.Client {
	c.t.Helper()
	k := c.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	must(c.t, k.BeginTransaction())
	c.produceWith(k, topic, 0, values...)
	return k
}

// expectCommitted fails unless a read_committed consumer of a topic's first partition starts with these values.
func (c *cluster) expectCommitted(topic string, want ...string) {
	c.t.Helper()
	k := c.newClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer k.Close()
	ctx, cancel := context.WithTimeout(c.ctx, time.Minute)
	defer cancel()
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		k.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

// produceSequence sends one record of an idempotent producer until it gets a final result, and returns its offset.
func (c *cluster) produceSequence(topic string, producer int64, sequence int32, value string) (offset int64, err error) {
	builder := record.NewBuilder()
	builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence = producer, 0, sequence
	builder.Add(time.Now().UnixMilli(), nil, []byte(value))
	b, _ := builder.Build()
	wait.For(c.t, "a final result", func() error {
		t := c.image().TopicByName(topic)
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = -1, 10_000
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: t.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}}}
		resp, failed := req.RequestWith(c.ctx, c.kafka.Broker(int(t.Partitions[0].Leader)))
		if failed != nil {
			return failed
		}
		result := resp.Topics[0].Partitions[0]
		if offset, err = result.BaseOffset, kerr.ErrorForCode(result.ErrorCode); kerr.IsRetriable(err) {
			return err
		}
		return nil
	})
	return offset, err
}

func TestReplicasHaveTheSourcesBatches(t *testing.T) {
	bubble(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3})
		src.createTopic("t", 3)
		src.produce("t", 0, "deleted", "kept")
		must(t, src.deleteBefore("t", 1))
		dst.mirrorAll()
		codecs := []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
		for i, n := range dst.Nodes {
			n.Kill()
			must(t, src.Stop()) // a new leader epoch
			src.startAll()
			for j, codec := range codecs {
				src.produceWith(src.newClient(kgo.ProducerBatchCompression(codec)), "t", int32(j%3), strings.Repeat("compressible", 50))
			}
			must(t, src.beginTransaction("txn", "t", fmt.Sprint("in transaction ", i)).EndTransaction(src.ctx, i != 1))
			awaitCopied(src, dst, "t")
			dst.startAll()
			awaitCopied(src, dst, "t")
		}
		must(t, src.deleteBefore("t", 8))
		awaitCopied(src, dst, "t")
	})
}

func TestMirroredTopicsAreReadOnly(t *testing.T) {
	bubble(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Properties: map[string]string{"log.retention.check.interval.ms": "1000"}})
		src.createTopic("t", 1, "retention.ms=1000", "segment.ms=1000")
		src.produce("t", 0, "a")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")

		_, produced := dst.produceSequence("t", 7, 0, "x")
		added, err := dst.admin.UpdatePartitions(dst.ctx, 2, "t")
		must(t, err)
		altered, err := dst.admin.AlterTopicConfigs(dst.ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, "t")
		must(t, err)
		for what, err := range map[string]error{
			"Produce": produced, "DeleteRecords": dst.deleteBefore("t", 1), "CreatePartitions": added.Error(), "AlterConfigs": altered[0].Err,
		} {
			if !errors.Is(err, kerr.PolicyViolation) {
				t.Errorf("%s: %v", what, err)
			}
		}
		p, err := dst.Nodes[0].Node().Replicas().ByName([]byte("t"), 0)
		must(t, err)
		for what, a := range map[string]storage.Append{"a marker": replica.Marker{ProducerID: 7}.Append(0), "a dead letter": {Batch: batch(0, -1, "x")}} {
			if _, err := p.Write(replica.AnyEpoch, []storage.Append{a}); !errors.Is(err, replica.ErrMirrored) {
				t.Errorf("%s: %v", what, err)
			}
		}

		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		time.Sleep(10 * time.Second)
		dst.expectCommitted("t", "a")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitLog("t", 1) // local retention applies from the cutover on
	})
}

func TestProducersWaitForAPromotion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.createTopic("t", 1)
		open := src.beginTransaction("txn", "t", "a")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		written := make(chan error, 1)
		dst.kafka.Produce(dst.ctx, &kgo.Record{Topic: "t", Value: []byte("b")}, func(_ *kgo.Record, err error) { written <- err })
		dst.awaitSyncNote("has an open transaction at offset 0", true)
		time.Sleep(10 * time.Second)
		must(t, open.EndTransaction(src.ctx, kgo.TryCommit))
		must(t, <-written)
		dst.expectCommitted("t", "a", "b")
	})
}

func TestFailoverAbortsTransactionsAndKeepsProducers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3})
		src.createTopic("t", 1)
		const producer = 7
		_, err := src.produceSequence("t", producer, 0, "a")
		must(t, err)
		src.beginTransaction("txn", "t", "aborted")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		sourceEpoch := src.image().TopicByName("t").Partitions[0].LeaderEpoch
		src.Kill()

		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.PowerLoss()
		dst.startAll()
		dst.awaitWritable("t")
		p := dst.image().TopicByName("t").Partitions[0]
		if m := p.Mirror(); m.GetPoint().GetOffset() != 2 || m.GetPoint().GetLeaderEpoch() != sourceEpoch || p.LeaderEpoch < sourceEpoch+1000 ||
			m.GetAbortedCount() != 1 || m.GetAborted()[0].GetFirstOffset() != 1 || m.GetProgress().GetSourceEnd() != 2 {
			t.Errorf("after the failover, the partition has epoch %d and %v", p.LeaderEpoch, m)
		}

		if offset, err := dst.produceSequence("t", producer, 0, "a"); offset != 0 || err != nil {
			t.Errorf("the retry of a mirrored batch got offset %d, %v", offset, err)
		}
		if offset, err := dst.produceSequence("t", producer, 40, "b"); offset != 3 || err != nil {
			t.Errorf("a batch after lost ones got offset %d, %v", offset, err)
		}
		if _, err := dst.produceSequence("t", producer, 50, "c"); !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
			t.Errorf("a second gap: %v", err)
		}
		dst.expectCommitted("t", "a", "b")
	})
}

func TestFailbackTruncatesEveryReplicaFirst(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		topics := []string{"t", "compacted"}
		a.createTopic("t", 1)
		a.createTopic("compacted", 1, "cleanup.policy=compact")
		write := func(c *cluster, values ...string) {
			for _, topic := range topics {
				c.produce(topic, 0, values...)
			}
		}
		write(a, "shared")
		b.mirrorAll()
		awaitCopied(a, b, topics...)
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable(topics...)
		write(a, "discarded")
		stranded := a.beginTransaction("txn", "t", "discarded")
		write(b, "new", "newer", "newest")

		late := a.Nodes[2]
		late.Kill()
		wait.For(t, "the failback", func() error {
			_, err := envelope.Call(a.ctx, a.kafka, &adminv1.Request{Operation: &adminv1.Request_ReverseMirror{
				ReverseMirror: &adminv1.ReverseMirrorRequest{Mirror: everything(), Accept: true},
			}})
			return err
		})
		a.awaitImage("the confirmations of the running replicas", func(img *metadata.Image) bool {
			return slices.Equal(img.TopicByName("t").Partitions[0].Mirror().GetUnconfirmed(), []int32{late.ID})
		})
		time.Sleep(5 * time.Second)
		if log, err := readLog(a.Nodes[0], "t", 0); err != nil || len(log.batches) != 1 {
			t.Fatalf("before the last confirmation, a replica has %d batches, %v", len(log.batches), err)
		}
		a.startAll()
		awaitCopied(b, a, topics...)

		// The coordinator must not retry its marker forever.
		must(t, stranded.EndTransaction(a.ctx, kgo.TryAbort))
		a.createTopic("local", 1)
		must(t, a.beginTransaction("txn", "local", "x").EndTransaction(a.ctx, kgo.TryCommit))

		a.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		a.awaitWritable(topics...)
		a.produceWith(a.newClient(), "t", 0, "back")
		a.expectCommitted("t", "shared", "new", "newer", "newest", "back")
	})
}

func TestTheRateLimitApplies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.createTopic("t", 1)
		const records, size, rate = 20, 100 << 10, 100 << 10
		src.produceWith(src.newClient(kgo.ProducerBatchCompression(kgo.NoCompression())), "t", 0, slices.Repeat([]string{strings.Repeat("x", size/2)}, records)...)
		m := everything()
		m.MaxBytesPerSecond = rate
		began := time.Now()
		must(t, dst.tryCreate(m))
		awaitCopied(src, dst, "t")
		if took := time.Since(began); took < (records-3)*time.Second { // in fake time
			t.Errorf("%d bytes at %d per second took %s", records*size, rate, took)
		}
	})
}
