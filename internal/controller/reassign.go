package controller

import (
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// alterPartitionReassignments starts, changes and cancels reassignments (KIP-455, KIP-860). Each partition has
// its own result.
func (d *decision) alterPartitionReassignments(c *clusterv1.AlterPartitionReassignments) (*clusterv1.Answer, *metadata.Error) {
	if !d.img.Replicates() {
		return nil, &metadata.Error{Code: metadata.CodeUnsupportedVersion, Message: NoReassignments()}
	}
	response := &clusterv1.AlterPartitionReassignmentsAnswer{}
	losing, gaining := map[int32]bool{}, map[int32]bool{}
	for _, t := range c.GetTopics() {
		result := &clusterv1.AlterPartitionReassignmentsAnswer_Topic{Name: validUTF8(t.GetName())}
		for _, a := range t.GetPartitions() {
			r := &clusterv1.AlterPartitionReassignmentsAnswer_Partition{Index: a.GetIndex()}
			before := d.target(t.GetName(), a.GetIndex())
			if err := d.reassign(t.GetName(), a, c); err != nil {
				r.Code, r.Message = int32(err.Code), err.Message
			}
			after := d.target(t.GetName(), a.GetIndex())
			addMissing(gaining, after, before)
			if !a.GetCancel() {
				addMissing(losing, before, after)
			}
			result.Partitions = append(result.Partitions, r)
		}
		response.Topics = append(response.Topics, result)
	}
	if c.GetOrigin() == clusterv1.AlterPartitionReassignments_ORIGIN_OPERATOR {
		d.recordEmptied(losing, gaining)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_AlterPartitionReassignments{AlterPartitionReassignments: response}}, nil
}

// target returns the replicas that a partition has or is being reassigned to; nil if it does not exist.
func (d *decision) target(topic string, index int32) []int32 {
	if t := d.img.TopicByName(topic); t != nil && index >= 0 && int(index) < len(t.Partitions) {
		return t.Partitions[index].Target()
	}
	return nil
}

// addMissing adds a node to the set if it is in list but not in others.
func addMissing(set map[int32]bool, list, others []int32) {
	for _, id := range list {
		if !slices.Contains(others, id) {
			set[id] = true
		}
	}
}

// NoReassignments returns the error message for a reassignment below metadata.LevelReplication.
func NoReassignments() string {
	return fmt.Sprintf("partition reassignment requires %s=%d; upgrade all nodes, then run 'chronik-server cluster upgrade'",
		metadata.MetadataVersion, metadata.LevelReplication)
}

// reassign starts, changes or cancels the reassignment of one partition. It completes the reassignment
// immediately if the target replicas are ready.
func (d *decision) reassign(topic string, a *clusterv1.AlterPartitionReassignments_Partition, c *clusterv1.AlterPartitionReassignments) *metadata.Error {
	t := d.img.TopicByName(topic)
	if t == nil || a.GetIndex() < 0 || int(a.GetIndex()) >= len(t.Partitions) {
		return metadata.Errorf(metadata.CodeUnknownTopicOrPartition, "partition %d of topic %q does not exist", a.GetIndex(), topic)
	}
	p := t.Partitions[a.GetIndex()]
	if a.PartitionEpoch != nil && a.GetPartitionEpoch() != p.PartitionEpoch {
		return metadata.Errorf(metadata.CodeInvalidUpdateVersion, "%s-%d has changed since the reassignment was planned", t.Name, p.Index)
	}
	target := slices.Clone(a.GetReplicas())
	if a.GetCancel() {
		if !reassigning(p) {
			return metadata.Errorf(metadata.CodeNoReassignmentInProgress, "no reassignment of %s-%d is in progress", t.Name, p.Index)
		}
		target = replicasBefore(p)
	} else if err := d.checkAssignment(p.Index, target, p.Replicas); err != nil {
		return err
	} else if factor := len(p.Replicas) - len(p.Removing); c.GetKeepReplicationFactor() && len(target) != factor {
		return metadata.Errorf(metadata.CodeInvalidReplicationFactor,
			"the replication factor of %s-%d is %d, but %d replicas were requested, and the request does not allow changing the replication factor", t.Name, p.Index, factor, len(target))
	}
	n := withTarget(p, target)
	onlyEligible := len(n.ISR) == 0 && len(p.ELR) > 0 // only the members of the ELR have all records
	if isr := min(d.img.MinISR(t, n), len(p.ISR)); len(n.ISR) < isr || len(inOrder(n.Replicas, p.LastKnownELR)) < len(p.LastKnownELR) ||
		onlyEligible && len(inOrder(n.Replicas, p.ELR)) == 0 {
		return metadata.Errorf(metadata.CodeInvalidReplicaAssignment,
			"cannot remove the replicas that the current reassignment added to %s-%d, because too few others are in sync: the ISR is %v of replicas %v",
			t.Name, p.Index, p.ISR, p.Replicas)
	}
	if d.img.HasMembership() && !slices.Equal(target, p.Target()) {
		// An operator who changes the target replicas pins the partition, which excludes it from rebalancing.
		// Canceling a reassignment that the balancer started pins it too, because the balancer would otherwise
		// start the reassignment again.
		byOperator := c.GetOrigin() == clusterv1.AlterPartitionReassignments_ORIGIN_OPERATOR
		n.Pinned = p.Pinned || byOperator
		n.Balancing = c.GetOrigin() == clusterv1.AlterPartitionReassignments_ORIGIN_BALANCER && !a.GetCancel()
	}
	d.endReassignment(t, n)
	n = d.settled(t, p, n)
	if n.PartitionEpoch != p.PartitionEpoch {
		d.emitAndApply(d.changeRecord(t.ID, p, *n))
	}
	return nil
}

// reassigning reports whether a reassignment of p is in progress.
func reassigning(p *metadata.Partition) bool { return len(p.Adding)+len(p.Removing) > 0 }

// replicasBefore returns the replicas that p had before the reassignment in progress.
func replicasBefore(p *metadata.Partition) []int32 {
	return without(p.Replicas, func(b int32) bool { return slices.Contains(p.Adding, b) })
}

// withTarget returns the state of p at the start of a reassignment to target. Until the reassignment ends, the
// partition also keeps its original replicas. Replicas that an earlier reassignment was adding are dropped
// immediately, unless they are in target.
func withTarget(p *metadata.Partition, target []int32) *metadata.Partition {
	before := replicasBefore(p)
	n := *p
	n.Adding = without(target, func(b int32) bool { return slices.Contains(before, b) })
	n.Removing = without(before, func(b int32) bool { return slices.Contains(target, b) })
	n.Replicas = slices.Concat(target, n.Removing)
	n.Directories = directoriesOf(p, n.Replicas)
	n.ISR = inOrder(n.Replicas, p.ISR)
	return &n
}

// directoriesOf returns the data directory that p records for each broker in replicas. A broker that has no
// replica of p yet gets the zero id.
func directoriesOf(p *metadata.Partition, replicas []int32) []metadata.ID {
	dirs := make([]metadata.ID, len(replicas))
	for i, b := range replicas {
		dirs[i], _ = p.Directory(b)
	}
	return dirs
}

// endReassignment completes the reassignment of n in place, if the target replicas are ready: all added replicas
// are in sync, and the remaining ISR meets the min ISR. If the replication factor decreases, every target
// replica must be in sync, so that a complete copy is not dropped in favor of an incomplete one.
func (d *decision) endReassignment(t *metadata.Topic, n *metadata.Partition) {
	if !reassigning(n) {
		return
	}
	end := *n
	end.Replicas = without(n.Replicas, func(b int32) bool { return slices.Contains(n.Removing, b) })
	end.Directories = directoriesOf(n, end.Replicas)
	end.ISR = inOrder(end.Replicas, n.ISR)
	end.Adding, end.Removing = nil, nil
	switch {
	case len(inOrder(n.Adding, n.ISR)) < len(n.Adding):
	case len(end.ISR) < d.img.MinISR(t, &end):
	case len(n.Removing) > len(n.Adding) && len(end.ISR) < len(end.Replicas):
	default:
		*n = end
	}
}

// ended returns the state of p after completing its reassignment, or nil if it has none that is ready to
// complete.
func (d *decision) ended(t *metadata.Topic, p *metadata.Partition) *metadata.Partition {
	n := *p
	d.endReassignment(t, &n)
	if reassigning(&n) == reassigning(p) {
		return nil
	}
	return d.settled(t, p, &n)
}
