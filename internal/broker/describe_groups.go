package broker

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// DescribeGroups (key 15), versions 0 to 6, at the groups' coordinator: state, protocol and members. Member
// metadata and assignments are shown while the group is stable. A group that the request repeats is described
// once.
//   - 1: throttle time.
//   - 2: unchanged.
//   - 3: authorized operations, on request (KIP-430).
//   - 4: group.instance.id (KIP-345).
//   - 5: flexible.
//   - 6: an error message, and GROUP_ID_NOT_FOUND for an unknown group, which earlier versions report as Dead
//     without an error (KIP-1043).
func (b *Broker) describeGroups(c *call, req *kmsg.DescribeGroupsRequest, r *reply) {
	version, s := c.version, c.session
	resp := kmsg.NewPtrDescribeGroupsResponse()
	req.Groups = distinct(req.Groups)
	resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(req.Groups))
	g := pendingResponses{left: len(req.Groups) + 1, done: func() { r.send(resp) }}
	for i, id := range req.Groups {
		response := func(d group.Description) {
			described := describedGroup(version, d)
			if req.IncludeAuthorizedOperations && described.ErrorCode == codeNone {
				described.AuthorizedOperations = s.operations(acl.Group, id)
			}
			g.one(func() { resp.Groups[i] = described })
		}
		if err := s.authorize(acl.Describe, acl.Group, id); err != nil {
			response(group.Description{Err: err, Group: id})
			continue
		}
		b.opts.Groups.Submit(id,
			func(m *group.Machine, now coordinator.Now) coordinator.Result { return m.Describe(now, id, response) },
			func(err error) { response(group.Description{Err: err, Group: id}) })
	}
	g.one(func() {})
}

// distinct returns names without duplicates. Otherwise a few request bytes could repeat a large response, and
// clients that collect results by name would keep only the second result.
func distinct(names []string) []string {
	seen := map[string]struct{}{}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return twice(seen, name) })
}

func describedGroup(version int16, d group.Description) kmsg.DescribeGroupsResponseGroup {
	dg := kmsg.NewDescribeGroupsResponseGroup()
	dg.Group = d.Group
	switch {
	case errors.Is(d.Err, group.ErrGroupNotFound) && version < 6:
		dg.State = group.Dead.String()
	case errors.Is(d.Err, group.ErrGroupNotFound):
		dg.State, dg.ErrorCode, dg.ErrorMessage = group.Dead.String(), code(d.Err), message(d.Err)
		return dg
	case d.Err != nil:
		dg.ErrorCode, dg.ErrorMessage = code(d.Err), message(d.Err)
		return dg
	default:
		dg.State, dg.ProtocolType, dg.Protocol = d.State.String(), d.ProtocolType, d.Protocol
	}
	for _, m := range d.Members {
		member := kmsg.NewDescribeGroupsResponseGroupMember()
		member.MemberID, member.InstanceID, member.ClientID, member.ClientHost = m.ID, m.InstanceID, m.Client.ID, m.Client.Host
		member.ProtocolMetadata, member.MemberAssignment = m.Metadata, m.Assignment
		dg.Members = append(dg.Members, member)
	}
	return dg
}
