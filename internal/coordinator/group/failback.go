package group

import (
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// RemoveFailbackMembers empties the groups that consume a topic which a failback is truncating. Their clients have usually moved to
// the other cluster. If they returned before their sessions expire, they would resume as the same members and keep their positions,
// or be fenced. A client that still runs here rejoins.
func (m *Machine) RemoveFailbackMembers(answer func(error)) coordinator.Result {
	var res coordinator.Result
	handled := map[string]int32{}
	for _, id := range m.sorted() {
		g := m.groups[id]
		if g.size() == 0 || m.o.Truncation == nil {
			continue
		}
		affected := false
		for topic := range g.consumedTopics() {
			state := m.o.Truncation(TopicPartition{Topic: topic})
			if state.GetFailback() && state.GetTruncatedEpoch() != m.failbacks[topic] {
				affected, handled[topic] = true, state.GetTruncatedEpoch()
			}
		}
		if affected {
			res.Then = append(res.Then, func(now coordinator.Now) coordinator.Result { return m.removeMembers(now, g) })
		}
	}
	maps.Copy(m.failbacks, handled)
	res.Then = append(res.Then, func(coordinator.Now) coordinator.Result {
		return coordinator.Result{Replies: []coordinator.Reply{answer}}
	})
	return res
}

// consumedTopics returns the subscribed topics or, if they are unknown, the topics of the committed offsets.
func (g *group) consumedTopics() map[string]struct{} {
	topics, known := g.subscribedTopics()
	if known {
		return topics
	}
	topics = map[string]struct{}{}
	for tp := range g.offsets {
		topics[tp.Topic] = struct{}{}
	}
	return topics
}

func (m *Machine) removeMembers(now coordinator.Now, g *group) coordinator.Result {
	m.o.Logger.Info("removed group members for a failback", "group", g.id, "members", g.size())
	if state := g.modern(); state != nil {
		return state.removeAll(now)
	}
	res := coordinator.Result{Key: g.id}
	for _, mb := range slices.Clone(g.order) {
		g.remove(mb.id, &res)
	}
	if g.state == PreparingRebalance {
		m.completeIfAllJoined(now, g, &res)
	} else {
		m.prepare(now, g, "a failback has removed its members", &res)
	}
	return res
}
