package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// LeaveGroup (key 13), versions 0 to 5, at the group's coordinator.
//   - 0: one member.
//   - 1: throttle time.
//   - 2: unchanged.
//   - 3: several members, each identified by its member id or only by its group.instance.id, which is how an
//     admin client removes static members (KIP-345).
//   - 4: flexible.
//   - 5: the reason (KIP-800).
func (b *Broker) leaveGroup(c *call, req *kmsg.LeaveGroupRequest, r *reply) {
	version := c.version
	if version < 3 {
		member := kmsg.NewLeaveGroupRequestMember()
		member.MemberID = req.MemberID
		req.Members = []kmsg.LeaveGroupRequestMember{member}
	}
	leavers := make([]group.Leaver, len(req.Members))
	for i, m := range req.Members {
		leavers[i] = group.Leaver{MemberID: m.MemberID, InstanceID: m.InstanceID, Reason: orEmpty(m.Reason)}
	}
	response := func(a group.LeaveAnswer) { r.send(leaveResponse(version, req, a)) }
	if err := c.session.authorize(acl.Read, acl.Group, req.Group); err != nil {
		response(group.LeaveAnswer{Err: err})
		return
	}
	b.opts.Groups.SubmitWrite(req.Group,
		func(m *group.Machine, now coordinator.Now) coordinator.Result {
			return m.Leave(now, req.Group, leavers, response)
		},
		func(err error) { response(group.LeaveAnswer{Err: err}) })
}

func leaveResponse(version int16, req *kmsg.LeaveGroupRequest, a group.LeaveAnswer) kmsg.Response {
	resp := kmsg.NewPtrLeaveGroupResponse()
	resp.ErrorCode = code(a.Err)
	if a.Err != nil {
		return resp
	}
	if version < 3 {
		resp.ErrorCode = code(a.Errs[0])
		return resp
	}
	for i, m := range req.Members {
		member := kmsg.NewLeaveGroupResponseMember()
		member.MemberID, member.InstanceID, member.ErrorCode = m.MemberID, m.InstanceID, code(a.Errs[i])
		resp.Members = append(resp.Members, member)
	}
	return resp
}
