package controller

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// alterPartition applies the ISR changes that a leader requests. Each partition has its own result.
func (d *decision) alterPartition(c *clusterv1.AlterPartition) (*clusterv1.Answer, *metadata.Error) {
	if _, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch()); err != nil {
		return nil, err
	}
	if !d.img.Replicates() {
		return nil, metadata.Errorf(metadata.CodeUnsupportedVersion, "ISR changes by leaders require %s=%d, and the cluster is at %d",
			metadata.MetadataVersion, metadata.LevelReplication, d.img.FeatureLevel(metadata.MetadataVersion))
	}
	response := &clusterv1.AlterPartitionAnswer{}
	for _, a := range c.GetPartitions() {
		result := &clusterv1.AlterPartitionAnswer_Partition{TopicId: a.GetTopicId(), Index: a.GetIndex()}
		n, code := d.alterISR(c.GetBrokerId(), a)
		result.Code = int32(code)
		if n != nil {
			result.PartitionEpoch, result.Isr = n.PartitionEpoch, n.ISR
		}
		response.Partitions = append(response.Partitions, result)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_AlterPartition{AlterPartition: response}}, nil
}

// alterISR changes the ISR of one partition, and returns the new state, or nil if the change is rejected. A
// leader that requests an ISR change is serving the partition, so the change clears the partition's Recovering
// flag, unless the request reports that the leader is still recovering.
func (d *decision) alterISR(leader int32, a *clusterv1.AlterPartition_Partition) (*metadata.Partition, int16) {
	id, _ := toID(a.GetTopicId())
	t, p := d.img.TopicByID(id), d.img.Partition(id, a.GetIndex())
	switch {
	case t == nil:
		return nil, metadata.CodeUnknownTopicID
	case p == nil:
		return nil, metadata.CodeUnknownTopicOrPartition
	// The leader has a newer image than this controller.
	case a.GetLeaderEpoch() > p.LeaderEpoch || a.GetPartitionEpoch() > p.PartitionEpoch:
		return nil, metadata.CodeNotController
	case a.GetLeaderEpoch() < p.LeaderEpoch:
		return nil, metadata.CodeFencedLeaderEpoch
	case leader != p.Leader:
		return nil, metadata.CodeInvalidRequest
	case a.GetPartitionEpoch() < p.PartitionEpoch:
		return nil, metadata.CodeInvalidUpdateVersion
	case p.UnknownStamp(a.GetStamp()):
		return nil, d.adoptStamp(id, p, a.GetStamp())
	}
	isr, code := d.requestedISR(p, a.GetIsr())
	if code != metadata.CodeNone {
		return nil, code
	}
	n := d.withISR(t, p, isr, a)
	if n.PartitionEpoch == p.PartitionEpoch {
		return n, metadata.CodeNone
	}
	r := d.changeRecord(id, p, *n)
	// If the partition stays in recovery and a new ISR member takes over as leader, changeRecord sets Recovery,
	// which marks an unclean election. This election is clean, so clear the field.
	if n.Recovering && p.Recovering {
		r.GetPartitionChange().Recovery = nil
	}
	if !d.fits(r) {
		// Do not ask for the command to be decided again: that would reject the partitions that have already
		// changed, because their epochs in the request are now stale.
		d.more = false
		return nil, metadata.CodeRequestTimedOut
	}
	d.emitAndApply(r)
	if n.Leader != p.Leader {
		return n, metadata.CodeNewLeaderElected
	}
	return n, metadata.CodeNone
}

// adoptStamp outdates all logs of p except the leader's, which is a disk snapshot from before a mirror's truncation. The
// other logs can have different records in the same leader epochs. It returns the error code for the leader's request.
func (d *decision) adoptStamp(topic metadata.ID, p *metadata.Partition, stamp int32) int16 {
	n, state := *p, proto.CloneOf(p.Mirror())
	n.ISR, n.ELR, state.Stamp = []int32{p.Leader}, nil, stamp
	// In a new leader epoch, the leader forgets the progress of its followers.
	n.LeaderEpoch, n.PartitionEpoch = max(p.LeaderEpoch, stamp)+1, p.PartitionEpoch+1
	records := []*metadata.Record{d.changeRecord(topic, p, n), metadata.MirrorPartitionRecord(topic, p.Index, state)}
	if !d.fits(records...) {
		d.more = false // as in alterISR
		return metadata.CodeRequestTimedOut
	}
	d.emitAndApply(records...)
	return metadata.CodeFencedLeaderEpoch
}

// requestedISR validates the ISR that the leader of p requests, and returns it in replica order.
func (d *decision) requestedISR(p *metadata.Partition, members []*clusterv1.AlterPartition_Member) ([]int32, int16) {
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

// mayJoin reports whether m may be in the ISR: its broker must be available (see election.next), and m must
// name the broker's current epoch. A current member may omit the epoch. The leader qualifies even while it is
// shutting down, so that it can add a member that takes over from it.
func (d *decision) mayJoin(p *metadata.Partition, m *clusterv1.AlterPartition_Member) bool {
	b := d.img.Broker(m.GetBrokerId())
	dir, _ := p.Directory(m.GetBrokerId())
	if b == nil || b.Fenced || b.InControlledShutdown && b.ID != p.Leader || !b.Online(dir) {
		return false
	}
	return m.GetBrokerEpoch() == b.Epoch || m.GetBrokerEpoch() == 0 && slices.Contains(p.ISR, b.ID)
}

// withISR returns the state of p after the leader's request a, which changes the ISR to isr. All members of isr
// must have passed mayJoin.
func (d *decision) withISR(t *metadata.Topic, p *metadata.Partition, isr []int32, a *clusterv1.AlterPartition_Partition) *metadata.Partition {
	n := *p
	n.ISR, n.Recovering, n.Durable = isr, p.Recovering && a.GetRecovering(), a.GetDurable()
	d.endReassignment(t, &n)
	return d.settled(t, p, &n)
}

// settled returns the final state of a partition whose current state is p and whose proposed state is n. It
// derives the leader, the ELR and the epochs, and it modifies n.
//
// A partition with an ELR cannot become Durable, because the members of the ELR have not confirmed that they
// flushed their records. A partition with a single replica is never Durable, because the flag only matters for
// choosing between replicas.
func (d *decision) settled(t *metadata.Topic, p, n *metadata.Partition) *metadata.Partition {
	e := d.election(t, n)
	n.ELR = e.eligible(n, p.ISR, p.ELR)
	n.Durable = n.Durable && len(n.Replicas) > 1 && (p.Durable || len(n.ELR) == 0)
	// The balancer's reassignment has ended. Elect the first replica, which the balancer planned as the leader,
	// if its disk is healthy.
	if n.Balancing && !reassigning(n) {
		preferred := d.img.Broker(n.Replicas[0])
		n.Balancing, e.preferred = false, preferred != nil && preferred.SoundFor(p)
	}
	elected, _ := e.next(n)
	if len(inOrder(elected.Replicas, p.Replicas)) < len(p.Replicas) && elected.LeaderEpoch == p.LeaderEpoch {
		elected.LeaderEpoch++ // fences the fetches of the removed replicas
	}
	elected.PartitionEpoch = p.PartitionEpoch
	if !sameState(p, &elected) {
		elected.PartitionEpoch++
	}
	return &elected
}

// sameState compares the fields that an ISR change or a reassignment can alter.
func sameState(a, b *metadata.Partition) bool {
	return a.Leader == b.Leader && a.LeaderEpoch == b.LeaderEpoch && a.Recovering == b.Recovering && a.Durable == b.Durable &&
		slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.ISR, b.ISR) && slices.Equal(a.ELR, b.ELR) &&
		slices.Equal(a.Adding, b.Adding) && slices.Equal(a.Removing, b.Removing) &&
		a.Pinned == b.Pinned && a.Balancing == b.Balancing
}

// inOrder returns the brokers that are in both replicas and list, in the order of replicas.
func inOrder(replicas, list []int32) []int32 {
	return without(replicas, func(b int32) bool { return !slices.Contains(list, b) })
}

// without returns list without the members for which the function out returns true. It never modifies list, and
// returns list itself if no member is removed.
func without(list []int32, out func(b int32) bool) []int32 {
	if !slices.ContainsFunc(list, out) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), out)
}
