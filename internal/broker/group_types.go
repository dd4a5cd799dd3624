package broker

import (
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// groupFeatures maps each group type except Classic to the cluster feature that enables it.
var groupFeatures = map[group.Type]string{
	group.Consumer: metadata.GroupVersion, group.Streams: metadata.StreamsVersion, group.Share: metadata.ShareVersion,
}

// authorizeGroupOfType returns UNSUPPORTED_VERSION unless the cluster and this broker have enabled a type of group, and
// then authorizes an operation on a group.
func (s *session) authorizeGroupOfType(t group.Type, op acl.Operation, id string) error {
	if err := s.broker.ctl.Image().RequireFeature(t.String()+" groups", groupFeatures[t], 1); err != nil {
		return metadata.Errorf(codeUnsupportedVersion, "%s", err.Message)
	}
	if t != group.Share && !s.broker.opts.Groups.Enabled(t) { // as in Kafka, only the feature controls share groups
		return metadata.Errorf(codeUnsupportedVersion, "the %v protocol is disabled; add it to group.coordinator.rebalance.protocols", t)
	}
	return s.authorize(op, acl.Group, id)
}

// checkHeartbeat authorizes and then validates the heartbeat of a member that subscribes to topics.
func (s *session) checkHeartbeat(t group.Type, id string, topics []string, validate func() error) error {
	if err := s.authorizeGroupOfType(t, acl.Read, id); err != nil {
		return err
	}
	if err := s.authorizeDescribeTopics(topics); err != nil {
		return err
	}
	return validate()
}

// describeGroupsOfType serves the describe request of a group type. read gets a description of type D from a group's
// shard, render turns it into the group's part of the response, and done receives all parts.
func describeGroupsOfType[D, R any](
	c *call, t group.Type, ids []string,
	read func(*group.Machine, string, func(D, error)) coordinator.Result,
	render func(s *session, id string, d D, err error) R,
	done func([]R),
) {
	s, ids := c.detach().session, distinct(ids)
	parts := make([]R, len(ids))
	pending := pendingResponses{left: len(ids) + 1, done: func() { done(parts) }}
	for i, id := range ids {
		response := func(d D, err error) {
			part := render(s, id, d, err)
			pending.one(func() { parts[i] = part })
		}
		var none D
		if err := s.authorizeGroupOfType(t, acl.Describe, id); err != nil {
			response(none, err)
			continue
		}
		s.broker.opts.Groups.Submit(id,
			func(m *group.Machine, _ coordinator.Now) coordinator.Result { return read(m, id, response) },
			func(err error) { response(none, err) })
	}
	pending.one(func() {})
}

// authorizeAssignments returns an error unless the client may describe every topic that is assigned to a member.
func (s *session) authorizeAssignments(img *metadata.Image, members []consumer.Member) error {
	for _, mb := range members {
		for _, set := range []consumer.Set{mb.Current.Held(), mb.Target} {
			for id := range set {
				if t := img.TopicByID(id); t != nil && !s.allowed(acl.Describe, acl.Topic, t.Name) {
					return metadata.Errorf(codeTopicAuthorizationFailed, "%s needs DESCRIBE permission on all topics of the group", s.subject.Principal)
				}
			}
		}
	}
	return nil
}
