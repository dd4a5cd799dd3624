package replica

import (
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// reassign moves the partition of the model to other replicas, or takes that back.
func (m *modelCluster) reassign() string {
	if slices.ContainsFunc(m.brokers, (*modelBroker).hasLost) {
		return "no reassignment" // nobody knows yet that this broker has lost records, so it might be the only one that is left
	}
	a := &clusterv1.AlterPartitionReassignments_Partition{Cancel: m.rnd.IntN(4) == 0}
	if !a.GetCancel() {
		for _, i := range m.rnd.Perm(len(m.brokers))[:1+m.rnd.IntN(min(3, len(m.brokers)))] {
			a.Replicas = append(a.Replicas, m.brokers[i].id)
		}
	}
	before := m.partition().PartitionEpoch
	m.move(a)
	if m.partition().PartitionEpoch != before {
		m.reached["reassignments"]++
	}
	return "reassign"
}

// move asks the controller for other replicas.
func (m *modelCluster) move(a *clusterv1.AlterPartitionReassignments_Partition) {
	m.decide(&clusterv1.Command{Kind: &clusterv1.Command_AlterPartitionReassignments{AlterPartitionReassignments: &clusterv1.AlterPartitionReassignments{
		Topics: []*clusterv1.AlterPartitionReassignments_Topic{{Name: "model", Partitions: []*clusterv1.AlterPartitionReassignments_Partition{a}}},
	}}})
}

// remove deletes the broker's replica.
func (b *modelBroker) remove() {
	b.lead, b.fetch, b.leaderEpoch = nil, nil, -1
	b.log, b.watermark, b.keptTo, b.broken, b.copy, b.worn = modelLog{}, 0, 0, false, nil, false
}
