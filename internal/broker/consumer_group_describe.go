package broker

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// The protocols of a consumer group's members (KIP-1099).
const (
	memberTypeClassic  int8 = 0
	memberTypeConsumer int8 = 1
)

// ConsumerGroupDescribe (key 69), versions 0 and 1, at the groups' coordinator: epochs, members and
// assignments. A member's assignment includes the partitions that it has not released yet. A group of another
// type gets GROUP_ID_NOT_FOUND, and a group with an assigned topic that the client may not describe gets
// TOPIC_AUTHORIZATION_FAILED.
//
//   - 1: the protocol of each member (KIP-1099).
func (b *Broker) consumerGroupDescribe(c *call, req *kmsg.ConsumerGroupDescribeRequest, r *reply) {
	render := func(s *session, id string, d group.ConsumerDescription, err error) kmsg.ConsumerGroupDescribeResponseGroup {
		dg, img := kmsg.NewConsumerGroupDescribeResponseGroup(), b.ctl.Image()
		dg.Group = id
		if err := cmp.Or(err, s.authorizeAssignments(img, d.Members)); err != nil {
			dg.ErrorCode, dg.ErrorMessage = code(err), message(err)
			return dg
		}
		dg.State, dg.Epoch, dg.AssignmentEpoch, dg.AssignorName = d.State.String(), d.Epoch, d.TargetEpoch, d.Assignor
		for i := range d.Members {
			dg.Members = append(dg.Members, describedConsumer(img, &d.Members[i]))
		}
		if req.IncludeAuthorizedOperations {
			dg.AuthorizedOperations = s.operations(acl.Group, id)
		}
		return dg
	}
	describeGroupsOfType(c, group.Consumer, req.Groups, (*group.Machine).DescribeConsumer, render,
		func(groups []kmsg.ConsumerGroupDescribeResponseGroup) {
			r.send(&kmsg.ConsumerGroupDescribeResponse{Groups: groups})
		})
}

func describedConsumer(img *metadata.Image, mb *consumer.Member) kmsg.ConsumerGroupDescribeResponseGroupMember {
	p := mb.Profile
	member := kmsg.ConsumerGroupDescribeResponseGroupMember{
		MemberID: mb.ID, MemberEpoch: mb.Current.Epoch, MemberType: memberTypeConsumer, ClientID: p.ClientID, ClientHost: p.ClientHost,
		SubscribedTopics: p.Spec.Topics, SubscribedTopicRegex: &p.Spec.Pattern,
		Assignment: describedAssignment(img, mb.Current.Held()), TargetAssignment: describedAssignment(img, mb.Target),
	}
	if p.InstanceID != "" {
		member.InstanceID = &p.InstanceID
	}
	if p.Rack != "" {
		member.RackID = &p.Rack
	}
	if p.Spec.Classic != nil {
		member.MemberType = memberTypeClassic
	}
	return member
}

// describedAssignment names the topics of an assignment, and omits deleted ones.
func describedAssignment(img *metadata.Image, set consumer.Set) (a kmsg.Assignment) {
	for _, id := range consumer.SortedIDs(set) {
		if t := img.TopicByID(id); t != nil {
			a.TopicPartitions = append(a.TopicPartitions, kmsg.AssignmentTopicPartition{TopicID: id, Topic: t.Name, Partitions: set[id]})
		}
	}
	return a
}
