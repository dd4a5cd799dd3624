package group

// Usage has the members and the committed offsets of a group, for metrics.
type Usage struct {
	Group   string
	Members int
	Offsets []Committed // sorted by topic and partition

	// Incomplete reports that Offsets is empty because the committed offsets are unknown: the shard has loaded records
	// of the group that are still above the high watermark.
	Incomplete bool
}

// Usage returns the usage of the shard's groups, sorted by name. limit bounds the number of groups and offsets
// together. Groups that do not fit are left out and counted.
func (m *Machine) Usage(limit int) (list []Usage, leftOut int) {
	for _, id := range m.sortedWithDeleted() {
		u := Usage{Group: id}
		if g := m.groups[id]; g != nil {
			u.Members = g.size()
		}
		offsets, known := m.committedOffsets(id)
		changes := m.uncommitted(id)
		known = known && (u.Members > 0 || !changes.existenceUnknown())
		if known && u.Members == 0 && len(changes) > 0 && !changes[0].Undo.existed {
			continue // only uncommitted records create it
		}
		if 1+len(offsets) > limit {
			leftOut++
			continue
		}
		limit -= 1 + len(offsets)
		if u.Incomplete = !known; known {
			u.Offsets = sortOffsets(offsets, nil)
		}
		list = append(list, u)
	}
	return list, leftOut
}
