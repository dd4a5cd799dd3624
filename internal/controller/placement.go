package controller

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// checkFactor rejects a replication factor above 1 while the cluster is below metadata.LevelReplication.
func (d *decision) checkFactor(factor int) *metadata.Error {
	if factor <= 1 || d.img.Replicates() {
		return nil
	}
	return metadata.Errorf(metadata.CodeInvalidReplicationFactor,
		"a replication factor of %d requires %s=%d; upgrade all nodes, then run 'chronik-server cluster upgrade'",
		factor, metadata.MetadataVersion, metadata.LevelReplication)
}

// newReplicas returns the replica list of each partition of a new topic. It uses the request's manual
// assignment if there is one, and otherwise calls d.place.
func (d *decision) newReplicas(t *clusterv1.CreateTopics_Topic) ([][]int32, *metadata.Error) {
	if len(t.GetAssignments()) > 0 {
		return d.assignedReplicas(t)
	}
	partitions, factor := t.GetNumPartitions(), t.GetReplicationFactor()
	if partitions == -1 {
		partitions = d.env.Partitions
	}
	if factor == -1 {
		factor = d.defaultFactor(t.GetInternal())
	}
	switch {
	case partitions < 1:
		return nil, metadata.Errorf(metadata.CodeInvalidPartitions, "the number of partitions must be at least 1, not %d; use -1 for the cluster default", partitions)
	case factor < 1:
		return nil, metadata.Errorf(metadata.CodeInvalidReplicationFactor, "the replication factor must be at least 1, not %d; "+
			"use -1 for the cluster default", factor)
	}
	if err := d.checkFactor(int(factor)); err != nil {
		return nil, err
	}
	return d.place(int(partitions), int(factor))
}

// defaultFactor returns the replication factor of a topic that specifies none. The configured default does not
// apply to internal topics.
func (d *decision) defaultFactor(internal bool) int32 {
	switch {
	case !d.img.Replicates():
		return 1
	case d.env.ReplicationFactor > 0 && !internal:
		return d.env.ReplicationFactor
	case internal:
		// Count only the nodes that accept replicas, so that a cordoned node cannot block the creation of an
		// internal topic. MoreReplicas adds the missing replicas later.
		up, down := d.nodes()
		return int32(min(standardFactor, max(1, len(up)+len(down))))
	}
	return int32(min(standardFactor, d.img.Nodes()))
}

// assignedReplicas returns the brokers that a request names for the partitions of a new topic.
func (d *decision) assignedReplicas(t *clusterv1.CreateTopics_Topic) ([][]int32, *metadata.Error) {
	if t.GetNumPartitions() != -1 || t.GetReplicationFactor() != -1 {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest,
			"the number of partitions and the replication factor must be -1 when replicas are assigned manually")
	}
	replicas := make([][]int32, len(t.GetAssignments()))
	for _, a := range t.GetAssignments() {
		n := a.GetPartition()
		if n < 0 || int(n) >= len(replicas) || replicas[n] != nil {
			return nil, metadata.Errorf(metadata.CodeInvalidReplicaAssignment,
				"the assignment must list each partition from 0 to %d exactly once; partition %d is out of range or repeated", len(replicas)-1, n)
		}
		if err := d.checkAssignment(n, a.GetBrokerIds(), nil); err != nil {
			return nil, err
		}
		replicas[n] = slices.Clone(a.GetBrokerIds())
	}
	return replicas, sameFactor(replicas, len(replicas[0]))
}

// sameFactor returns an error unless every partition has factor replicas.
func sameFactor(replicas [][]int32, factor int) *metadata.Error {
	for _, r := range replicas {
		if len(r) != factor {
			return metadata.Errorf(metadata.CodeInvalidReplicaAssignment,
				"a partition is assigned to %v, but other partitions of the topic have %d replicas; all partitions need the same number", r, factor)
		}
	}
	return nil
}

// checkAssignment validates the brokers assigned to one partition. current lists the brokers that already have
// a replica of the partition; they may keep it even if they accept no new replicas.
func (d *decision) checkAssignment(partition int32, brokers, current []int32) *metadata.Error {
	if len(brokers) == 0 {
		return metadata.Errorf(metadata.CodeInvalidReplicaAssignment, "partition %d is not assigned to any broker", partition)
	}
	for i, b := range brokers {
		if slices.Contains(brokers[:i], b) {
			return metadata.Errorf(metadata.CodeInvalidReplicaAssignment, "partition %d is assigned to broker %d twice", partition, b)
		}
		if d.img.Broker(b) == nil {
			return metadata.Errorf(metadata.CodeInvalidReplicaAssignment, "partition %d is assigned to broker %d, which is not registered", partition, b)
		}
		if err := d.checkAccepting(partition, b); err != nil && !slices.Contains(current, b) {
			return err
		}
	}
	return d.checkFactor(len(brokers))
}

// newPartition returns the initial state of a partition of t. The partition has no records yet, so all replicas
// on active brokers are in sync and fully flushed, and the first of them is the leader. If the ISR is smaller
// than the min ISR, nothing can be committed, so the other replicas form the ELR.
func (d *decision) newPartition(t *metadata.Topic, index int32, replicas []int32) (*metadata.Partition, *metadata.Error) {
	p := &metadata.Partition{Index: index, Replicas: replicas, Directories: make([]metadata.ID, len(replicas)), Durable: len(replicas) > 1 && d.img.Replicates()}
	for _, id := range replicas {
		if b := d.img.Broker(id); b != nil && b.Active() {
			p.ISR = append(p.ISR, id)
		}
	}
	if len(p.ISR) == 0 {
		return nil, metadata.Errorf(metadata.CodeInvalidReplicaAssignment,
			"partition %d is assigned to %v, but all of these brokers are fenced or shutting down", index, replicas)
	}
	p.Leader = p.ISR[0]
	if d.img.Replicates() && len(p.ISR) < d.img.MinISR(t, p) {
		p.ELR = without(replicas, func(b int32) bool { return slices.Contains(p.ISR, b) })
	}
	return p, nil
}

// createPartitions adds partitions to topics. A topic gets either all requested partitions or none.
func (d *decision) createPartitions(c *clusterv1.CreatePartitions) (*clusterv1.Answer, *metadata.Error) {
	names := map[string]int{}
	total := 0
	for _, t := range c.GetTopics() {
		names[t.GetName()]++
		total++
		if topic := d.img.TopicByName(t.GetName()); topic != nil {
			total += max(0, int(t.GetCount())-len(topic.Partitions)-1)
		}
	}
	if total > d.env.Limits.Partitions {
		return nil, tooManyPartitions(total, d.env.Limits.Partitions)
	}
	response := &clusterv1.CreatePartitionsAnswer{}
	for _, t := range c.GetTopics() {
		var err *metadata.Error
		switch topic, times := d.img.TopicByName(t.GetName()), names[t.GetName()]; {
		case times < 0:
			continue
		case times > 1:
			names[t.GetName()] = -1
			err = metadata.Errorf(metadata.CodeInvalidRequest, "duplicate topic in the request")
		case topic != nil && topic.ReadOnly():
			err = metadata.Errorf(metadata.CodePolicyViolation, "topic %q is mirrored; add the partitions at its source", topic.Name)
		default:
			err = d.addPartitions(t, c.GetValidateOnly())
		}
		result := &clusterv1.CreatePartitionsAnswer_Topic{Name: validUTF8(t.GetName())}
		if err != nil {
			result.Code, result.Message = int32(err.Code), err.Message
		}
		response.Topics = append(response.Topics, result)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_CreatePartitions{CreatePartitions: response}}, nil
}

func (d *decision) addPartitions(t *clusterv1.CreatePartitions_Topic, validateOnly bool) *metadata.Error {
	topic := d.img.TopicByName(t.GetName())
	if topic == nil {
		return metadata.Errorf(metadata.CodeUnknownTopicOrPartition, "topic %q does not exist", t.GetName())
	}
	// Backups omit a topic while it is being restored, so they would lack the records of the new partitions.
	if topic.Restore.Active() {
		return metadata.Errorf(metadata.CodePolicyViolation, "topic %q is being restored; add partitions when that has finished", t.GetName())
	}
	have := len(topic.Partitions)
	added := int(t.GetCount()) - have
	if added <= 0 {
		return metadata.Errorf(metadata.CodeInvalidPartitions,
			"topic %q already has %d partitions, and %d were requested; the partition count can only be increased", t.GetName(), have, t.GetCount())
	}
	replicas, err := d.addedReplicas(t, topic, added)
	if err != nil {
		return err
	}
	var recs []*metadatav1.Record
	for i, brokers := range replicas {
		p, err := d.newPartition(topic, int32(have+i), brokers)
		if err != nil {
			return err
		}
		p.Pinned = len(t.GetAssignments()) > 0 && d.img.HasMembership()
		recs = append(recs, metadata.PartitionRecord(topic.ID, p))
	}
	if err := d.countMutations(added); err != nil {
		return err
	}
	if !validateOnly {
		d.emit(recs...)
	}
	return nil
}

// addedReplicas returns the replica lists of the partitions that are added to a topic. Each gets the
// replication factor of partition 0, not counting replicas that a reassignment is removing from that partition.
func (d *decision) addedReplicas(t *clusterv1.CreatePartitions_Topic, topic *metadata.Topic, added int) ([][]int32, *metadata.Error) {
	have, first := len(topic.Partitions), topic.Partitions[0]
	factor := len(first.Replicas) - len(first.Removing)
	assigned := t.GetAssignments()
	if len(assigned) == 0 {
		return d.place(added, factor)
	}
	if len(assigned) != added {
		return nil, metadata.Errorf(metadata.CodeInvalidReplicaAssignment,
			"the request adds %d partitions but assigns replicas for %d", added, len(assigned))
	}
	replicas := make([][]int32, added)
	for i, a := range assigned {
		if err := d.checkAssignment(int32(have+i), a.GetBrokerIds(), nil); err != nil {
			return nil, err
		}
		replicas[i] = slices.Clone(a.GetBrokerIds())
	}
	return replicas, sameFactor(replicas, factor)
}
