package group

// Usage has the members and offsets of a group, for metrics.
type Usage struct {
	Group   string
	Members int
	Offsets []Committed // sorted by topic and partition
}

// Usage returns the usage of the groups of the shard, in the order of their names. limit bounds the number of groups and offsets
// together; groups that do not fit are left out and counted. The result may have commits that are not in the log yet.
func (m *Machine) Usage(limit int) (list []Usage, leftOut int) {
	for _, id := range m.sorted() {
		g := m.groups[id]
		if limit -= 1 + len(g.offsets); limit < 0 {
			limit += 1 + len(g.offsets)
			leftOut++
			continue
		}
		list = append(list, Usage{Group: id, Members: len(g.members), Offsets: g.sortedOffsets(nil)})
	}
	return list, leftOut
}
