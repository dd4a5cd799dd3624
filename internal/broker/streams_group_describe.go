package broker

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// The statuses of a topology description that the client has requested.
const (
	descriptionNotStored int8 = 1
	descriptionAvailable int8 = 3
)

// StreamsGroupDescribe (key 89), versions 0 and 1, at the groups' coordinator: epochs, topology, members and
// tasks. A member's assignment includes the tasks that it has not released yet. A topology with a topic
// that the client may not describe is TOPIC_AUTHORIZATION_FAILED.
//
//   - 1: the topology description (KIP-1331) and the assignor (KIP-1357).
func (b *Broker) streamsGroupDescribe(c *call, req *kmsg.StreamsGroupDescribeRequest, r *reply) {
	render := func(s *session, id string, d group.StreamsDescription, err error) kmsg.StreamsGroupDescribeResponseGroup {
		return s.describedStreamsGroup(req, id, d, err)
	}
	describeGroupsOfType(c, group.Streams, req.Groups, (*group.Machine).DescribeStreams, render,
		func(groups []kmsg.StreamsGroupDescribeResponseGroup) {
			r.send(&kmsg.StreamsGroupDescribeResponse{Groups: groups})
		})
}

func (s *session) describedStreamsGroup(
	req *kmsg.StreamsGroupDescribeRequest, id string, d group.StreamsDescription, err error,
) kmsg.StreamsGroupDescribeResponseGroup {
	dg := kmsg.NewStreamsGroupDescribeResponseGroup()
	dg.Group = id
	if !req.IncludeTopologyDescription {
		d.Processors = nil
	}
	if err == nil {
		err = s.authorizeDescribeTopics(d.Layout.Topics())
	}
	if err != nil {
		dg.ErrorCode, dg.ErrorMessage = code(err), message(err)
		return dg
	}
	dg.State, dg.Epoch, dg.AssignmentEpoch, dg.AssignorName = d.State.String(), d.Epoch, d.TargetEpoch, new(streams.AssignorName)
	dg.Topology = describedTopology(d.Layout)
	for _, mb := range d.Members {
		dg.Members = append(dg.Members, describedStreamThread(mb, d.Offsets[mb.ID]))
	}
	if req.IncludeAuthorizedOperations {
		dg.AuthorizedOperations = s.operations(acl.Group, id)
	}
	switch {
	case d.Processors != nil:
		dg.TopologyDescriptionStatus = descriptionAvailable
		dg.TopologyDescription = (*kmsg.StreamsGroupDescribeResponseGroupTopologyDescription)(d.Processors)
	case req.IncludeTopologyDescription:
		dg.TopologyDescriptionStatus = descriptionNotStored
	}
	return dg
}

func describedTopology(l *streams.Layout) *kmsg.StreamsGroupDescribeResponseGroupTopology {
	info := func(t streams.InternalTopic) kmsg.TopicInfo {
		ti := kmsg.TopicInfo{Topic: t.Name, NumPartitions: cmp.Or(l.Partitions[t.Name], t.Partitions), ReplicationFactor: t.ReplicationFactor}
		for _, e := range t.Configs {
			ti.Configs = append(ti.Configs, kmsg.TopicInfoConfig{Key: e.Key, Value: e.Value})
		}
		return ti
	}
	list := make([]kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology, len(l.Subtopologies))
	for i, s := range l.Subtopologies {
		list[i] = kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: s.ID, SourceTopics: s.Sources, RepartitionSinkTopics: s.RepartitionSinks,
			StateChangelogTopics: convert(s.Changelogs, info), RepartitionSourceTopics: convert(s.RepartitionSources, info),
		}
	}
	return &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: l.Epoch, Subtopologies: list}
}

func describedStreamThread(mb streams.Member, offsets group.TaskOffsets) kmsg.StreamsGroupDescribeResponseGroupMember {
	offset := func(o streams.TaskOffset) kmsg.TaskOffset {
		return kmsg.TaskOffset{SubtopologyID: o.Subtopology, Partition: o.Partition, Offset: o.Offset}
	}
	p := mb.Profile
	member := kmsg.StreamsGroupDescribeResponseGroupMember{
		MemberID: mb.ID, MemberEpoch: mb.Current.Epoch, ClientID: p.ClientID, ClientHost: p.ClientHost,
		InstanceID: orNull(p.InstanceID, p.InstanceID == ""), RackID: orNull(p.Rack, p.Rack == ""),
		TopologyEpoch: p.Spec.TopologyEpoch, ProcessID: p.Spec.Process,
		TaskOffsets: convert(offsets.Restored, offset), TaskEndOffsets: convert(offsets.End, offset),
		Assignment: streamsAssignment(mb.Current.Held()), TargetAssignment: streamsAssignment(mb.Target),
	}
	if e := p.Spec.Endpoint; e != nil {
		member.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: e.Host, Port: e.Port}
	}
	for _, t := range p.Spec.Tags {
		member.ClientTags = append(member.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: t.Key, Value: t.Value})
	}
	return member
}
