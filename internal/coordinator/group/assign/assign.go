// Package assign holds the server-side partition assignors of consumer groups (KIP-848) and share groups.
//
// An assignor is a pure function. It does not modify its arguments, and its result does not depend on their
// order, so it can run on any goroutine.
package assign

import "slices"

// The names by which clients and operators select an assignor.
const (
	NameUniform = "uniform"
	NameRange   = "range"
)

// TopicID identifies a topic.
type TopicID = [16]byte

// Assignment lists a member's partitions by topic, in ascending order.
type Assignment = map[TopicID][]int32

// Member is what an assignor knows about a group member.
type Member struct {
	ID         string
	InstanceID string    // empty for a dynamic member
	Topics     []TopicID // the subscription, without duplicates
	// Current is the previous target assignment. It may name partitions that the member can no longer have.
	Current Assignment
}

// Func assigns each partition of each subscribed topic to exactly one subscriber. partitions holds the
// partition count of the topics that exist. The result is parallel to members, with nil for an idle member.
type Func func(members []Member, partitions map[TopicID]int32) []Assignment

// ByName returns the assignor with the given name.
func ByName(name string) (Func, bool) {
	switch name {
	case NameUniform:
		return Uniform, true
	case NameRange:
		return Range, true
	}
	return nil, false
}

// subscribers returns the indexes of each topic's subscribers, sorted by compare.
func subscribers(members []Member, compare func(a, b *Member) int) map[TopicID][]int {
	order := make([]int, len(members))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return compare(&members[a], &members[b]) })
	byTopic := map[TopicID][]int{}
	for _, i := range order {
		for _, topic := range members[i].Topics {
			byTopic[topic] = append(byTopic[topic], i)
		}
	}
	return byTopic
}

// result holds one Assignment per member.
type result []Assignment

func (r result) add(member int, topic TopicID, partition int32) {
	if r[member] == nil {
		r[member] = Assignment{}
	}
	r[member][topic] = append(r[member][topic], partition)
}
