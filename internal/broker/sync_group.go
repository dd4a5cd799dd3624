package broker

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// SyncGroup (key 14), versions 0 to 5, at the group's coordinator. The leader's request has the assignments of
// all members, and each member's response has its own. The response is sent when the assignments are in the
// log.
//   - 1: throttle time.
//   - 2: unchanged.
//   - 3: group.instance.id (KIP-345).
//   - 4: flexible.
//   - 5: protocol type and protocol, which are required and must match the group's (KIP-559).
//
// While the coordinator is loading, the result is REBALANCE_IN_PROGRESS, which makes clients rejoin. They would
// treat COORDINATOR_LOAD_IN_PROGRESS as fatal.
func (b *Broker) syncGroup(c *call, req *kmsg.SyncGroupRequest, r *reply) {
	response := func(a group.SyncAnswer) { r.send(syncResponse(a)) }
	if err := c.session.authorize(acl.Read, acl.Group, req.Group); err != nil {
		response(group.SyncAnswer{Err: err})
		return
	}
	if c.version >= 5 && (req.ProtocolType == nil || req.Protocol == nil) {
		response(group.SyncAnswer{Err: group.ErrInconsistentProtocol})
		return
	}
	sync := group.SyncRequest{
		Group: req.Group, MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation,
		ProtocolType: req.ProtocolType, Protocol: req.Protocol, Assignments: make(map[string][]byte, len(req.GroupAssignment)),
	}
	for _, a := range req.GroupAssignment {
		sync.Assignments[a.MemberID] = a.MemberAssignment
	}
	b.opts.Groups.Submit(req.Group,
		func(m *group.Machine, now coordinator.Now) coordinator.Result { return m.Sync(now, sync, response) },
		func(err error) {
			if errors.Is(err, coordinator.ErrLoading) {
				err = group.ErrRebalanceInProgress
			}
			response(group.SyncAnswer{Err: err})
		})
}

func syncResponse(a group.SyncAnswer) kmsg.Response {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.MemberAssignment = []byte{} // the field is not nullable, even in an error response
	if a.Err != nil {
		resp.ErrorCode = memberCode(a.Err)
		return resp
	}
	resp.ProtocolType, resp.Protocol = &a.ProtocolType, &a.Protocol
	if a.Assignment != nil {
		resp.MemberAssignment = a.Assignment
	}
	return resp
}
