package group

import (
	"errors"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// Describe describes one group. A group that does not exist or is not classic is Dead, with ErrGroupNotFound.
func (m *Machine) Describe(_ coordinator.Now, id string, answer func(Description)) coordinator.Result {
	d := m.describe(id)
	reply := func(err error) {
		if errors.Is(err, coordinator.ErrUncommitted) {
			changes := m.uncommitted(id)
			if in := changes.inherited(); in == nil || !in.hasMetadata && !changes.existenceUnknown() {
				d, err = m.describeCommitted(id), nil
			}
		}
		if err != nil {
			d = Description{Err: err, Group: id, State: Dead}
		}
		answer(d)
	}
	return coordinator.Result{Key: id, Reads: true, NoWait: len(m.uncommitted(id)) == 0, Replies: []coordinator.Reply{reply}}
}

func (m *Machine) describe(id string) Description {
	g := m.groups[id]
	if g == nil || g.modern() != nil {
		return Description{Err: errNotOfType(g, Classic), Group: id, State: Dead}
	}
	d := Description{Group: id, State: g.state, ProtocolType: g.protocolType}
	if g.state == Stable {
		d.Protocol = g.protocol
	}
	for _, mb := range g.order {
		member := Member{ID: mb.id, InstanceID: mb.instance, Client: mb.client, Assignment: mb.assignment}
		if g.state == Stable {
			member.Metadata = mb.metadata(g.protocol)
		}
		d.Members = append(d.Members, member)
	}
	return d
}

// List lists the groups of the shard.
func (m *Machine) List(_ coordinator.Now, answer func(ListAnswer)) coordinator.Result {
	var a ListAnswer
	for _, id := range m.sorted() {
		a.Groups = append(a.Groups, m.groups[id].listed())
	}
	return coordinator.Result{Reads: true, Replies: []coordinator.Reply{func(err error) {
		switch {
		case errors.Is(err, coordinator.ErrUncommitted):
			a = m.listCommitted()
		case err != nil:
			a = ListAnswer{Err: err}
		}
		answer(a)
	}}}
}

// listCommitted lists the groups without the effects of uncommitted records. It fails instead of omitting a group
// that may exist, because clients would take a partial list for the complete one.
func (m *Machine) listCommitted() ListAnswer {
	var a ListAnswer
	for _, id := range m.sortedWithDeleted() {
		if m.uncommitted(id).existenceUnknown() {
			return ListAnswer{Err: coordinator.ErrUncommitted}
		}
		if l := m.committedModern(id); l.Type != Classic {
			a.Groups = append(a.Groups, l)
		} else if d := m.describeCommitted(id); d.Err == nil {
			a.Groups = append(a.Groups, Listed{Group: id, ProtocolType: d.ProtocolType, State: d.State})
		}
	}
	return a
}
