package kraft

import (
	"fmt"
	"slices"
)

// The values of a PartitionChange that change nothing.
const (
	SameLeader        = -2
	SameRecoveryState = -1
)

// TopicImage is a topic in an Image. Its partitions have nil in place of empty lists, and in place of Directories
// that Kafka has not recorded yet.
type TopicImage struct {
	Name       string
	Partitions map[int32]Partition
}

func (m *Image) createTopic(r Topic) error {
	_, idUsed := m.Topics[r.TopicID]
	if _, nameUsed := m.TopicIDs[r.Name]; idUsed || nameUsed {
		return fmt.Errorf("%w: topic %q or its ID %s already exists", ErrInconsistent, r.Name, r.TopicID)
	}
	m.Topics[r.TopicID] = TopicImage{Name: r.Name, Partitions: map[int32]Partition{}}
	m.TopicIDs[r.Name] = r.TopicID
	return nil
}

func (m *Image) removeTopic(id UUID) error {
	t, ok := m.Topics[id]
	if !ok {
		return fmt.Errorf("%w: topic %s does not exist", ErrInconsistent, id)
	}
	delete(m.Topics, id)
	delete(m.TopicIDs, t.Name)
	delete(m.Configs, Resource{topicResource, t.Name})
	return nil
}

func (m *Image) setPartition(p Partition) error {
	t, ok := m.Topics[p.TopicID]
	if !ok {
		return fmt.Errorf("%w: topic %s does not exist", ErrInconsistent, p.TopicID)
	}
	for _, list := range []*[]int32{&p.Replicas, &p.ISR, &p.RemovingReplicas, &p.AddingReplicas, &p.EligibleLeaderReplicas, &p.LastKnownELR} {
		if len(*list) == 0 {
			*list = nil
		}
	}
	if !slices.ContainsFunc(p.Directories, func(id UUID) bool { return id != UUID{} }) {
		p.Directories = nil
	}
	t.Partitions[p.PartitionID] = p
	return nil
}

// changePartition also raises the epochs, which a change record does not contain.
func (m *Image) changePartition(c PartitionChange) error {
	p, ok := m.Topics[c.TopicID].Partitions[c.PartitionID]
	if !ok {
		return fmt.Errorf("%w: partition %d of topic %s does not exist", ErrInconsistent, c.PartitionID, c.TopicID)
	}
	p.PartitionEpoch++
	if c.Leader != SameLeader { // Kafka names the current leader again to raise its epoch
		p.Leader = c.Leader
		p.LeaderEpoch++
	}
	if c.LeaderRecoveryState != SameRecoveryState {
		p.LeaderRecoveryState = c.LeaderRecoveryState
	}
	update(&p.Replicas, c.Replicas)
	update(&p.Directories, c.Directories)
	update(&p.ISR, c.ISR)
	update(&p.RemovingReplicas, c.RemovingReplicas)
	update(&p.AddingReplicas, c.AddingReplicas)
	update(&p.EligibleLeaderReplicas, c.EligibleLeaderReplicas)
	update(&p.LastKnownELR, c.LastKnownELR)
	return m.setPartition(p)
}

func (m *Image) clearELR(topic string) error {
	if topic == "" {
		for _, t := range m.Topics {
			t.clearELR()
		}
		return nil
	}
	id, ok := m.TopicIDs[topic]
	if !ok {
		return fmt.Errorf("%w: topic %q does not exist", ErrInconsistent, topic)
	}
	m.Topics[id].clearELR()
	return nil
}

func (t TopicImage) clearELR() {
	for id, p := range t.Partitions {
		if p.EligibleLeaderReplicas != nil || p.LastKnownELR != nil {
			p.EligibleLeaderReplicas, p.LastKnownELR = nil, nil
			p.PartitionEpoch++
			t.Partitions[id] = p
		}
	}
}
