package controller

import (
	"fmt"
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// alterPartitionReassignments begins, changes and cancels reassignments: moves of partitions to other replicas (KIP-455, KIP-860). Each partition
// has its own result.
func (d *decision) alterPartitionReassignments(c *clusterv1.AlterPartitionReassignments) (*clusterv1.Answer, *metadata.Error) {
	if !d.img.Replicates() {
		return nil, &metadata.Error{Code: metadata.CodeUnsupportedVersion, Message: NoReassignments()}
	}
	answer := &clusterv1.AlterPartitionReassignmentsAnswer{}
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
		answer.Topics = append(answer.Topics, result)
	}
	if c.GetOrigin() == clusterv1.AlterPartitionReassignments_ORIGIN_OPERATOR {
		d.noteEmptied(losing, gaining)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_AlterPartitionReassignments{AlterPartitionReassignments: answer}}, nil
}

// target returns the replicas that a partition has or is being reassigned to; nil if it does not exist.
func (d *decision) target(topic string, index int32) []int32 {
	if t := d.img.TopicByName(topic); t != nil && index >= 0 && int(index) < len(t.Partitions) {
		return t.Partitions[index].Target()
	}
	return nil
}

// addMissing adds to a set the nodes of list that others lacks.
func addMissing(set map[int32]bool, list, others []int32) {
	for _, id := range list {
		if !slices.Contains(others, id) {
			set[id] = true
		}
	}
}

// NoReassignments says why a cluster below metadata.LevelReplication cannot change replicas, and what to do.
func NoReassignments() string {
	return fmt.Sprintf("partition reassignment requires %s=%d; upgrade all nodes, then run 'chronik-server cluster upgrade'",
		metadata.MetadataVersion, metadata.LevelReplication)
}

// reassign changes the replicas of one partition, as far as that is possible at once.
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
		if !reassigned(p) {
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
	onlyEligible := len(n.ISR) == 0 && len(p.ELR) > 0 // nobody else has all records
	if isr := min(d.img.MinISR(t, n), len(p.ISR)); len(n.ISR) < isr || len(inOrder(n.Replicas, p.LastKnownELR)) < len(p.LastKnownELR) ||
		onlyEligible && len(inOrder(n.Replicas, p.ELR)) == 0 {
		return metadata.Errorf(metadata.CodeInvalidReplicaAssignment,
			"cannot remove the replicas that the current reassignment added to %s-%d, because too few others are in sync: the ISR is %v of replicas %v",
			t.Name, p.Index, p.ISR, p.Replicas)
	}
	if d.img.HasMembership() && !slices.Equal(target, p.Target()) {
		// An operator who cancels a move of the balancer pins the partition too, or the move would start again.
		byOperator := c.GetOrigin() == clusterv1.AlterPartitionReassignments_ORIGIN_OPERATOR
		n.Pinned = p.Pinned || byOperator
		n.Balancing = c.GetOrigin() == clusterv1.AlterPartitionReassignments_ORIGIN_BALANCER && !a.GetCancel()
	}
	d.endReassignment(t, n)
	if n = d.settled(t, p, n); n.PartitionEpoch != p.PartitionEpoch {
		d.emitAndApply(d.changeRecord(t.ID, p, *n))
	}
	return nil
}

// reassigned reports whether a reassignment of p is in progress.
func reassigned(p *metadata.Partition) bool { return len(p.Adding)+len(p.Removing) > 0 }

// replicasBefore returns the replicas that p had before the reassignment in progress.
func replicasBefore(p *metadata.Partition) []int32 {
	return without(p.Replicas, func(b int32) bool { return slices.Contains(p.Adding, b) })
}

// withTarget returns p on its way to the replicas in target. Until they are in sync, it also has the replicas from before its first reassignment.
// Replicas that an earlier reassignment was adding and that are not in target are given up at once.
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

// directoriesOf returns the data directories that p has for replicas; a new replica has none yet.
func directoriesOf(p *metadata.Partition, replicas []int32) []metadata.ID {
	dirs := make([]metadata.ID, len(replicas))
	for i, b := range replicas {
		dirs[i], _ = p.Directory(b)
	}
	return dirs
}

// endReassignment leaves n only the replicas of its reassignment's target, if these are ready to go on alone: those that were added are in sync, and
// enough of all to commit records. A partition that is to have fewer replicas than before waits for each of them, so that it does not lose a
// complete copy for one that is not.
func (d *decision) endReassignment(t *metadata.Topic, n *metadata.Partition) {
	if !reassigned(n) {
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

// ended returns the state of p after the end of its reassignment, nil if that is not due.
func (d *decision) ended(t *metadata.Topic, p *metadata.Partition) *metadata.Partition {
	n := *p
	if d.endReassignment(t, &n); reassigned(&n) == reassigned(p) {
		return nil
	}
	return d.settled(t, p, &n)
}
