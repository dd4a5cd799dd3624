package broker

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// ShareGroupDescribe (key 77), version 1, at the groups' coordinator: epochs, members and assignments. A group
// of another type gets GROUP_ID_NOT_FOUND, and a group with an assigned topic that the client may not describe
// gets TOPIC_AUTHORIZATION_FAILED.
func (b *Broker) shareGroupDescribe(c *call, req *kmsg.ShareGroupDescribeRequest, r *reply) {
	render := func(s *session, id string, d group.ConsumerDescription, err error) kmsg.ShareGroupDescribeResponseGroup {
		dg, img := kmsg.NewShareGroupDescribeResponseGroup(), b.ctl.Image()
		dg.GroupID = id
		if err := cmp.Or(err, s.authorizeAssignments(img, d.Members)); err != nil {
			dg.ErrorCode, dg.ErrorMessage = code(err), message(err)
			return dg
		}
		dg.GroupState, dg.GroupEpoch, dg.AssignmentEpoch, dg.Assignor = d.State.String(), d.Epoch, d.TargetEpoch, d.Assignor
		for i := range d.Members {
			dg.Members = append(dg.Members, describedShareConsumer(img, &d.Members[i]))
		}
		if req.IncludeAuthorizedOperations {
			dg.AuthorizedOperations = s.operations(acl.Group, id)
		}
		return dg
	}
	describeGroupsOfType(c, group.Share, req.GroupIDs, (*group.Machine).DescribeShare, render,
		func(groups []kmsg.ShareGroupDescribeResponseGroup) {
			r.send(&kmsg.ShareGroupDescribeResponse{Groups: groups})
		})
}

func describedShareConsumer(img *metadata.Image, mb *consumer.Member) kmsg.ShareGroupDescribeResponseGroupMember {
	p := mb.Profile
	member := kmsg.ShareGroupDescribeResponseGroupMember{
		MemberID: mb.ID, MemberEpoch: mb.Current.Epoch, RackID: orNull(p.Rack, p.Rack == ""),
		ClientID: p.ClientID, ClientHost: p.ClientHost, SubscribedTopicNames: p.Spec.Topics,
	}
	for _, t := range describedAssignment(img, mb.Current.Held()).TopicPartitions {
		member.Assignment.TopicPartitions = append(member.Assignment.TopicPartitions,
			kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition(t))
	}
	return member
}
