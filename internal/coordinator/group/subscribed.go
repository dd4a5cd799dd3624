package group

// Subscribed returns the topics that the members of a consumer group subscribe to, or nil if they are unknown.
func (m *Machine) Subscribed(groupID string) map[string]struct{} {
	g := m.groups[groupID]
	if g == nil {
		return nil
	}
	topics, _ := g.subscribedTopics()
	return topics
}
