package broker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// JoinGroup (key 11), versions 0 to 9, at the group's coordinator. The response is sent when the join phase of
// the rebalance is complete. It has the generation, the chosen protocol and the leader. The leader's response
// also lists all members.
//   - 0: the session timeout is also the rebalance timeout.
//   - 1: a separate rebalance timeout (KIP-62).
//   - 2: throttle time.
//   - 3: unchanged.
//   - 4: a new member gets MEMBER_ID_REQUIRED and an id, and joins again with that id (KIP-394).
//   - 5: group.instance.id for static members (KIP-345).
//   - 6: flexible.
//   - 7: the response has the protocol type, and its protocol may be null (KIP-559).
//   - 8: the client's reason (KIP-800).
//   - 9: SkipAssignment, for a returning static leader (KIP-814).
//
// In a consumer group (KIP-848) the response does not wait for other members, and no member is the leader.
func (b *Broker) joinGroup(c *call, req *kmsg.JoinGroupRequest, r *reply) {
	join := group.JoinRequest{
		Group: req.Group, MemberID: req.MemberID, InstanceID: req.InstanceID, Client: c.groupClient(), ProtocolType: req.ProtocolType,
		SessionTimeout: millis(req.SessionTimeoutMillis), RebalanceTimeout: millis(req.RebalanceTimeoutMillis),
		RequireMemberID: c.version >= 4, CanSkipAssignment: c.version >= 9, Reason: orEmpty(req.Reason),
	}
	if c.version < 1 {
		join.RebalanceTimeout = join.SessionTimeout
	}
	for _, p := range req.Protocols {
		join.Protocols = append(join.Protocols, group.Protocol{Name: p.Name, Metadata: p.Metadata})
	}
	response := func(a group.JoinAnswer) { r.send(joinResponse(a)) }
	if err := c.session.authorize(acl.Read, acl.Group, req.Group); err != nil {
		response(group.JoinAnswer{Err: err, MemberID: join.MemberID, Generation: -1})
		return
	}
	b.opts.Groups.SubmitWrite(req.Group,
		func(m *group.Machine, now coordinator.Now) coordinator.Result { return m.Join(now, join, response) },
		func(err error) { response(group.JoinAnswer{Err: err, MemberID: join.MemberID, Generation: -1}) })
}

func joinResponse(a group.JoinAnswer) kmsg.Response {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.MemberID = a.MemberID
	if a.Err != nil {
		resp.ErrorCode = memberCode(a.Err)
		return resp
	}
	resp.Generation, resp.LeaderID, resp.SkipAssignment = a.Generation, a.Leader, a.SkipAssignment
	resp.ProtocolType, resp.Protocol = &a.ProtocolType, &a.Protocol
	for _, m := range a.Members {
		member := kmsg.NewJoinGroupResponseMember()
		member.MemberID, member.InstanceID, member.ProtocolMetadata = m.ID, m.InstanceID, m.Metadata
		resp.Members = append(resp.Members, member)
	}
	return resp
}

// memberCode is like code, for responses to group members. It replaces COORDINATOR_NOT_AVAILABLE, which some
// clients treat as fatal, including sarama and Java before 3.9. All clients rediscover the coordinator after
// NOT_COORDINATOR.
func memberCode(err error) int16 {
	if c := code(err); c != codeCoordinatorNotAvailable {
		return c
	}
	return codeNotCoordinator
}

// groupClient returns the client in the form that the group metadata stores.
func (c *call) groupClient() group.Client { return group.Client{ID: c.clientID, Host: "/" + c.host()} }

func millis(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }
