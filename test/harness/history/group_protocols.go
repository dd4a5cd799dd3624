package history

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumerMember uses the protocol of KIP-848. Like Java's consumer, it sends all fields only after a failure.
type consumerMember struct {
	*groupMember
	succeeded bool // the last heartbeat did
	assigned  bool // its response had an assignment
}

func (m *consumerMember) request() *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = m.group.name, m.id, m.instance, m.epoch
	return req
}

func (m *consumerMember) heartbeat(ctx context.Context) {
	req := m.request()
	if !m.succeeded {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = int32(groupSession.Milliseconds()), m.subscription()
	}
	if !m.succeeded || m.assigned {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for topic, indexes := range byTopic(slices.Collect(maps.Keys(m.owned))) {
			req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.topicIDs[topic], Partitions: indexes})
		}
	}
	m.succeeded = false
	resp, err := req.RequestWith(ctx, m)
	if err != nil || m.loses() {
		return
	}
	if err := m.errorFor(resp.ErrorCode); err != nil {
		// As in Kafka, the group is not found if the removal of this member has made it classic.
		if isFenced(err) || errors.Is(err, kerr.GroupIDNotFound) {
			m.epoch = 0
			m.own(ctx, nil)
		}
		return
	}
	m.epoch, m.succeeded, m.assigned = resp.MemberEpoch, true, resp.Assignment != nil
	if !m.assigned {
		return
	}
	var partitions []partition
	for _, t := range resp.Assignment.Topics {
		for _, p := range m.partitions {
			if m.topicIDs[p.topic] == t.TopicID && slices.Contains(t.Partitions, p.index) {
				partitions = append(partitions, p)
			}
		}
	}
	m.own(ctx, partitions)
}

func (m *consumerMember) leave(ctx context.Context) {
	if m.epoch = -1; m.instance != nil {
		m.epoch = -2
	}
	_, _ = m.request().RequestWith(ctx, m) // after a failure the session expires
}

// classicMember uses the classic protocol, and releases all partitions before it joins.
type classicMember struct {
	*groupMember
	synced bool
}

func (m *classicMember) heartbeat(ctx context.Context) {
	if m.synced {
		req := kmsg.NewPtrHeartbeatRequest()
		req.Group, req.MemberID, req.InstanceID, req.Generation = m.group.name, m.id, m.instance, m.epoch
		resp, err := req.RequestWith(ctx, m)
		if err != nil || m.loses() {
			return
		}
		if err := m.errorFor(resp.ErrorCode); !isFenced(err) && !errors.Is(err, kerr.RebalanceInProgress) {
			return
		}
	}
	m.own(ctx, nil)
	err := m.join(ctx)
	if errors.Is(err, kerr.MemberIDRequired) {
		err = m.join(ctx)
	}
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.FencedInstanceID) {
		m.id = ""
	}
	m.synced = err == nil
}

func (m *classicMember) join(ctx context.Context) error {
	subscription := kmsg.ConsumerMemberMetadata{Version: 1, Topics: m.subscription()}
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.InstanceID, req.ProtocolType = m.group.name, m.id, m.instance, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(groupSession.Milliseconds()), int32(groupSession.Milliseconds())
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "roundrobin", Metadata: subscription.AppendTo(nil)}}
	resp, err := req.RequestWith(ctx, m)
	if err != nil {
		return err
	}
	if err = m.errorFor(resp.ErrorCode); err == nil || errors.Is(err, kerr.MemberIDRequired) {
		m.id, m.epoch = resp.MemberID, resp.Generation
	}
	if err != nil {
		return err
	}
	return m.sync(ctx, resp)
}

func (m *classicMember) sync(ctx context.Context, joined *kmsg.JoinGroupResponse) error {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.MemberID, req.InstanceID, req.Generation = m.group.name, m.id, m.instance, m.epoch
	req.ProtocolType, req.Protocol = joined.ProtocolType, joined.Protocol
	if !joined.SkipAssignment {
		req.GroupAssignment = roundRobin(joined.Members, m.partitions) // only the leader receives the members
	}
	resp, err := req.RequestWith(ctx, m)
	if err == nil {
		err = m.errorFor(resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	var assignment kmsg.ConsumerMemberAssignment
	if err := assignment.ReadFrom(resp.MemberAssignment); err != nil {
		return err
	}
	var partitions []partition
	for _, t := range assignment.Topics {
		for _, i := range t.Partitions {
			partitions = append(partitions, partition{t.Topic, i})
		}
	}
	m.own(ctx, partitions)
	return nil
}

func roundRobin(members []kmsg.JoinGroupResponseMember, partitions []partition) (all []kmsg.SyncGroupRequestGroupAssignment) {
	for i, member := range members {
		var share []partition
		for j := i; j < len(partitions); j += len(members) {
			share = append(share, partitions[j])
		}
		var a kmsg.ConsumerMemberAssignment
		for topic, indexes := range byTopic(share) {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: indexes})
		}
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: member.MemberID, MemberAssignment: a.AppendTo(nil)})
	}
	return all
}

func (m *classicMember) leave(ctx context.Context) {
	if m.instance != nil {
		return // a static member keeps its place
	}
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.Members = m.group.name, []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}
	_, _ = req.RequestWith(ctx, m) // after a failure the session expires
}
