package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/wire"
)

// coldTopic is the topic jobs with 8 records in segments of 3. The store alone has those below coldEnd.
type coldTopic struct {
	*jobQueue
	store *storetest.Faults
	times []int64 // of the records; the greatest is at offset 1
}

const coldEnd = 6

func withColdTopic(t *testing.T, nodes int, test func(q *coldTopic)) {
	withTieredCluster(t, nodes, func(q *coldTopic) {
		q.create(jobs, []int32{1, 2, 3}[:nodes], "remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=1")
		for offset, minutes := range []time.Duration{60, 10, 50, 20, 40, 40, 30, 30} {
			q.times = append(q.times, time.Now().Add(-minutes*time.Minute).UnixMilli())
			q.write(strconv.Itoa(offset), time.UnixMilli(q.times[offset]))
		}
		q.await(fmt.Sprint(coldEnd), func() (any, error) { return q.list(-4).Offset, nil })
		test(q)
	})
}

func withTieredCluster(t *testing.T, nodes int, test func(q *coldTopic)) {
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewFaults(storetest.NewMem())
		c := testcluster.New(t, testcluster.Options{
			Nodes: nodes, Rand: rand.New(rand.NewPCG(1, 1)), Store: store, Racks: []string{"a", "b", "c"}[:nodes],
			Properties: map[string]string{
				"remote.storage.url": "file:///store", "remote.log.manager.task.interval.ms": "500",
				"log.retention.check.interval.ms": "500", "log.initial.task.delay.ms": "0", "log.cleaner.backoff.ms": "500",
				"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
			},
		})
		defer c.Close()
		c.Start()
		awaitAll(t, c, "formation")
		ctx, cancel := withTimeout(3 * time.Minute)
		defer cancel()
		k := c.Client(clientHost, kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer k.Close()
		test(&coldTopic{jobQueue: &jobQueue{t, ctx, c, k}, store: store})
	})
}

func (q *coldTopic) write(key string, at time.Time) {
	q.t.Helper()
	q.must(q.k.ProduceSync(q.ctx, &kgo.Record{Topic: jobs, Key: []byte(key), Value: make([]byte, 300_000), Timestamp: at}).FirstErr())
}

func (q *coldTopic) list(timestamp int64, committed ...int64) kmsg.ListOffsetsResponseTopicPartition {
	q.t.Helper()
	p := kmsg.ListOffsetsRequestTopicPartition{Timestamp: timestamp, CurrentLeaderEpoch: -1}
	for _, offset := range committed {
		wire.SetBacklogAgeTag(&p.UnknownTags, offset)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.TimeoutMillis, req.Topics = 3000, []kmsg.ListOffsetsRequestTopic{{Topic: jobs, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(q.ctx, q.k.Broker(1))
	q.must(err)
	return resp.Topics[0].Partitions[0]
}

// fetch reads topics from an offset, as a consumer in the node's rack. It also returns how long that took.
func (q *coldTopic) fetch(node int, offset int64, wait time.Duration, topics ...string) (parts []kmsg.FetchResponseTopicPartition, took time.Duration) {
	q.t.Helper()
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.MinBytes, req.MaxWaitMillis, req.Rack = 1, int32(wait.Milliseconds()), "abc"[node-1:node]
	p.FetchOffset, p.PartitionMaxBytes = offset, 400_000
	for _, name := range topics {
		id := q.c.Node(1).Node().Image().TopicByName(name).ID
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{p}})
	}
	began := time.Now()
	resp, err := req.RequestWith(q.ctx, q.k.Broker(node))
	q.must(err)
	for _, t := range resp.Topics {
		parts = append(parts, t.Partitions...)
	}
	return parts, time.Since(began)
}

// wantBatch checks that a fetch returns exactly one batch with records, as soon as it is downloaded.
func (q *coldTopic) wantBatch(node int, from, base int64) {
	q.t.Helper()
	parts, took := q.fetch(node, from, 5*time.Second, jobs)
	b, rest, err := record.Next(parts[0].RecordBatches)
	if err != nil || b.BaseOffset() != base || b.Count() != 1 || len(rest) > 1000 || took > time.Second {
		q.t.Fatalf("node %d, offset %d: %d bytes with code %d after %v, want the batch at %d", node, from, len(parts[0].RecordBatches), parts[0].ErrorCode, took, base)
	}
}

func TestRemoteRecordsOnLeaderAndFollower(t *testing.T) {
	withColdTopic(t, 3, func(q *coldTopic) {
		q.store.Inject(storetest.Rule{Ops: storetest.Get, Mode: storetest.Slow, Delay: 50 * time.Millisecond})
		time.Sleep(time.Second) // the followers' retention
		for _, node := range []int{1, 2} {
			before := q.store.Bytes(storetest.Get)
			for offset := range int64(len(q.times)) {
				q.wantBatch(node, offset, offset)
			}
			if q.store.Bytes(storetest.Get)-before < coldEnd*300_000 {
				q.t.Errorf("node %d did not read from the store", node)
			}
		}
	})
}

func TestRemoteHangDelaysNoOtherPartition(t *testing.T) {
	withColdTopic(t, 1, func(q *coldTopic) {
		q.create("hot", []int32{1})
		q.must(q.k.ProduceSync(q.ctx, &kgo.Record{Topic: "hot"}).FirstErr())
		q.store.Inject(storetest.Rule{Ops: storetest.All, Mode: storetest.Hang})
		if parts, took := q.fetch(1, 0, 5*time.Second, jobs, "hot"); parts[0].ErrorCode != 0 || len(parts[1].RecordBatches) == 0 || took > 10*time.Millisecond {
			q.t.Errorf("after %v: %+v", took, parts)
		}
		q.wantBatch(1, coldEnd, coldEnd)
		began := time.Now()
		if r := q.list(0); r.ErrorCode != kerr.RequestTimedOut.Code || time.Since(began).Round(time.Second) != 3*time.Second {
			q.t.Errorf("search after %v: %+v", time.Since(began), r)
		}
		r := q.list(-1, 0)
		if age, _ := wire.BacklogAgeTag(&r.UnknownTags); r.Offset != 8 || age != -1 {
			q.t.Errorf("end offset %d and age %d, want 8 and unknown", r.Offset, age)
		}
	})
}

func TestRemoteTruncatedObjectIsADelayedRetriableError(t *testing.T) {
	withColdTopic(t, 1, func(q *coldTopic) {
		intact := map[string][]byte{}
		for o, err := range q.store.List(q.ctx, "") {
			if q.must(err); strings.HasSuffix(o.Key, ".data") {
				intact[o.Key], err = objectstore.ReadAll(q.ctx, q.store, o.Key, o.Size)
				q.must(err)
				q.must(objectstore.PutBytes(q.ctx, q.store, o.Key, intact[o.Key][:o.Size-1]))
			}
		}
		for _, wait := range []time.Duration{0, 0, 5 * time.Second} {
			if parts, took := q.fetch(1, 0, wait, jobs); parts[0].ErrorCode != kerr.KafkaStorageError.Code || took < 500*time.Millisecond {
				q.t.Fatalf("after %v: %+v", took, parts)
			}
		}
		if r := q.list(0); r.ErrorCode != kerr.KafkaStorageError.Code {
			q.t.Errorf("search: %+v", r)
		}
		q.await("the object is truncated", func() (any, error) { return q.status() })
		for key, p := range intact {
			q.must(objectstore.PutBytes(q.ctx, q.store, key, p))
		}
		time.Sleep(time.Second)
		q.wantBatch(1, 0, 0)
	})
}

func TestRemoteListOffsetsAndLag(t *testing.T) {
	withColdTopic(t, 1, func(q *coldTopic) {
		expect := func(offsets map[int64]int64) {
			q.t.Helper()
			for timestamp, want := range offsets {
				if r := q.list(timestamp); r.ErrorCode != 0 || r.Offset != want {
					q.t.Errorf("timestamp %d: %+v, want offset %d", timestamp, r, want)
				}
			}
		}
		deleteBelow := func(offset int64) {
			_, err := kadm.NewClient(q.k).DeleteRecords(q.ctx, kadm.OffsetsList{{Topic: jobs, At: offset}}.Offsets())
			q.must(err)
		}
		expect(map[int64]int64{-1: 8, -2: 0, -3: 1, -4: 6, -5: 5, -6: 6, 0: 0, q.times[6]: 1, q.times[1] + 1: -1})
		r := q.list(-1, 2)
		if age, _ := wire.BacklogAgeTag(&r.UnknownTags); age/60_000 != 50 {
			q.t.Errorf("the age at offset 2 is %d ms", age)
		}
		q.must(kadm.NewClient(q.k).CommitAllOffsets(q.ctx, "g", kadm.OffsetsList{{Topic: jobs, At: 3}}.Offsets()))
		families, err := q.c.Node(1).Series().Gather()
		q.must(err)
		var seconds float64
		for _, f := range families {
			if f.GetName() == "chronik_consumergroup_lag_seconds" {
				seconds = f.GetMetric()[0].GetGauge().GetValue()
			}
		}
		if int(seconds)/60 != 20 {
			q.t.Errorf("the lag at offset 3 is %v s", seconds)
		}

		deleteBelow(2)
		expect(map[int64]int64{-2: 2, -3: 3, 0: 2, q.times[6]: 3})
		if parts, _ := q.fetch(1, 1, 0, jobs); parts[0].ErrorCode != kerr.OffsetOutOfRange.Code {
			q.t.Errorf("a deleted offset: code %d", parts[0].ErrorCode)
		}
		deleteBelow(4)
		expect(map[int64]int64{q.times[6]: 6})
		deleteBelow(7)
		expect(map[int64]int64{-2: 7, -3: 7, -4: 7, -5: 5, -6: 7})
	})
}

func TestRemoteShareGroupAndDeadLetters(t *testing.T) {
	withColdTopic(t, 1, func(q *coldTopic) {
		q.store.Inject(storetest.Rule{Ops: storetest.Get, Mode: storetest.Slow, Delay: 300 * time.Millisecond})
		q.setGroup("share.auto.offset.reset", "by_duration:PT55M")
		q.setGroup(deadLetterTopic, deadJobs)
		q.setGroup(deadLetterCopy, "true")
		q.acknowledge(7, kgo.AckReject)

		q.must(q.c.Node(1).Stop()) // the letters need a new download
		q.c.Start()
		awaitAll(q.t, q.c, "the restart")
		q.create(deadJobs, []int32{1}, deadLetterOptIn+"=true")
		for offset, r := range q.letters(deadJobs, 7) {
			if offset == 0 || string(r.Key) != strconv.Itoa(offset) || len(r.Value) != 300_000 {
				q.t.Errorf("the dead letter of offset %d has key %q and %d bytes", offset, r.Key, len(r.Value))
			}
		}
	})
}

func TestRemoteGapsOfAFormerlyCompactedTopic(t *testing.T) {
	withTieredCluster(t, 1, func(q *coldTopic) {
		q.create(jobs, []int32{1}, "cleanup.policy=compact", "segment.bytes=1048576", "min.cleanable.dirty.ratio=0")
		for _, key := range "axxxxxbxxc" {
			q.write(string(key), time.Now())
		}
		q.await("true", func() (any, error) {
			parts, _ := q.fetch(1, 7, 0, jobs)
			return record.Batch(parts[0].RecordBatches).BaseOffset() == 8, nil
		})
		for _, s := range [][2]string{{"cleanup.policy", "delete"}, {"remote.storage.enable", "true"}, {"local.retention.bytes", "1"}} {
			q.must(q.set(kmsg.ConfigResourceTypeTopic, jobs, s[0], s[1]))
		}
		q.await("true", func() (any, error) { return q.list(-4).Offset >= 9, nil })
		kept := []int64{0, 6, 8, 9}
		for from := range int64(10) {
			next, _ := slices.BinarySearch(kept, from)
			q.wantBatch(1, from, kept[next])
		}
	})
}
