package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// StreamsGroupTopologyDescriptionUpdate (key 93), version 0, at the group's coordinator: a member sends the
// application's processors and stores when a heartbeat response requests them (KIP-1331).
func (b *Broker) streamsGroupTopologyDescriptionUpdate(c *call, req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest, r *reply) {
	response := func(err error) {
		r.send(&kmsg.StreamsGroupTopologyDescriptionUpdateResponse{ErrorCode: code(err), ErrorMessage: message(err)})
	}
	if err := c.session.authorizeGroupOfType(group.Streams, acl.Read, req.Group); err != nil {
		response(err)
		return
	}
	update := group.DescriptionUpdate{
		Group: req.Group, MemberID: req.MemberID, TopologyEpoch: req.TopologyEpoch, Description: &req.TopologyDescription,
		Bytes: 2*c.size + c.elements*elementBytes(c.row.key), // the request's body, its strings and its arrays
	}
	b.opts.Groups.Submit(req.Group, func(m *group.Machine, now coordinator.Now) coordinator.Result {
		return m.UpdateTopologyDescription(now, update, response)
	}, response)
}
