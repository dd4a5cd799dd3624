package group

import (
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// undo is what the records of one batch overwrote in a group.
type undo struct {
	existed bool // the group had records before the batch
	deletes bool // the batch has a tombstone

	hasMetadata bool   // the batch has a record of the group itself
	metadata    []byte // the value of that record before the batch

	hasModern bool   // the batch has a record of a modern group
	listed    Listed // the group before the first such record

	hasOffsets bool             // the batch has a record of an offset
	offsets    []previousOffset // in the order of the records; not kept for inherited records

	endsPending bool // a marker or a tombstone of the batch has removed a pending offset
}

// previousOffset is the value of an offset before a record changed it.
type previousOffset struct {
	Committed
	existed bool
}

// remember adds what an uncommitted record is about to overwrite to the journal.
func (m *Machine) remember(key Key, r coordinator.Record) {
	var u *undo
	if key.Kind != KeyOffset {
		u = m.undoOf(key.Group, r.Position)
		u.hasMetadata = true
		if key.Kind == KeyModern && !u.hasModern {
			u.hasModern, u.listed = true, m.groups[key.Group].listed()
		}
	} else {
		tp := TopicPartition{key.Topic, key.Partition}
		u = m.rememberOffset(key.Group, tp, r.Position)
		u.endsPending = u.endsPending || r.Value == nil && m.groups[key.Group].hasPending(tp)
	}
	u.deletes = u.deletes || r.Value == nil && key.Name == "" // a member's tombstone leaves the group in place
}

// undoOf returns a group's journal entry for a position, and creates it if necessary.
func (m *Machine) undoOf(id string, p coordinator.Position) *undo {
	u, first := m.journal.Entry(id, p)
	if g := m.groups[id]; first && g != nil {
		u.existed, u.metadata = g.hasRecords(), g.saved
	}
	return u
}

// rememberOffset adds the current value of an offset to the journal, and returns the group's entry.
func (m *Machine) rememberOffset(id string, tp TopicPartition, p coordinator.Position) *undo {
	u := m.undoOf(id, p)
	u.hasOffsets = true
	if p != coordinator.Inherited {
		offsets := m.latestOffsets(id)
		before, existed := offsets[tp]
		before.TopicPartition = tp
		if u.offsets == nil { // a member usually commits several partitions at once
			u.offsets = make([]previousOffset, 0, min(len(offsets), 16))
		}
		u.offsets = append(u.offsets, previousOffset{before, existed})
	}
	return u
}

// Committed implements coordinator.Machine.
func (m *Machine) Committed(upTo coordinator.Position) {
	m.committed = upTo
	m.journal.Commit(upTo)
}

func (g *group) hasRecords() bool {
	return g.saved != nil || g.modern() != nil || len(g.offsets) > 0 || len(g.pending) > 0
}

// uncommitted is the list of a group's uncommitted changes, oldest first.
type uncommitted []coordinator.JournalEntry[undo]

func (m *Machine) uncommitted(group string) uncommitted { return m.journal.Of(group) }

// inherited returns the changes that were loaded from above the high watermark, or nil.
func (u uncommitted) inherited() *undo {
	if len(u) > 0 && u[0].Position == coordinator.Inherited {
		return &u[0].Undo
	}
	return nil
}

func (u uncommitted) hasMetadata() bool {
	return slices.ContainsFunc(u, func(e coordinator.JournalEntry[undo]) bool { return e.Undo.hasMetadata })
}

func (u uncommitted) hasModern() bool {
	return slices.ContainsFunc(u, func(e coordinator.JournalEntry[undo]) bool { return e.Undo.hasModern })
}

// committedModern returns a modern group's entry in a list as of the high watermark. The type is Classic if there was no
// such group.
func (m *Machine) committedModern(id string) Listed {
	for _, change := range m.uncommitted(id) {
		if change.Undo.hasModern {
			return change.Undo.listed
		}
	}
	return m.groups[id].listed()
}

func (u uncommitted) hasOffsets() bool {
	return slices.ContainsFunc(u, func(e coordinator.JournalEntry[undo]) bool { return e.Undo.hasOffsets })
}

func (u uncommitted) endsPending() bool {
	return slices.ContainsFunc(u, func(e coordinator.JournalEntry[undo]) bool { return e.Undo.endsPending })
}

// existenceUnknown reports whether inherited records may have created or deleted the group.
func (u uncommitted) existenceUnknown() bool {
	in := u.inherited()
	return in != nil && (!in.existed || in.deletes)
}

// latestOffsets returns a group's offsets including uncommitted ones. The caller must not modify the map.
func (m *Machine) latestOffsets(id string) map[TopicPartition]Committed {
	if g := m.groups[id]; g != nil {
		return g.offsets
	}
	return nil
}

// committedOffsets returns a group's offsets as of the high watermark. known is false if inherited records change
// them. The caller must not modify the map.
func (m *Machine) committedOffsets(id string) (offsets map[TopicPartition]Committed, known bool) {
	changes := m.uncommitted(id)
	if !changes.hasOffsets() {
		return m.latestOffsets(id), true
	}
	if in := changes.inherited(); in != nil && in.hasOffsets {
		return nil, false
	}
	offsets = map[TopicPartition]Committed{}
	maps.Copy(offsets, m.latestOffsets(id))
	for _, change := range slices.Backward(changes) {
		for _, before := range slices.Backward(change.Undo.offsets) {
			if before.existed {
				offsets[before.TopicPartition] = before.Committed
			} else {
				delete(offsets, before.TopicPartition)
			}
		}
	}
	return offsets, true
}

// describeCommitted describes a group without the effects of its uncommitted records. Members that are joining or
// have left are in no record, and appear as in describe. If inherited records change the group's metadata, the result
// is the last state that is known to be committed.
func (m *Machine) describeCommitted(id string) Description {
	changes, g := m.uncommitted(id), m.groups[id]
	if len(changes) == 0 {
		return m.describe(id)
	}
	before := &changes[0].Undo
	switch {
	case !before.existed && (g == nil || len(g.members) == 0), m.committedModern(id).Type != Classic:
		return Description{Err: ErrGroupNotFound, Group: id, State: Dead}
	case !changes.hasMetadata() && g != nil:
		return m.describe(id)
	case before.metadata != nil:
		return describeRecord(id, before.metadata)
	case g == nil || len(g.members) == 0:
		return Description{Group: id, State: Empty} // it only stores offsets
	}
	d := Description{Group: id, State: PreparingRebalance, ProtocolType: g.protocolType} // its first generation
	for _, mb := range g.order {
		d.Members = append(d.Members, Member{ID: mb.id, InstanceID: mb.instance, Client: mb.client})
	}
	return d
}

// describeRecord describes the group that a coordinator would restore from a metadata record.
func describeRecord(id string, value []byte) Description {
	md, err := ParseMetadata(value)
	if err != nil {
		return Description{Err: err, Group: id, State: Dead}
	}
	d := Description{Group: id, State: md.state(), ProtocolType: md.ProtocolType}
	if d.State == Stable {
		d.Protocol = md.Protocol
	}
	for _, mb := range md.Members {
		member := Member{ID: mb.ID, InstanceID: mb.InstanceID, Client: mb.Client, Assignment: mb.Assignment}
		if d.State == Stable {
			member.Metadata = mb.Subscription
		}
		d.Members = append(d.Members, member)
	}
	return d
}

// sortedWithDeleted is sorted, plus the groups whose deletion is not committed yet.
func (m *Machine) sortedWithDeleted() []string {
	ids := slices.AppendSeq(slices.Collect(maps.Keys(m.groups)), m.journal.Keys())
	slices.Sort(ids)
	return slices.Compact(ids)
}
