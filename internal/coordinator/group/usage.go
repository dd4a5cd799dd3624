package group

import "github.com/chronik-stream/chronik/internal/coordinator/group/consumer"

// Usage has the members and the committed offsets of a group, for metrics.
type Usage struct {
	Group   string
	Members int
	Offsets []Committed // sorted by topic and partition
	// Shared has the partitions with delivery state. It is nil unless the group is a share group.
	Shared consumer.Set

	// Incomplete reports that Offsets is empty because the committed offsets are unknown: the shard has loaded records
	// of the group that are still above the high watermark.
	Incomplete bool
}

// Size returns how much of the limit of Machine.Usage the group takes.
func (u *Usage) Size() int {
	n := 1 + len(u.Offsets)
	for _, partitions := range u.Shared {
		n += len(partitions)
	}
	return n
}

// Usage returns the usage of the shard's groups, sorted by name. limit bounds the number of groups and offsets
// together. Groups that do not fit are left out and counted.
func (m *Machine) Usage(limit int) (list []Usage, leftOut int) {
	for _, id := range m.sortedWithDeleted() {
		u := Usage{Group: id}
		if g := m.groups[id]; g != nil {
			u.Members = g.size()
		}
		if s := m.shareGroup(id); s != nil {
			u.Shared = s.ledger.Initialized()
		}
		offsets, known := m.committedOffsets(id)
		changes := m.uncommitted(id)
		known = known && (u.Members > 0 || !changes.existenceUnknown())
		if known && u.Members == 0 && len(changes) > 0 && !changes[0].Undo.existed {
			continue // only uncommitted records create it
		}
		if u.Size()+len(offsets) > limit {
			leftOut++
			continue
		}
		limit -= u.Size() + len(offsets)
		if u.Incomplete = !known; known {
			u.Offsets = sortOffsets(offsets, nil)
		}
		for i := range u.Offsets {
			m.limitToFailover(&u.Offsets[i])
		}
		list = append(list, u)
	}
	return list, leftOut
}
