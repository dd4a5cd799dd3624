package controller

import (
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// alterPartition changes the ISRs of partitions as their leader asks. A refusal concerns only its own partition.
func (d *decision) alterPartition(c *clusterv1.AlterPartition) (*clusterv1.Answer, *metadata.Error) {
	if _, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch()); err != nil {
		return nil, err
	}
	if !d.img.Replicates() {
		return nil, metadata.Errorf(metadata.CodeUnsupportedVersion, "ISR changes by leaders require %s=%d, and the cluster is at %d",
			metadata.MetadataVersion, metadata.LevelReplication, d.img.FeatureLevel(metadata.MetadataVersion))
	}
	answer := &clusterv1.AlterPartitionAnswer{}
	for _, a := range c.GetPartitions() {
		result := &clusterv1.AlterPartitionAnswer_Partition{TopicId: a.GetTopicId(), Index: a.GetIndex()}
		n, code := d.alterISR(c.GetBrokerId(), a)
		if result.Code = int32(code); n != nil {
			result.PartitionEpoch, result.Isr = n.PartitionEpoch, n.ISR
		}
		answer.Partitions = append(answer.Partitions, result)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_AlterPartition{AlterPartition: answer}}, nil
}

// alterISR makes the change of one partition, and returns its state after that; nil if the change is refused. A leader
// that asks for an ISR serves the partition, so an earlier recovery is over, unless the leader extends it.
func (d *decision) alterISR(leader int32, a *clusterv1.AlterPartition_Partition) (*metadata.Partition, int16) {
	id, _ := toID(a.GetTopicId())
	t, p := d.img.TopicByID(id), d.img.Partition(id, a.GetIndex())
	switch {
	case t == nil:
		return nil, metadata.CodeUnknownTopicID
	case p == nil:
		return nil, metadata.CodeUnknownTopicOrPartition
	case a.GetLeaderEpoch() > p.LeaderEpoch || a.GetPartitionEpoch() > p.PartitionEpoch: // the leader knows a newer image than this controller
		return nil, metadata.CodeNotController
	case a.GetLeaderEpoch() < p.LeaderEpoch:
		return nil, metadata.CodeFencedLeaderEpoch
	case leader != p.Leader:
		return nil, metadata.CodeInvalidRequest
	case a.GetPartitionEpoch() < p.PartitionEpoch:
		return nil, metadata.CodeInvalidUpdateVersion
	}
	isr, code := d.askedISR(p, a.GetIsr())
	if code != metadata.CodeNone {
		return nil, code
	}
	n := d.withISR(t, p, isr, a)
	if n.PartitionEpoch == p.PartitionEpoch {
		return n, metadata.CodeNone
	}
	r := d.changeRecord(id, p, *n)
	if n.Recovering && p.Recovering { // a member that joins and takes over is not elected uncleanly
		r.GetPartitionChange().Recovery = nil
	}
	if !d.fits(r) {
		d.more = false // a command that is decided again would find the partitions before this one changed
		return nil, metadata.CodeRequestTimedOut
	}
	d.emitAndApply(r)
	if n.Leader != p.Leader {
		return n, metadata.CodeNewLeaderElected
	}
	return n, metadata.CodeNone
}

// askedISR checks the members that the leader of p asks for, and returns them in the order of the replicas.
func (d *decision) askedISR(p *metadata.Partition, members []*clusterv1.AlterPartition_Member) ([]int32, int16) {
	asked := make([]int32, 0, len(members))
	for _, m := range members {
		if slices.Contains(asked, m.GetBrokerId()) || !slices.Contains(p.Replicas, m.GetBrokerId()) {
			return nil, metadata.CodeInvalidRequest
		}
		asked = append(asked, m.GetBrokerId())
	}
	if !slices.Contains(asked, p.Leader) {
		return nil, metadata.CodeInvalidRequest
	}
	for _, m := range members {
		if !d.mayJoin(p, m) {
			return nil, metadata.CodeIneligibleReplica
		}
	}
	return inOrder(p.Replicas, asked), metadata.CodeNone
}

// mayJoin reports whether m is the registered process of its broker, which is available. The leader may be shutting
// down: a member that joins takes over from it.
func (d *decision) mayJoin(p *metadata.Partition, m *clusterv1.AlterPartition_Member) bool {
	b := d.img.Broker(m.GetBrokerId())
	dir, _ := p.Directory(m.GetBrokerId())
	if b == nil || b.Fenced || b.InControlledShutdown && b.ID != p.Leader || !b.Online(dir) {
		return false
	}
	return m.GetBrokerEpoch() == b.Epoch || m.GetBrokerEpoch() == 0 && slices.Contains(p.ISR, b.ID)
}

// withISR returns p with another ISR, whose members are all available.
func (d *decision) withISR(t *metadata.Topic, p *metadata.Partition, isr []int32, a *clusterv1.AlterPartition_Partition) *metadata.Partition {
	n := *p
	n.ISR, n.Recovering, n.Durable = isr, p.Recovering && a.GetRecovering(), a.GetDurable()
	d.endReassignment(t, &n)
	return d.settled(t, p, &n)
}

// settled returns the state that p has after a change to n, with the leader, the eligible replicas and the epochs that follow from it. Eligible replicas
// outside of the ISR were not asked whether they have flushed their records, so a partition that has some does not become durable. One replica alone
// has nobody to be durable for.
func (d *decision) settled(t *metadata.Topic, p, n *metadata.Partition) *metadata.Partition {
	e := d.election(t, n)
	n.ELR = e.eligible(n, p.ISR, p.ELR)
	n.Durable = n.Durable && len(n.Replicas) > 1 && (p.Durable || len(n.ELR) == 0)
	if n.Balancing && !reassigned(n) { // the balancer's move ends with the leader that it has planned
		preferred := d.img.Broker(n.Replicas[0])
		n.Balancing, e.preferred = false, preferred != nil && preferred.Sound()
	}
	elected, _ := e.next(n)
	if len(inOrder(elected.Replicas, p.Replicas)) < len(p.Replicas) && elected.LeaderEpoch == p.LeaderEpoch {
		elected.LeaderEpoch++ // the replicas that are removed must not fetch any more
	}
	if elected.PartitionEpoch = p.PartitionEpoch; !sameState(p, &elected) {
		elected.PartitionEpoch++
	}
	return &elected
}

// sameState compares two states of a partition that may differ after a request of its leader.
func sameState(a, b *metadata.Partition) bool {
	return a.Leader == b.Leader && a.LeaderEpoch == b.LeaderEpoch && a.Recovering == b.Recovering && a.Durable == b.Durable &&
		slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.ISR, b.ISR) && slices.Equal(a.ELR, b.ELR) &&
		slices.Equal(a.Adding, b.Adding) && slices.Equal(a.Removing, b.Removing) &&
		a.Pinned == b.Pinned && a.Balancing == b.Balancing
}

// inOrder returns the members of list in the order of replicas.
func inOrder(replicas, list []int32) []int32 {
	return without(replicas, func(b int32) bool { return !slices.Contains(list, b) })
}

// without returns list without the members that are out. It copies the list only if there are any.
func without(list []int32, out func(b int32) bool) []int32 {
	if !slices.ContainsFunc(list, out) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), out)
}
