package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// DeleteGroups (key 42), versions 0 to 3, at the groups' coordinator: deletes groups with all their offsets. A
// group with members gets NON_EMPTY_GROUP. A success is reported once the tombstones are in the log.
//   - 1: throttle time.
//   - 2: flexible.
//   - 3: an error message for each group.
func (b *Broker) deleteGroups(c *call, req *kmsg.DeleteGroupsRequest, r *reply) {
	resp := kmsg.NewPtrDeleteGroupsResponse()
	req.Groups = distinct(req.Groups)
	resp.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(req.Groups))
	g := pendingResponses{left: len(req.Groups) + 1, done: func() { r.send(resp) }}
	for i, id := range req.Groups {
		note := c.session.auditCallback(change{action: "delete group", name: id, op: acl.Delete, on: acl.Group, own: true})
		begun := false // set once the group's tombstones have been submitted to the log
		response := func(err error) {
			if begun || err == nil {
				note(err)
			}
			deleted := kmsg.NewDeleteGroupsResponseGroup()
			deleted.Group, deleted.ErrorCode, deleted.ErrorMessage = id, code(err), message(err)
			g.one(func() { resp.Groups[i] = deleted })
		}
		if err := c.session.authorize(acl.Delete, acl.Group, id); err != nil {
			response(err)
			continue
		}
		b.opts.Groups.SubmitWrite(id,
			func(m *group.Machine, now coordinator.Now) coordinator.Result {
				res := m.Delete(now, id, response)
				begun = len(res.Records) > 0
				return res
			}, response)
	}
	g.one(func() {})
}
