package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// quickShareGroups are the flags of nodes that assign partitions to share consumers within a second.
var quickShareGroups = []string{
	"-o", "group.share.min.heartbeat.interval.ms=500", "-o", "group.share.heartbeat.interval.ms=500",
	"-o", "group.share.assignment.interval.ms=0", "-o", "group.share.min.record.lock.duration.ms=2000",
}

const (
	queueTopic      = "jobs"
	deadLetterTopic = "dlq.jobs"
	queuePartitions = 3
	renewingGroup   = "explicit-batch_optimized-renew"
)

// shareGroups are named as java/clients/ShareWorker.java expects.
var shareGroups = []string{
	"implicit-batch_optimized", "implicit-record_limit", "explicit-batch_optimized", "explicit-record_limit", renewingGroup,
}

// TestJavaShareConsumer runs a group in each mode of the Java share consumer. Each node is killed in turn while
// records are in flight and a lock is being renewed.
func TestJavaShareConsumer(t *testing.T) {
	t.Parallel()
	q := newQueueFixture(t, 3, shareGroups)
	args := append([]string{strings.Join(q.Bootstrap(), ","), queueTopic}, shareGroups...)
	stop := startMemberProcess(t, javaCommand(context.Background(), t, kafka.Clients, append([]string{"ShareWorker"}, args...)...),
		memberSpec{got: func(r record) { q.add(r.value) }})
	q.produceJobs()
	q.await("lag 0", q.drained)

	for _, n := range q.Nodes {
		slow := &kgo.Record{Topic: queueTopic, Partition: q.partitionLedBy(n), Value: []byte("renew")}
		q.produce(slow)
		q.awaitEvent(renewingGroup, "renew", slow)
		q.produceJobs()
		n.Kill9()
		q.produceJobs()
		q.awaitEvent(renewingGroup, "accept", slow)
		q.await("lag 0", q.drained)
		if err := errors.Join(n.Start(), n.WaitReady(patient(t))); err != nil {
			t.Fatal(err)
		}
	}
	stop()
	q.readDeadLetters()
	for _, group := range shareGroups {
		q.verify(group)
	}
}

// queueFixture is a cluster with a topic that all of its groups consume.
type queueFixture struct {
	*proctest.Cluster
	t        *testing.T
	k        *kgo.Client
	admin    *kadm.Client
	groups   []string
	produced []*kgo.Record

	mu     sync.Mutex
	events map[string]int // by "group event partition offset"
}

// newQueueFixture gives the groups further settings of the form name=value.
func newQueueFixture(t *testing.T, nodes int, groups []string, settings ...string) *queueFixture {
	cl := proctest.Run(t, proctest.Config{Nodes: nodes, Args: append([]string{
		"-o", "offsets.topic.num.partitions=3", "-o", "share.coordinator.state.topic.num.partitions=3",
		"-o", "group.share.record.lock.duration.ms=2000", "-o", "group.share.delivery.count.limit=10",
	}, quickShareGroups...)})
	k, err := kgo.NewClient(kgo.SeedBrokers(cl.Bootstrap()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	q := &queueFixture{Cluster: cl, t: t, k: k, admin: kadm.NewClient(k), groups: groups, events: map[string]int{}}
	ctx := patient(t)
	if _, err := q.admin.CreateTopic(ctx, 1, int16(nodes), map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, deadLetterTopic); err != nil {
		t.Fatal(err)
	}
	q.await("the groups' settings", func(ctx context.Context) error { return q.configureGroups(ctx, settings) })
	if _, err := q.admin.CreateTopic(ctx, queuePartitions, int16(nodes), nil, queueTopic); err != nil {
		t.Fatal(err)
	}
	return q
}

func (q *queueFixture) configureGroups(ctx context.Context, settings []string) error {
	configs := []kmsg.IncrementalAlterConfigsRequestResourceConfig{
		{Name: "share.auto.offset.reset", Value: new("earliest")},
		{Name: "errors.deadletterqueue.topic.name", Value: new(deadLetterTopic)},
	}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		configs = append(configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for _, group := range q.groups {
		req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, Configs: configs,
		})
	}
	resp, err := req.RequestWith(ctx, q.k)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		err = cmp.Or(err, kerr.ErrorForCode(r.ErrorCode))
	}
	return err
}

func (q *queueFixture) add(event string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.events[event]++
}

func (q *queueFixture) count(group, event string, r *kgo.Record) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.events[fmt.Sprintf("%s %s %d %d", group, event, r.Partition, r.Offset)]
}

func (q *queueFixture) produce(records ...*kgo.Record) {
	q.t.Helper()
	if err := q.k.ProduceSync(patient(q.t), records...).FirstErr(); err != nil {
		q.t.Fatal(err)
	}
	q.produced = append(q.produced, records...)
}

// produceJobs writes to each partition a batch that exceeds max.poll.records.
func (q *queueFixture) produceJobs() {
	q.t.Helper()
	values := []string{"accept", "release", "accept", "accept", "reject"}
	var records []*kgo.Record
	for i := range 20 * queuePartitions {
		records = append(records, &kgo.Record{Topic: queueTopic, Partition: int32(i % queuePartitions), Value: []byte(values[i%len(values)])})
	}
	q.produce(records...)
}

func (q *queueFixture) await(what string, check func(context.Context) error) {
	q.t.Helper()
	ctx, began := patient(q.t), time.Now()
	for err := check(ctx); err != nil; err = check(ctx) {
		if time.Sleep(100 * time.Millisecond); time.Since(began) > proctest.Patience {
			q.t.Fatalf("timed out waiting for %s: %v", what, err)
		}
	}
}

func (q *queueFixture) awaitEvent(group, event string, r *kgo.Record) {
	q.t.Helper()
	q.await("a confirmed "+event, func(context.Context) error {
		if q.count(group, event, r) == 0 {
			return fmt.Errorf("%s has polled offset %d of partition %d %d times", group, r.Offset, r.Partition, q.count(group, "deliver", r))
		}
		return nil
	})
}

// partitionLedBy waits for complete ISRs, and returns a partition of the queue that the node leads, or 0.
func (q *queueFixture) partitionLedBy(n *proctest.Node) (index int32) {
	q.t.Helper()
	q.await("complete ISRs", func(ctx context.Context) error {
		topics, err := q.admin.ListTopicsWithInternal(ctx)
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) < len(q.Nodes) {
				err = fmt.Errorf("%s-%d has the ISR %v", p.Topic, p.Partition, p.ISR)
			}
			if p.Topic == queueTopic && int(p.Leader) == n.ID {
				index = p.Partition
			}
		})
		return err
	})
	return index
}

// drained returns an error unless every group has finished all records.
func (q *queueFixture) drained(ctx context.Context) error {
	// A new client, because franz-go keeps sending this request to a dead coordinator until it refreshes its metadata.
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(q.Bootstrap()...), kgo.RetryTimeout(time.Second))
	if err != nil {
		return err
	}
	defer admin.Close()
	described, err := admin.DescribeShareGroupOffsets(ctx, q.groups...)
	if err != nil {
		return err
	}
	for _, group := range q.groups {
		for _, r := range q.produced {
			if o := described[group].Offsets[queueTopic][r.Partition]; o.StartOffset <= r.Offset || o.Lag != 0 {
				return fmt.Errorf("offset %d of partition %d is not finished: %+v", r.Offset, r.Partition, described[group])
			}
		}
	}
	return nil
}

// readDeadLetters adds the event "dead-letter" for each record of the dead-letter topic.
func (q *queueFixture) readDeadLetters() {
	q.t.Helper()
	err := readToEnd(patient(q.t), q.Bootstrap(), deadLetterTopic, func(r *kgo.Record) {
		headers := map[string][]byte{}
		for _, h := range r.Headers {
			headers[strings.TrimPrefix(h.Key, "__dlq.errors.")] = h.Value
		}
		q.add(fmt.Sprintf("%s dead-letter %s %s", headers["group"], headers["partition"], headers["offset"]))
	})
	if err != nil {
		q.t.Fatal(err)
	}
}

// verify checks what became of each record. A kill can lose the confirmation of an acknowledgment that took effect.
func (q *queueFixture) verify(group string) {
	explicit, confirmed := strings.HasPrefix(group, "explicit"), 0
	for _, r := range q.produced {
		deliveries, letters := q.count(group, "deliver", r), q.count(group, "dead-letter", r)
		final := q.count(group, "accept", r) + q.count(group, "reject", r)
		rejects := explicit && string(r.Value) == "reject"
		if deliveries <= q.count(group, "release", r) || final > 1 || rejects != (letters > 0) {
			q.t.Errorf("%s: record %q at offset %d of partition %d has %d deliveries, %d final acknowledgments and %d dead letters",
				group, r.Value, r.Offset, r.Partition, deliveries, final, letters)
		}
		confirmed += final
	}
	if q.t.Logf("%s: %d of %d records were confirmed", group, confirmed, len(q.produced)); confirmed == 0 {
		q.t.Fail()
	}
	large := q.count(group, "exceed-limit", &kgo.Record{Partition: -1, Offset: -1})
	if strings.Contains(group, "record_limit") != (large == 0) {
		q.t.Errorf("%s: %d polls exceeded max.poll.records", group, large)
	}
}
