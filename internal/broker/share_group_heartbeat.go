package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
)

// ShareGroupHeartbeat (key 76), version 1, at the group's coordinator: a member of a share group joins, receives its
// assignment, or leaves (KIP-932). A partition is assigned once its share state is initialized.
func (b *Broker) shareGroupHeartbeat(c *call, req *kmsg.ShareGroupHeartbeatRequest, r *reply) {
	beat := group.ShareRequest{
		Sender: group.Sender{Group: req.GroupID, MemberID: req.MemberID, Epoch: req.MemberEpoch, Rack: req.RackID, Client: c.groupClient()},
		Topics: req.SubscribedTopicNames,
	}
	response := func(a group.ConsumerAnswer) { r.send(shareHeartbeatResponse(beat.MemberID, a)) }
	fail := func(err error) { response(group.ConsumerAnswer{Err: err}) }
	if err := c.session.checkHeartbeat(group.Share, beat.Group, beat.Topics, beat.Validate); err != nil {
		fail(err)
		return
	}
	b.opts.Groups.Submit(beat.Group, func(m *group.Machine, now coordinator.Now) coordinator.Result {
		return m.ShareHeartbeat(now, beat, response)
	}, fail)
}

func shareHeartbeatResponse(memberID string, a group.ConsumerAnswer) kmsg.Response {
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	if a.Err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(a.Err), message(a.Err)
		return resp
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &memberID, a.Epoch, int32(a.Interval.Milliseconds())
	if a.Assignment != nil {
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		for _, id := range consumer.SortedIDs(a.Assignment) {
			topic := kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: id, Partitions: a.Assignment[id]}
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions, topic)
		}
	}
	return resp
}
