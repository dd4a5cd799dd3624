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

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func (c *cluster) deleteBefore(topic string, offset int64) error {
	resp, err := c.Admin.DeleteRecords(c.Ctx, kadm.Offsets{topic: {0: {Topic: topic, At: offset}}})
	return errors.Join(err, resp.Error())
}

// beginTransaction writes to the first partition of a topic, and leaves the transaction open.
func (c *cluster) beginTransaction(id, topic string, values ...string) *kgo.Client {
	c.T.Helper()
	k := c.NewClient(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	c.Must(k.BeginTransaction())
	c.ProduceWith(k, topic, 0, values...)
	return k
}

// expectCommitted fails unless a read_committed consumer of a topic's first partition starts with these values.
func (c *cluster) expectCommitted(topic string, want ...string) {
	c.T.Helper()
	k := c.NewClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer k.Close()
	ctx, cancel := context.WithTimeout(c.Ctx, time.Minute)
	defer cancel()
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		k.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		c.T.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

// produceSequence sends one record of an idempotent producer until it gets a final result, and returns its offset.
func (c *cluster) produceSequence(topic string, producer int64, sequence int32, value string) (offset int64, err error) {
	builder := record.NewBuilder()
	builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence = producer, 0, sequence
	builder.Add(time.Now().UnixMilli(), nil, []byte(value))
	b, _ := builder.Build()
	wait.For(c.T, "a final result", func() error {
		t := c.Image().TopicByName(topic)
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = -1, 10_000
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: t.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}}}
		resp, failed := req.RequestWith(c.Ctx, c.Kafka.Broker(int(t.Partitions[0].Leader)))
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
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3})
		src.CreateTopic("t", 3, -1)
		src.Produce("t", 0, "deleted", "kept")
		testcluster.Must(t, src.deleteBefore("t", 1))
		dst.mirrorAll()
		codecs := []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
		for i, n := range dst.Nodes {
			n.Kill()
			testcluster.Must(t, src.Stop()) // a new leader epoch
			src.StartAll()
			for j, codec := range codecs {
				src.ProduceWith(src.NewClient(kgo.ProducerBatchCompression(codec)), "t", int32(j%3), strings.Repeat("compressible", 50))
			}
			testcluster.Must(t, src.beginTransaction("txn", "t", fmt.Sprint("in transaction ", i)).EndTransaction(src.Ctx, i != 1))
			awaitCopied(src, dst, "t")
			dst.StartAll()
			awaitCopied(src, dst, "t")
		}
		testcluster.Must(t, src.deleteBefore("t", 8))
		awaitCopied(src, dst, "t")
	})
}

func TestMirroredTopicsAreReadOnly(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Properties: map[string]string{"log.retention.check.interval.ms": "1000"}})
		src.CreateTopic("t", 1, -1, "retention.ms=1000", "segment.ms=1000")
		src.Produce("t", 0, "a")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")

		_, produced := dst.produceSequence("t", 7, 0, "x")
		added, err := dst.Admin.UpdatePartitions(dst.Ctx, 2, "t")
		testcluster.Must(t, err)
		altered, err := dst.Admin.AlterTopicConfigs(dst.Ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, "t")
		testcluster.Must(t, err)
		for what, err := range map[string]error{
			"Produce": produced, "DeleteRecords": dst.deleteBefore("t", 1), "CreatePartitions": added.Error(), "AlterConfigs": altered[0].Err,
		} {
			if !errors.Is(err, kerr.PolicyViolation) {
				t.Errorf("%s: %v", what, err)
			}
		}
		p, err := dst.Nodes[0].Node().Replicas().ByName([]byte("t"), 0)
		testcluster.Must(t, err)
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
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		open := src.beginTransaction("txn", "t", "a")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		written := make(chan error, 1)
		dst.Kafka.Produce(dst.Ctx, &kgo.Record{Topic: "t", Value: []byte("b")}, func(_ *kgo.Record, err error) { written <- err })
		dst.awaitSyncNote("has an open transaction at offset 0", true)
		time.Sleep(10 * time.Second)
		testcluster.Must(t, open.EndTransaction(src.Ctx, kgo.TryCommit))
		testcluster.Must(t, <-written)
		dst.expectCommitted("t", "a", "b")
	})
}

func TestFailoverAbortsTransactionsAndKeepsProducers(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3})
		src.CreateTopic("t", 1, -1)
		const producer = 7
		_, err := src.produceSequence("t", producer, 0, "a")
		testcluster.Must(t, err)
		src.beginTransaction("txn", "t", "aborted")
		dst.mirrorAll()
		awaitCopied(src, dst, "t")
		sourceEpoch := src.Image().TopicByName("t").Partitions[0].LeaderEpoch
		src.Kill()

		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.PowerLoss()
		dst.StartAll()
		dst.awaitWritable("t")
		p := dst.Image().TopicByName("t").Partitions[0]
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
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		topics := []string{"t", "compacted"}
		a.CreateTopic("t", 1, -1)
		a.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
		write := func(c *cluster, values ...string) {
			for _, topic := range topics {
				c.Produce(topic, 0, values...)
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
			_, err := client.Call(a.Ctx, a.Kafka, &adminv1.Request{Operation: &adminv1.Request_ReverseMirror{
				ReverseMirror: &adminv1.ReverseMirrorRequest{Mirror: everything(), Accept: true},
			}})
			return err
		})
		a.AwaitImage("the confirmations of the running replicas", func(img *metadata.Image) bool {
			return slices.Equal(img.TopicByName("t").Partitions[0].Mirror().GetUnconfirmed(), []int32{late.ID})
		})
		wait.For(t, "the report of the offline node", func() error {
			if nodes, err := mirrors.OfflineNodes(a.Ctx, a.Admin, topics...); !slices.Equal(nodes, []int32{late.ID}) {
				return fmt.Errorf("the offline nodes are %v, with the error %v", nodes, err)
			}
			return nil
		})
		time.Sleep(5 * time.Second)
		if log, err := readLog(a.Nodes[0], "t", 0); err != nil || len(log.batches) != 1 {
			t.Fatalf("before the last confirmation, a replica has %d batches, %v", len(log.batches), err)
		}
		a.StartAll()
		awaitCopied(b, a, topics...)

		// The coordinator must not retry its marker forever.
		testcluster.Must(t, stranded.EndTransaction(a.Ctx, kgo.TryAbort))
		a.CreateTopic("local", 1, -1)
		testcluster.Must(t, a.beginTransaction("txn", "local", "x").EndTransaction(a.Ctx, kgo.TryCommit))

		a.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		a.awaitWritable(topics...)
		a.ProduceWith(a.NewClient(), "t", 0, "back")
		a.expectCommitted("t", "shared", "new", "newer", "newest", "back")
	})
}

// A replica that has deleted all records before the cut restarts at offset 0, so it lacks what another one has kept.
func TestAFailbackTakesEmptiedReplicasOutOfTheISR(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		a, b := startPair(t, testcluster.Options{Nodes: 3}, testcluster.Options{})
		a.CreateTopic("t", 1, -1)
		a.Produce("t", 0, "shared")
		b.mirrorAll()
		awaitCopied(a, b, "t")
		b.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		b.awaitWritable("t")
		b.Produce("t", 0, "new")
		var cut kadm.Offsets
		cut.AddOffset("t", 0, 1, -1)
		deleted, err := a.Admin.DeleteRecords(a.Ctx, cut)
		testcluster.Must(t, errors.Join(err, deleted.Error()))

		late := a.Nodes[2]
		late.Kill()
		a.AwaitImage("the fencing", func(img *metadata.Image) bool { return img.Broker(late.ID).Fenced })
		before := a.Image().TopicByName("t").Partitions[0].PartitionEpoch
		wait.For(t, "the failback", func() error {
			_, err := client.Call(a.Ctx, a.Kafka, &adminv1.Request{Operation: &adminv1.Request_ReverseMirror{
				ReverseMirror: &adminv1.ReverseMirrorRequest{Mirror: everything(), Accept: true},
			}})
			return err
		})
		a.AwaitImage("the confirmations of the running replicas", func(img *metadata.Image) bool {
			return slices.Equal(img.TopicByName("t").Partitions[0].Mirror().GetUnconfirmed(), []int32{late.ID})
		})
		// The reversal is one change. A replica that has left the ISR may be back already.
		if changes := a.Image().TopicByName("t").Partitions[0].PartitionEpoch - before; changes < 2 {
			t.Error("no replica has left the ISR")
		}

		a.StartAll()
		awaitCopied(b, a, "t")
		a.AwaitImage("the complete ISR", func(img *metadata.Image) bool { return len(img.TopicByName("t").Partitions[0].ISR) == 3 })
		a.expectCommitted("t", "shared", "new")
	})
}

func TestTheRateLimitApplies(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("t", 1, -1)
		const records, size, rate = 20, 100 << 10, 100 << 10
		src.ProduceWith(src.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression())), "t", 0, slices.Repeat([]string{strings.Repeat("x", size/2)}, records)...)
		m := everything()
		m.MaxBytesPerSecond = rate
		began := time.Now()
		testcluster.Must(t, dst.tryCreate(m))
		awaitCopied(src, dst, "t")
		if took := time.Since(began); took < (records-3)*time.Second { // in fake time
			t.Errorf("%d bytes at %d per second took %s", records*size, rate, took)
		}
	})
}

func TestAFailoverKeepsDeletedInputWhoseResultsAreNotCopied(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		src.CreateTopic("jobs", 2, 1)
		src.CreateTopic("results", 1, 1)
		src.Produce("jobs", 1, "first")
		src.Must(src.Admin.CommitAllOffsets(src.Ctx, "worker", kadm.Offsets{"jobs": {1: {Topic: "jobs", Partition: 1, At: 1, LeaderEpoch: -1}}}))
		dst.mirrorAll()
		dst.Await("the copy of the offset", func() bool {
			offsets, err := dst.Admin.FetchOffsets(dst.Ctx, "worker")
			return err == nil && len(offsets["jobs"]) == 1
		})
		dst.AwaitImage("the end of the first copy", func(img *metadata.Image) bool {
			return img.TopicByName("results").Partitions[0].Mirror().GetProgress().GetSyncedMs() > 0
		})
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE, "results")
		src.Produce("jobs", 0, "second")
		awaitSameOffsets(src, dst, "jobs")
		dst.Await("results that hold the offsets back", func() bool { // a running fetch can precede the pause
			src.Produce("results", 0, "result")
			return strings.Contains(dst.syncNotes(), "OFFSETS_HELD")
		})
		src.commitOffset("worker", "jobs", 1)
		src.Must(src.deleteBefore("jobs", 1))
		dst.awaitSyncNote("the copy keeps them until the offsets of those groups are copied", true)
		if m := mirrors.Of(dst.describe()); m.Topics[0].Partitions[0].DeferredStart != 1 {
			t.Errorf("the description of the input is %+v", m.Topics[0])
		}
		dst.failOver("jobs", "results")
		if start, end := dst.offsets("jobs"); start != 0 || end != 1 {
			t.Errorf("the input has the offsets from %d to %d, want the unprocessed record", start, end)
		}
	})
}

func TestOnlyTheTopicsOfStreamsContinueAfterRecordsThatWereDeletedBeforeTheirCopy(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const repartition, windows = "app-counts-repartition", "app-counts-changelog"
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Nodes: 3})
		topics := []string{repartition, windows, "events"}
		src.CreateTopic(repartition, 1, 1, "retention.ms=-1")
		src.CreateTopic(windows, 1, 1, "cleanup.policy=compact,delete")
		src.CreateTopic("events", 1, 1, "retention.ms=-1")
		for _, topic := range topics {
			src.Produce(topic, 0, "copied")
		}
		src.commitOffset("app", repartition, 1)
		dst.mirrorAll()
		dst.awaitOffset("app", repartition, 1)
		dst.AwaitImage("the end of the first copies", func(img *metadata.Image) bool {
			return !slices.ContainsFunc(topics, func(topic string) bool {
				return img.TopicByName(topic).Partitions[0].Mirror().GetProgress().GetSyncedMs() == 0
			})
		})
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		for _, topic := range topics {
			src.Produce(topic, 0, "processed")
			src.Produce(topic, 0, "pending")
			src.Must(src.deleteBefore(topic, 2))
		}
		src.commitOffset("app", repartition, 2)
		dst.change(clusterv1.ChangeMirror_ACTION_RESUME)
		wantText(t, dst.awaitState("events", clusterv1.MirrorState_MIRROR_STATE_STOPPED), "expired offsets 1 to 1")
		awaitSameOffsets(src, dst, repartition)
		awaitSameOffsets(src, dst, windows)
		dst.awaitOffset("app", repartition, 2)
		dst.failOver(repartition, windows)
		dst.wantCommittedKeys(repartition, "pending")
		dst.wantCommittedKeys(windows, "pending")
	})
}

func TestACopyKeepsItsTombstonesWhileOffsetsWait(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		cleaning := testcluster.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "200"}}
		src, dst := startPair(t, cleaning, cleaning)
		src.CreateTopic("users", 1, 1, "cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0", "delete.retention.ms=10000")
		src.CreateTopic("index", 1, 1)
		src.Produce("users", 0, "bob")
		src.commitOffset("indexer", "users", 1)
		dst.mirrorAll()
		dst.awaitOffset("indexer", "users", 1)
		dst.AwaitImage("the end of the first copy", func(img *metadata.Image) bool {
			return img.TopicByName("index").Partitions[0].Mirror().GetProgress().GetSyncedMs() > 0
		})
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE, "index")
		dst.Await("results that hold the offsets back", func() bool {
			src.Produce("index", 0, "result")
			return strings.Contains(dst.syncNotes(), "OFFSETS_HELD")
		})
		src.Must(src.Kafka.ProduceSync(src.Ctx, &kgo.Record{Topic: "users", Key: []byte("bob")}).FirstErr())
		hasPurged := func(c *cluster) bool {
			src.Produce("users", 0, "ann")
			time.Sleep(time.Second)
			return c.Nodes[0].Node().Replicas().Directories().Log("users", 0).PurgeOffset() > 1
		}
		src.Await("the purge at the source", func() bool { return hasPurged(src) })
		for range 30 {
			if hasPurged(dst) {
				t.Fatal("the copy has purged the tombstone")
			}
		}
		dst.change(clusterv1.ChangeMirror_ACTION_RESUME, "index")
		dst.Await("the purge in the copy", func() bool { return hasPurged(dst) })
	})
}

func TestAPausedCopyKeepsItsTombstones(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "200"}})
		src.CreateTopic("users", 1, 1, "cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0", "delete.retention.ms=60000")
		src.Must(src.Kafka.ProduceSync(src.Ctx, &kgo.Record{Topic: "users", Key: []byte("bob")}).FirstErr())
		dst.mirrorAll()
		time.Sleep(5 * time.Second)
		src.Produce("users", 0, "ann")
		awaitSameOffsets(src, dst, "users")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		time.Sleep(5 * time.Minute)
		log := dst.Nodes[0].Node().Replicas().Directories().Log("users", 0)
		if log.PurgeOffset() > 0 {
			t.Fatal("the copy has purged the tombstone")
		}
		dst.change(clusterv1.ChangeMirror_ACTION_RESUME)
		dst.Await("the purge", func() bool {
			src.Produce("users", 0, "ann")
			time.Sleep(5 * time.Second)
			return log.PurgeOffset() > 0
		})
	})
}
