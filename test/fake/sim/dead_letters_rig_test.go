package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/wire"
)

const (
	jobs     = "jobs" // the source topic and its share group
	deadJobs = "dlq.jobs"

	deadLetterTopic = "errors.deadletterqueue.topic.name"
	deadLetterOptIn = "errors.deadletterqueue.group.enable"
	deadLetterCopy  = "errors.deadletterqueue.copy.record.enable"
)

// jobQueue is a share group with the dead-letter topic deadJobs, on a partition that node 1 leads.
type jobQueue struct {
	t   *testing.T
	ctx context.Context //nolint:containedctx // the test's deadline
	c   *testcluster.Cluster
	k   *kgo.Client
}

func withJobQueue(t *testing.T, nodes int, test func(q *jobQueue)) {
	testcluster.Run(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{
			Nodes: nodes, Rand: rand.New(rand.NewPCG(1, 1)), Flush: time.Millisecond, RaftWrite: time.Millisecond,
			Properties: map[string]string{
				"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
				"group.share.heartbeat.interval.ms": "500", "group.share.min.heartbeat.interval.ms": "500",
			},
		})
		defer c.Close()
		c.Start()
		awaitAll(t, c, "formation")
		ctx, cancel := withTimeout(3 * time.Minute)
		defer cancel()
		q := &jobQueue{t, ctx, c, c.Client(clientHost)}
		defer q.k.Close()
		q.create(jobs, []int32{1, 2, 3}[:nodes])
		q.setGroup("share.auto.offset.reset", "earliest")
		q.setGroup(deadLetterTopic, deadJobs)
		test(q)
	})
}

func (q *jobQueue) must(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

// create creates a topic of one partition, with settings of the form name=value.
func (q *jobQueue) create(name string, replicas []int32, settings ...string) {
	q.t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(q.ctx, q.k)
	q.must(err)
	q.must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

func (q *jobQueue) set(kind kmsg.ConfigResourceType, resource, name, value string) error {
	q.t.Helper()
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: resource, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}}
	resp, err := req.RequestWith(q.ctx, q.k)
	q.must(err)
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

func (q *jobQueue) setGroup(name, value string) {
	q.t.Helper()
	q.must(q.set(kmsg.ConfigResourceTypeGroupConfig, jobs, name, value))
}

// produce writes one record per value, with its index as the key.
func (q *jobQueue) produce(values ...string) {
	q.t.Helper()
	var records []*kgo.Record
	for i, v := range values {
		records = append(records, &kgo.Record{Topic: jobs, Key: []byte(strconv.Itoa(i)), Value: []byte(v)})
	}
	q.must(q.k.ProduceSync(q.ctx, records...).FirstErr())
}

// acknowledge joins the group, acknowledges a number of deliveries, and leaves.
func (q *jobQueue) acknowledge(deliveries int, status kgo.AckStatus) {
	q.t.Helper()
	k := q.c.Client(clientHost, kgo.ShareGroup(jobs), kgo.ConsumeTopics(jobs), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				q.t.Errorf("acknowledgement: %v", err)
			}
		}))
	defer k.Close()
	for deliveries > 0 {
		fetches := k.PollFetches(q.ctx)
		q.must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { r.Ack(status) })
		q.must(k.FlushAcks(q.ctx))
		deliveries -= fetches.NumRecords()
	}
}

// letters waits for the dead letters of the first n offsets, and returns them by source offset.
func (q *jobQueue) letters(topic string, n int) map[int]*kgo.Record {
	q.t.Helper()
	k := q.c.Client(clientHost, kgo.ConsumeTopics(topic))
	defer k.Close()
	letters := map[int]*kgo.Record{}
	for len(letters) < n {
		if q.ctx.Err() != nil {
			q.t.Fatalf("%s has %d of %d dead letters", topic, len(letters), n)
		}
		k.PollFetches(q.ctx).EachRecord(func(r *kgo.Record) {
			offset, err := strconv.Atoi(string(r.Headers[2].Value))
			q.must(err)
			letters[offset] = r
		})
	}
	return letters
}

func (q *jobQueue) wantEmpty(topic string) {
	q.t.Helper()
	ends, err := kadm.NewClient(q.k).ListEndOffsets(q.ctx, topic)
	q.must(err)
	if end := ends[topic][0]; end.Offset != 0 {
		q.t.Fatalf("%s is not empty: %+v", topic, end)
	}
}

// await polls until the text of a value contains want.
func (q *jobQueue) await(want string, value func() (any, error)) {
	q.t.Helper()
	last := ""
	for ; q.ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		v, err := value()
		if err == nil && strings.Contains(fmt.Sprint(v), want) {
			return
		}
		if q.ctx.Err() == nil {
			last = fmt.Sprint(v, err)
		}
	}
	q.t.Fatalf("got %s, want %s", last, want)
}

// awaitStuck waits until node 1 reports the queue with a cause.
func (q *jobQueue) awaitStuck(topic, cause string) {
	q.t.Helper()
	q.await("[{jobs jobs 0 "+topic+" "+cause, q.stuck)
}

// stuck returns what node 1 reports to "cluster status".
func (q *jobQueue) stuck() (any, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.UnknownTags.Set(wire.TagStuckQueues, []byte{})
	resp, err := req.RequestWith(q.ctx, q.k.Broker(1))
	if err != nil {
		return nil, err
	}
	var stuck []wire.StuckQueue
	encoded, _ := wire.Tag(&resp.UnknownTags, wire.TagStuckQueues)
	q.must(json.Unmarshal(encoded, &stuck))
	return stuck, nil
}

// awaitStart waits for the group's stored start offset.
func (q *jobQueue) awaitStart(want int) {
	q.t.Helper()
	q.await(fmt.Sprint([]int{want}), func() (any, error) {
		req := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: jobs}}}
		k := q.c.Client(clientHost) // for this request, kgo keeps a cached coordinator that it cannot dial
		defer k.Close()
		resp, err := req.RequestWith(q.ctx, k)
		if err != nil {
			return nil, err
		}
		var starts []int64
		for _, t := range resp.Groups[0].Topics {
			starts = append(starts, t.Partitions[0].StartOffset)
		}
		return starts, nil
	})
}
