package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// ConsumerGroupHeartbeat (key 68), versions 0 and 1, at the group's coordinator: a member of a consumer group joins,
// reports its partitions, receives its assignment, or leaves (KIP-848).
//
//   - 1: subscription patterns, and the client generates its member id (KIP-1082).
func (b *Broker) consumerGroupHeartbeat(c *call, req *kmsg.ConsumerGroupHeartbeatRequest, r *reply) {
	beat := consumerRequest(c, req)
	response := func(a group.ConsumerAnswer) { r.send(consumerResponse(beat.MemberID, a)) }
	fail := func(err error) { response(group.ConsumerAnswer{Err: err}) }
	if err := c.session.checkHeartbeat(group.Consumer, beat.Group, beat.Topics, beat.Validate); err != nil {
		fail(err)
		return
	}
	b.opts.Groups.Submit(req.Group,
		func(m *group.Machine, now coordinator.Now) coordinator.Result {
			return m.ConsumerHeartbeat(now, beat, response)
		}, fail)
}

func consumerRequest(c *call, req *kmsg.ConsumerGroupHeartbeatRequest) group.ConsumerRequest {
	beat := group.ConsumerRequest{
		Sender: group.Sender{
			Group: req.Group, MemberID: req.MemberID, Epoch: req.MemberEpoch, InstanceID: req.InstanceID, Rack: req.RackID,
			RebalanceTimeout: millis(req.RebalanceTimeoutMillis), Client: c.groupClient(),
		},
		Principal: c.session.subject.Principal,
		Topics:    req.SubscribedTopicNames, Pattern: req.SubscribedTopicRegex, Assignor: req.ServerAssignor,
	}
	if c.version == 0 && req.MemberID == "" && req.MemberEpoch == membership.JoinEpoch {
		beat.MemberID = binding.NewMemberID()
	}
	if req.Topics != nil {
		owned := consumer.Set{}
		for _, t := range req.Topics {
			owned[t.TopicID] = append(owned[t.TopicID], t.Partitions...)
		}
		beat.Owned = membership.Normalize(owned)
	}
	return beat
}

func consumerResponse(memberID string, a group.ConsumerAnswer) kmsg.Response {
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	if a.Err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(a.Err), message(a.Err)
		return resp
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &memberID, a.Epoch, int32(a.Interval.Milliseconds())
	if a.Assignment != nil {
		resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
		for _, id := range consumer.SortedIDs(a.Assignment) {
			topic := kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: id, Partitions: a.Assignment[id]}
			resp.Assignment.Topics = append(resp.Assignment.Topics, topic)
		}
	}
	return resp
}
