package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// Work in flight, which fixtures have from 0.3.0 on.
const (
	ledger = "ledger" // a committed, an aborted and an open transaction
	jobs   = "jobs"   // a share group has accepted the even offsets and released the odd ones
	events = "events" // its last records are only in the write-ahead log

	eventPartitions = 4
	jobCount        = 6

	transactionalID = "till"
	memberID        = "member"
	consumerGroup   = "shipping"
	streamsGroup    = "counting"
	shareGroup      = "workers"
	pendingGroup    = "auditing" // its offset is part of the open transaction
)

// inFlight starts work on an earlier release, and continues it on this version.
type inFlight struct {
	t       *testing.T
	ctx     context.Context
	clients clients
	k       *kgo.Client
	adm     *kadm.Client
}

func newInFlight(ctx context.Context, t *testing.T, c clients) *inFlight {
	k := c(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())
	return &inFlight{t, ctx, c, k, kadm.NewClient(k)}
}

func (f *inFlight) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *inFlight) start(replicas int16) {
	for topic, partitions := range map[string]int32{ledger: 1, jobs: 1, events: eventPartitions} {
		_, err := f.adm.CreateTopic(f.ctx, partitions, replicas, map[string]*string{"retention.ms": new("-1")}, topic)
		f.check(err)
	}
	f.produceEvents("in the segment")
	f.startTransactions()
	f.startQueue()
	f.joinGroups()
}

// produceEvents writes to all partitions together, so that they share a flush.
func (f *inFlight) produceEvents(value string) {
	produced := kgo.AbortingFirstErrPromise(f.k)
	for p := range int32(eventPartitions) {
		f.k.Produce(f.ctx, &kgo.Record{Topic: events, Partition: p, Value: []byte(value)}, produced.Promise())
	}
	f.check(errors.Join(f.k.Flush(f.ctx), produced.Err()))
}

// writeAhead appends records through the write-ahead log of the node in dir. Once the node is dead, cutPower removes
// them from their segments, which were not synced yet.
func (f *inFlight) writeAhead(dir string) (cutPower func()) {
	sizes := map[string]int64{}
	for p := range eventPartitions {
		path := filepath.Join(dir, fmt.Sprintf("%s-%d", events, p), "00000000000000000000.log")
		info, err := os.Stat(path)
		f.check(err)
		sizes[path] = info.Size()
	}
	f.produceEvents("only in the write-ahead log")
	return func() {
		for path, size := range sizes {
			f.check(os.Truncate(path, size))
		}
	}
}

func (f *inFlight) startTransactions() {
	k := f.clients(kgo.TransactionalID(transactionalID), kgo.TransactionTimeout(15*time.Minute), kgo.DefaultProduceTopic(ledger))
	defer k.Close()
	for _, outcome := range []string{"committed", "aborted", "open"} {
		f.check(k.BeginTransaction())
		f.check(k.ProduceSync(f.ctx, kgo.StringRecord(outcome)).FirstErr())
		if outcome != "open" {
			f.check(k.EndTransaction(f.ctx, outcome == "committed"))
		}
	}
	id, epoch, err := k.ProducerID(f.ctx)
	f.check(err)
	topics, err := f.adm.ListTopics(f.ctx, orders)
	f.check(err)
	commit := kmsg.TxnOffsetCommitRequest{
		TransactionalID: transactionalID, Group: pendingGroup, ProducerID: id, ProducerEpoch: epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: orders, TopicID: topics[orders].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 17, LeaderEpoch: -1}},
		}},
	}
	resp, err := commit.RequestWith(f.ctx, k)
	f.check(err)
	f.check(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

func (f *inFlight) startQueue() {
	f.check(setGroupConfig(f.ctx, f.k, shareGroup, "share.auto.offset.reset", "earliest"))
	for i := range jobCount {
		f.k.Produce(f.ctx, &kgo.Record{Topic: jobs, Value: fmt.Appendf(nil, "job %d", i)}, nil)
	}
	f.check(f.k.Flush(f.ctx))
	k := f.clients(kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(jobs))
	defer k.Close()
	for _, r := range f.poll(k, jobCount) {
		r.Ack([]kgo.AckStatus{kgo.AckAccept, kgo.AckRelease}[r.Offset%2])
	}
}

func setGroupConfig(ctx context.Context, k *kgo.Client, group, name, value string) error {
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}}
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

func (f *inFlight) poll(k *kgo.Client, n int) (records []*kgo.Record) {
	for len(records) < n {
		fetches := k.PollFetches(f.ctx)
		f.check(fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

func (f *inFlight) coordinator(group string) *kgo.Broker {
	return f.k.Broker(int(f.adm.FindGroupCoordinators(f.ctx, group)[group].NodeID))
}

// joinGroups gives a consumer group and a streams group one member each, which never leaves.
func (f *inFlight) joinGroups() {
	consumer := kmsg.ConsumerGroupHeartbeatRequest{
		Group: consumerGroup, MemberID: memberID, RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: []string{orders},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	wait.For(f.t, "the consumer's assignment", func() error {
		resp, err := consumer.RequestWith(f.ctx, f.k)
		f.check(err)
		if consumer.MemberEpoch = resp.MemberEpoch; resp.Assignment == nil || len(resp.Assignment.Topics) == 0 {
			return fmt.Errorf("response %+v", resp)
		}
		return nil
	})
	streams := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	streams.Group, streams.MemberID, streams.ProcessID, streams.RebalanceTimeoutMillis = streamsGroup, memberID, new("process"), 60_000
	streams.ActiveTasks, streams.StandbyTasks, streams.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	streams.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{orders}}},
	}
	wait.For(f.t, "the streams tasks", func() error {
		resp, err := streams.RequestWith(f.ctx, f.coordinator(streamsGroup))
		f.check(err)
		if streams.MemberEpoch, streams.Topology = resp.MemberEpoch, nil; len(resp.ActiveTasks) == 0 {
			return fmt.Errorf("response %+v", resp)
		}
		return nil
	})
}

// finish checks that the work of start has survived, and completes it.
func (f *inFlight) finish() {
	f.checkMembers()
	f.finishTransaction()
	f.expect([]string{"job 1", "job 3", "job 5"}, kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(jobs))
}

func (f *inFlight) checkMembers() {
	all := []int32{0, 1, 2}
	consumers, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: []string{consumerGroup}}).RequestWith(f.ctx, f.k)
	f.check(err)
	if g := consumers.Groups[0]; g.State != "Stable" || !slices.Equal(g.Members[0].Assignment.TopicPartitions[0].Partitions, all) {
		f.t.Errorf("the consumer group lost its assignment: %+v", g)
	}
	streams, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{streamsGroup}}).RequestWith(f.ctx, f.coordinator(streamsGroup))
	f.check(err)
	if g := streams.Groups[0]; g.State != "Stable" || !slices.Equal(g.Members[0].Assignment.ActiveTasks[0].Partitions, all) {
		f.t.Errorf("the streams group lost its assignment: %+v", g)
	}
}

func (f *inFlight) finishTransaction() {
	const openAt = 4 // after two records and their markers
	stable, err := f.adm.ListCommittedOffsets(f.ctx, ledger)
	if got := stable[ledger][0].Offset; err != nil || got != openAt {
		f.t.Errorf("the last stable offset is %d, want %d; error %v", got, openAt, err)
	}
	described, err := f.adm.DescribeTransactions(f.ctx, transactionalID)
	f.check(err)
	open := described[transactionalID]
	end := kmsg.EndTxnRequest{TransactionalID: transactionalID, ProducerID: open.ProducerID, ProducerEpoch: open.ProducerEpoch, Commit: true}
	resp, err := end.RequestWith(f.ctx, f.k)
	f.check(err)
	f.check(kerr.ErrorForCode(resp.ErrorCode))
	f.expect([]string{"committed", "open"}, kgo.ConsumeTopics(ledger), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	wait.For(f.t, "the transaction's offset", func() error {
		if offsets, err := f.adm.FetchOffsets(f.ctx, pendingGroup); err != nil || offsets[orders][0].At != 17 {
			return fmt.Errorf("offsets %v, error %v", offsets, err)
		}
		return nil
	})
}

// expect checks the values that a consumer receives.
func (f *inFlight) expect(want []string, opts ...kgo.Opt) {
	f.t.Helper()
	k := f.clients(opts...)
	defer k.Close()
	var got []string
	for _, r := range f.poll(k, len(want)) {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("consumed %q, want %q", got, want)
	}
}
