package controller

import (
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// standardFactor is the default replication factor, if the cluster has at least that many nodes.
const standardFactor = 3

// MoreReplicas returns reassignments that add replicas to the partitions of a topic that have fewer than
// wantedFactor, or nil if there are none to start. It keeps at most maxConcurrent of the topic's partitions in
// reassignment, not counting those that are leaderless or are adding a replica on a node that is down.
func MoreReplicas(img *metadata.Image, topic string, maxConcurrent int) *clusterv1.AlterPartitionReassignments {
	t := img.TopicByName(topic)
	if t == nil || !img.Replicates() {
		return nil
	}
	active := func(b int32) bool {
		broker := img.Broker(b)
		return broker != nil && broker.Active()
	}
	var short []*metadata.Partition
	for _, p := range t.Partitions {
		switch {
		case p.Leader == metadata.NoLeader:
		case !reassigning(p):
			if wantedFactor(img, p) > len(p.Replicas) {
				short = append(short, p)
			}
		case !slices.ContainsFunc(p.Adding, func(b int32) bool { return !active(b) }):
			maxConcurrent--
		}
	}
	short = short[:max(0, min(maxConcurrent, len(short)))]
	if len(short) == 0 {
		return nil
	}
	plan := planFor(img)
	of := &clusterv1.AlterPartitionReassignments_Topic{Name: topic}
	for _, p := range short {
		of.Partitions = append(of.Partitions, &clusterv1.AlterPartitionReassignments_Partition{
			Index: p.Index, Replicas: plan.Change(topic, p.Replicas, p.ISR, wantedFactor(img, p)), PartitionEpoch: &p.PartitionEpoch,
		})
	}
	return &clusterv1.AlterPartitionReassignments{
		Topics: []*clusterv1.AlterPartitionReassignments_Topic{of}, Origin: clusterv1.AlterPartitionReassignments_ORIGIN_PLACEMENT,
	}
}

// wantedFactor returns how many replicas p can have now, at most the greater of standardFactor and its current
// replica count. Only an active node gets a new replica. A replica on an initial voter that has not registered
// is not counted, because a reassignment can name only registered brokers. A replica on a draining node is not
// counted either, because otherwise no node might be left to take it over.
func wantedFactor(img *metadata.Image, p *metadata.Partition) int {
	n := 0
	for _, b := range img.Brokers() {
		if b.Active() && img.AcceptsReplicas(b) || slices.Contains(p.Replicas, b.ID) && !img.NodeState(b.ID).Drains() {
			n++
		}
	}
	return min(n, max(standardFactor, len(p.Replicas)))
}

// planFor returns a FactorPlan whose totals include all partitions of img. The plan adds no replica on a node
// that is fenced, is shutting down or does not accept replicas.
func planFor(img *metadata.Image) *FactorPlan {
	var nodes []Node
	for _, b := range img.Brokers() {
		nodes = append(nodes, Node{ID: b.ID, Rack: b.Rack, Down: !b.Active(), Closed: !b.Active() || !img.AcceptsReplicas(b)})
	}
	plan := NewFactorPlan(nodes)
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			plan.Count(t.Name, p.Replicas)
		}
	}
	return plan
}
