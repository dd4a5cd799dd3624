package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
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

// ConsumerGroupDescribe (key 69), versions 0 and 1, at the groups' coordinator: epochs, members and assignments. A
// member's assignment includes the partitions that it has not released yet. A group of another type is
// GROUP_ID_NOT_FOUND, and a group with an assigned topic that the client may not describe is TOPIC_AUTHORIZATION_FAILED.
//
//   - 1: the protocol of each member (KIP-1099).
func (b *Broker) consumerGroupDescribe(c *call, req *kmsg.ConsumerGroupDescribeRequest, r *reply) {
	s, ids := c.session, distinct(req.Groups)
	resp := kmsg.NewPtrConsumerGroupDescribeResponse()
	resp.Groups = make([]kmsg.ConsumerGroupDescribeResponseGroup, len(ids))
	g := pendingAnswers{left: len(ids) + 1, done: func() { r.send(resp) }}
	for i, id := range ids {
		answer := func(d group.ConsumerDescription) {
			described := s.describedConsumerGroup(id, d)
			if req.IncludeAuthorizedOperations && described.ErrorCode == codeNone {
				described.AuthorizedOperations = s.operations(acl.Group, id)
			}
			g.one(func() { resp.Groups[i] = described })
		}
		fail := func(err error) { answer(group.ConsumerDescription{Err: err}) }
		err := b.requireGroupType(group.Consumer, metadata.GroupVersion)
		if err == nil {
			err = s.authorize(acl.Describe, acl.Group, id)
		}
		if err != nil {
			fail(err)
			continue
		}
		b.o.Groups.Submit(id, func(m *group.Machine, now coordinator.Now) coordinator.Result {
			return m.DescribeConsumer(now, id, answer)
		}, fail)
	}
	g.one(func() {})
}

func (s *session) describedConsumerGroup(id string, d group.ConsumerDescription) kmsg.ConsumerGroupDescribeResponseGroup {
	dg := kmsg.NewConsumerGroupDescribeResponseGroup()
	dg.Group = id
	img, err := s.b.ctl.Image(), d.Err
	for i := range d.Members {
		member := describedConsumer(img, &d.Members[i])
		for _, t := range slices.Concat(member.Assignment.TopicPartitions, member.TargetAssignment.TopicPartitions) {
			if err == nil && !s.allowed(acl.Describe, acl.Topic, t.Topic) {
				err = metadata.Errorf(codeTopicAuthorizationFailed, "%s needs DESCRIBE permission on all topics of the group", s.subject.Principal)
			}
		}
		dg.Members = append(dg.Members, member)
	}
	if err != nil {
		dg.ErrorCode, dg.ErrorMessage, dg.Members = code(err), message(err), nil
		return dg
	}
	dg.State, dg.Epoch, dg.AssignmentEpoch, dg.AssignorName = d.State.String(), d.Epoch, d.TargetEpoch, d.Assignor
	return dg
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
