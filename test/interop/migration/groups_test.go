//go:build migration && linux

package migration

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// The members of these groups stay across a migration.
const (
	classicGroup  = "billing"
	consumerGroup = "shipping"
	streamsGroup  = "counting"
	shareGroup    = "workers"
	pendingGroup  = "auditing" // its offset is part of the open transaction

	memberID = "member"
	jobCount = 8
)

// unfinishedJobs are the offsets that the share group releases. It accepts or rejects the others.
var unfinishedJobs = []int64{2, 5}

func (w *workload) coordinator(group string) *kgo.Broker {
	return w.k.Broker(int(w.adm.FindGroupCoordinators(w.ctx, group)[group].NodeID))
}

func (w *workload) commit(group string) {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: w.prefix + orders, At: 5, LeaderEpoch: 0, Metadata: "note of " + group})
	offsets.Add(kadm.Offset{Topic: w.prefix + orders, Partition: 1, At: 1, LeaderEpoch: -1})
	wait.For(w.t, "the offset commit", func() error { return w.adm.CommitAllOffsets(w.ctx, w.prefix+group, offsets) })
}

func (w *workload) startClassicGroups() {
	for _, group := range []string{classicGroup, pendingGroup, "manual", "deleted"} {
		w.commit(group)
	}
	w.deleteGroup(w.prefix + "deleted")

	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{w.prefix + orders}}
	join := kmsg.JoinGroupRequest{
		Group: w.prefix + classicGroup, InstanceID: new("instance"), SessionTimeoutMillis: 1_800_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	}
	joined, err := join.RequestWith(w.ctx, w.k)
	check(w.t, err)
	check(w.t, kerr.ErrorForCode(joined.ErrorCode))
	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: w.prefix + orders, Partitions: []int32{0, 1, 2}}}}
	sync := kmsg.SyncGroupRequest{
		Group: join.Group, Generation: joined.Generation, MemberID: joined.MemberID, InstanceID: join.InstanceID,
		ProtocolType: joined.ProtocolType, Protocol: joined.Protocol,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: assignment.AppendTo(nil)}},
	}
	synced, err := sync.RequestWith(w.ctx, w.k)
	check(w.t, err)
	check(w.t, kerr.ErrorForCode(synced.ErrorCode))
}

func (w *workload) startConsumerGroup() {
	w.commit(consumerGroup)
	req := kmsg.ConsumerGroupHeartbeatRequest{
		Group: w.prefix + consumerGroup, MemberID: memberID, RebalanceTimeoutMillis: 60_000, RackID: new("rack"),
		SubscribedTopicNames: []string{w.prefix + orders}, SubscribedTopicRegex: new(w.prefix + "trim.*"),
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	wait.For(w.t, "the consumer's assignment", func() error {
		resp, err := req.RequestWith(w.ctx, w.k)
		check(w.t, err)
		if req.MemberEpoch = resp.MemberEpoch; resp.Assignment == nil || len(resp.Assignment.Topics) != 2 {
			return fmt.Errorf("response %+v", resp)
		}
		return nil
	})
}

func (w *workload) startStreamsGroup() {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.ProcessID, req.RebalanceTimeoutMillis = w.prefix+streamsGroup, memberID, new("process"), 60_000
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{w.prefix + orders}}},
	}
	wait.For(w.t, "the streams tasks", func() error {
		resp, err := req.RequestWith(w.ctx, w.coordinator(req.Group))
		check(w.t, err)
		if req.MemberEpoch = resp.MemberEpoch; req.MemberEpoch > 0 {
			req.Topology = nil
		}
		if len(resp.ActiveTasks) == 0 {
			return fmt.Errorf("response %+v", resp)
		}
		return nil
	})
}

// startShareGroup acknowledges the jobs one by one, for each of which Kafka writes an update record.
func (w *workload) startShareGroup() {
	w.create(jobs, 1)
	w.configure(kmsg.ConfigResourceTypeGroupConfig, w.prefix+shareGroup, "share.auto.offset.reset", "earliest")
	w.produce(jobs, 0, 0, slices.Repeat([]string{"job"}, jobCount)...)
	k := w.client(kgo.ShareGroup(w.prefix+shareGroup), kgo.ConsumeTopics(w.prefix+jobs))
	records := w.poll(k, jobCount)
	for _, r := range records {
		if !slices.Contains(unfinishedJobs, r.Offset) {
			r.Ack([]kgo.AckStatus{kgo.AckAccept, kgo.AckReject}[r.Offset%2])
			check(w.t, k.FlushAcks(w.ctx))
		}
	}
	for _, offset := range unfinishedJobs {
		records[offset].Ack(kgo.AckRelease)
	}
	k.Close()

	req := kmsg.ShareGroupHeartbeatRequest{GroupID: w.prefix + shareGroup, MemberID: memberID, SubscribedTopicNames: []string{w.prefix + jobs}}
	wait.For(w.t, "the share consumer's assignment", func() error {
		resp, err := req.RequestWith(w.ctx, w.coordinator(req.GroupID))
		check(w.t, err)
		if req.MemberEpoch = resp.MemberEpoch; resp.Assignment == nil || len(resp.Assignment.TopicPartitions) == 0 {
			return fmt.Errorf("response %+v", resp)
		}
		return nil
	})
}

func (w *workload) finishShareGroup() {
	w.produce(jobs, 0, 1, "job")
	k := w.client(kgo.ShareGroup(w.prefix+shareGroup), kgo.ConsumeTopics(w.prefix+jobs))
	defer k.Close()
	var got []int64
	for !slices.Contains(got, jobCount) {
		for _, r := range w.poll(k, 1) {
			got = append(got, r.Offset)
			if r.Offset < jobCount && r.DeliveryCount() < 2 {
				w.t.Errorf("job %d has lost its delivery count", r.Offset)
			}
			r.Ack(kgo.AckAccept)
		}
	}
	if want := append(slices.Clone(unfinishedJobs), jobCount); !slices.Equal(got, want) {
		w.t.Errorf("the share group received offsets %v, want %v", got, want)
	}
}

func (w *workload) poll(k *kgo.Client, n int) (records []*kgo.Record) {
	for len(records) < n {
		fetches := k.PollFetches(w.ctx)
		check(w.t, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

// endGroups leaves the records of groups that changed their protocol, lost their members, or were deleted. Kafka
// loads tombstones only in certain orders.
func (w *workload) endGroups() {
	group, topic := w.prefix+"upgraded", kgo.ConsumeTopics(w.prefix+orders)
	var members []*kgo.Client
	for _, protocol := range []kgo.Opt{kgo.Balancers(kgo.RangeBalancer()), kgo.ServerSideBalancer()} {
		k := w.client(kgo.ConsumerGroup(group), topic, protocol, kgo.HeartbeatInterval(200*time.Millisecond))
		members = append(members, k)
		wait.For(w.t, "the member to join", func() error {
			if _, epoch := k.GroupMetadata(); epoch <= 0 {
				return fmt.Errorf("epoch %d", epoch)
			}
			return nil
		})
	}
	for _, k := range members {
		k.Close()
	}
	w.deleteGroup(group)
}

func (w *workload) deleteGroup(group string) {
	wait.For(w.t, "the deletion of "+group, func() error {
		deleted, err := w.adm.DeleteGroup(w.ctx, group)
		return errors.Join(err, deleted.Err)
	})
}

// leaveGroups removes the members that the other broker admitted. It then resets the share group, which the other
// broker's state epoch must not prevent.
func (w *workload) leaveGroups() {
	streams := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	streams.Group, streams.MemberID, streams.MemberEpoch = w.prefix+streamsGroup, memberID, -1
	for group, leave := range map[string]kmsg.Request{
		streamsGroup:  streams,
		consumerGroup: &kmsg.ConsumerGroupHeartbeatRequest{Group: w.prefix + consumerGroup, MemberID: memberID, MemberEpoch: -1},
		shareGroup:    &kmsg.ShareGroupHeartbeatRequest{GroupID: w.prefix + shareGroup, MemberID: memberID, MemberEpoch: -1},
	} {
		_, err := w.coordinator(w.prefix+group).Request(w.ctx, leave)
		check(w.t, err)
	}
	w.deleteGroup(w.prefix + streamsGroup)
	w.deleteGroup(w.prefix + consumerGroup)

	var offsets kadm.Offsets
	offsets.AddOffset(w.prefix+jobs, 0, 1, -1)
	altered, err := w.adm.AlterShareGroupOffsets(w.ctx, w.prefix+shareGroup, offsets)
	check(w.t, err)
	if got := w.observe()[fmt.Sprintf("group/%s/offset/%s/0", w.prefix+shareGroup, w.prefix+jobs)]; !strings.HasPrefix(got, "[1,") {
		w.t.Errorf("the share group's start offset and lag are %s after a reset to 1: %+v", got, altered)
	}
}
