package broker

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// Heartbeat (key 12), versions 0 to 4, at the group's coordinator: extends the member's session. During a
// rebalance the result is REBALANCE_IN_PROGRESS.
//   - 1: throttle time.
//   - 2: unchanged.
//   - 3: group.instance.id (KIP-345).
//   - 4: flexible.
//
// A heartbeat succeeds while the coordinator is loading. All sessions restart after the load anyway, and
// clients treat COORDINATOR_LOAD_IN_PROGRESS as fatal here.
func (b *Broker) heartbeat(c *call, req *kmsg.HeartbeatRequest, r *reply) {
	response := func(err error) {
		resp := kmsg.NewPtrHeartbeatResponse()
		resp.ErrorCode = code(err)
		r.send(resp)
	}
	if err := c.session.authorize(acl.Read, acl.Group, req.Group); err != nil {
		response(err)
		return
	}
	beat := group.HeartbeatRequest{Group: req.Group, MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation}
	b.opts.Groups.Submit(req.Group,
		func(m *group.Machine, now coordinator.Now) coordinator.Result {
			return m.Heartbeat(now, beat, response)
		},
		func(err error) {
			if errors.Is(err, coordinator.ErrLoading) {
				err = nil
			}
			response(err)
		})
}
