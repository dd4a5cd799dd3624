package broker

import (
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
)

// ListGroups (key 16), versions 0 to 5, at any broker: the groups that it coordinates. A client queries every
// broker to list all groups of the cluster.
//   - 1: throttle time.
//   - 2: unchanged.
//   - 3: flexible.
//   - 4: group states, and a filter by state (KIP-518).
//   - 5: group types, and a filter by type (KIP-848).
//
// While a shard is loading, the whole response is COORDINATOR_LOAD_IN_PROGRESS, because clients would mistake a
// partial list for a complete one. As in Kafka, the groups of a shard that fails to load are omitted;
// wire.TagOmittedGroups reports that.
func (b *Broker) listGroups(c *call, req *kmsg.ListGroupsRequest, r *reply) {
	resp := kmsg.NewPtrListGroupsResponse()
	groups, s := b.opts.Groups, c.session
	partitions := groups.Shards().Partitions()
	g := pendingResponses{left: len(partitions) + 1, done: func() {
		if resp.ErrorCode != codeNone {
			resp.Groups = nil
		}
		if !s.allowed(acl.Describe, acl.Cluster, acl.ClusterName) {
			resp.Groups = slices.DeleteFunc(resp.Groups, func(l kmsg.ListGroupsResponseGroup) bool { return !s.allowed(acl.Describe, acl.Group, l.Group) })
		}
		slices.SortFunc(resp.Groups, func(x, y kmsg.ListGroupsResponseGroup) int { return strings.Compare(x.Group, y.Group) })
		r.send(resp)
	}}
	response := func(a group.ListAnswer) {
		g.one(func() {
			switch {
			case errors.Is(a.Err, coordinator.ErrUnconfirmed): // fail, because it is possible that no other broker lists this shard's groups
				resp.ErrorCode = codeCoordinatorNotAvailable
			case errors.Is(a.Err, coordinator.ErrLoadFailed):
				if _, requested := wire.Tag(&req.UnknownTags, wire.TagOmittedGroups); requested {
					resp.UnknownTags.Set(wire.TagOmittedGroups, []byte{})
				}
			case errors.Is(a.Err, coordinator.ErrNotCoordinator): // skip the shard: it has moved to another broker
			case a.Err != nil:
				resp.ErrorCode = code(a.Err)
			default:
				resp.Groups = append(resp.Groups, listed(req, a.Groups)...)
			}
		})
	}
	for _, p := range partitions {
		groups.Shards().Submit(p, coordinator.Event[*group.Machine]{
			Run:  func(m *group.Machine, now coordinator.Now) coordinator.Result { return m.List(now, response) },
			Fail: func(err error) { response(group.ListAnswer{Err: err}) },
		})
	}
	g.one(func() {})
}

func listed(req *kmsg.ListGroupsRequest, groups []group.Listed) []kmsg.ListGroupsResponseGroup {
	var list []kmsg.ListGroupsResponseGroup
	for _, g := range groups {
		if !passes(req.StatesFilter, g.State.String()) || !passes(req.TypesFilter, g.Type.String()) {
			continue
		}
		entry := kmsg.NewListGroupsResponseGroup()
		entry.Group, entry.ProtocolType, entry.GroupState, entry.GroupType = g.Group, g.ProtocolType, g.State.String(), g.Type.String()
		list = append(list, entry)
	}
	return list
}

// passes reports whether a filter is empty or contains s, ignoring case.
func passes(filter []string, s string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(l string) bool { return strings.EqualFold(l, s) })
}
