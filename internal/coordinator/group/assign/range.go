package assign

import "cmp"

// Range gives each subscriber of a topic one contiguous range of its partitions. Topics with the same
// subscribers and partition count are split identically, which keeps them copartitioned for joins.
func Range(members []Member, partitions map[TopicID]int32) []Assignment {
	out := make(result, len(members))
	for topic, indexes := range subscribers(members, staticFirst) {
		count, next := int(partitions[topic]), int32(0)
		for rank, member := range indexes {
			size := count / len(indexes)
			if rank < count%len(indexes) {
				size++
			}
			for range size {
				out.add(member, topic, next)
				next++
			}
		}
	}
	return out
}

// staticFirst orders static members by instance ID, so that they keep their ranges under a new member ID.
func staticFirst(a, b *Member) int {
	switch {
	case a.InstanceID != "" && b.InstanceID == "":
		return -1
	case a.InstanceID == "" && b.InstanceID != "":
		return 1
	}
	return cmp.Or(cmp.Compare(a.InstanceID, b.InstanceID), cmp.Compare(a.ID, b.ID))
}
