package controller

import (
	"fmt"
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// setNodeStates cordons, uncordons, drains or decommissions the listed nodes. If one change is invalid, no node
// changes. It does not check whether the other nodes have room for the replicas: that depends on partition
// sizes, so package balancer checks it.
func (d *decision) setNodeStates(c *clusterv1.SetNodeStates) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireMembership("node states"); err != nil {
		return nil, err
	}
	state, ids := metadata.NodeState(c.GetState()), slices.Compact(slices.Sorted(slices.Values(c.GetNodeIds())))
	if len(ids) == 0 || state != metadata.NodeActive && state != metadata.NodeCordoned && !state.Drains() {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "cannot set the state of %d nodes to %s", len(ids), state)
	}
	for _, id := range ids {
		if err := d.checkTransition(id, state); err != nil {
			return nil, err
		}
		d.setNodeState(id, state)
	}
	if state != metadata.NodeActive && !slices.ContainsFunc(d.img.Brokers(), d.img.AcceptsReplicas) {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest,
			"no node would be left to accept replicas; add a node or uncordon one first")
	}
	if state == metadata.NodeDecommissioning && !slices.ContainsFunc(d.img.Brokers(), d.mayKeepVote) {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest,
			"no node with the controller role would be left for the metadata quorum; add one first")
	}
	if last := d.strandedPartitions(ids); len(last) > 0 {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest,
			"the last complete copy of %s is on a node that is down; start the node, delete the topics, or run "+
				"'chronik-server cluster status' to see how to accept the data loss", someOf(last))
	}
	named := func(id int32) bool { return slices.Contains(ids, id) }
	d.cancelBalancing(func(p *metadata.Partition) bool {
		if state == metadata.NodeActive {
			return slices.ContainsFunc(p.Removing, named) && !d.img.Drains(p.Removing)
		}
		return slices.ContainsFunc(p.Adding, named)
	})
	return d.ok(), nil
}

func (d *decision) mayKeepVote(b *metadata.Broker) bool {
	return b.Roles != metadata.BrokerOnly && d.img.NodeState(b.ID) != metadata.NodeDecommissioning
}

func (d *decision) checkTransition(id int32, to metadata.NodeState) *metadata.Error {
	invalid := func(format string) *metadata.Error { return metadata.Errorf(metadata.CodeInvalidRequest, format, id) }
	switch from := d.img.NodeState(id); {
	case from == metadata.NodeRemoved:
		return metadata.Errorf(metadata.CodeBrokerIDNotRegistered, "node %d has already been removed", id)
	case d.img.Broker(id) == nil:
		return metadata.Errorf(metadata.CodeBrokerIDNotRegistered, "node %d does not exist; 'chronik-server node list' lists the nodes", id)
	case from == metadata.NodeCordoned && to == metadata.NodeActive && d.img.CordonedByConfig(id):
		if d.img.Broker(id).HasSeveralDirectories() {
			return invalid("node %d is cordoned, because " + metadata.CordonedLogDirs + " and drained.log.dirs cover all its online " +
				"directories; run 'chronik-server node uncordon %[1]d --dir PATH' instead")
		}
		return invalid("node %d is cordoned by its " + metadata.CordonedLogDirs + "; unset that property instead")
	case to == metadata.NodeActive:
	case from == metadata.NodeDecommissioning:
		return invalid("node %d is already being removed; 'chronik-server node list' shows the progress, and 'node uncordon' cancels it")
	case from == metadata.NodeDraining && to != metadata.NodeDecommissioning:
		return invalid("node %d is already draining or drained; 'chronik-server node list' shows the progress, and 'node uncordon' cancels it")
	}
	return nil
}

func (d *decision) setNodeState(id int32, state metadata.NodeState) {
	if d.img.HasMembership() && (d.img.NodeState(id) != state || d.img.CordonedByConfig(id)) {
		d.emitAndApply(metadata.NodeStateRecord(id, state))
	}
}

// strandedPartitions lists the leaderless partitions that a drain of nodes could never move: every member of
// the ISR, ELR and last known ELR is on a node that is unregistered, or both draining and fenced.
func (d *decision) strandedPartitions(nodes []int32) (names []string) {
	mayReturn := func(id int32) bool {
		b := d.img.Broker(id)
		return b != nil && (!b.Fenced || !d.img.NodeState(id).Drains())
	}
	for _, id := range slices.DeleteFunc(slices.Clone(nodes), mayReturn) {
		for t, p := range d.img.BrokerPartitions(id, metadata.RoleReplica) {
			if p.Leader == metadata.NoLeader && !slices.ContainsFunc(slices.Concat(p.ISR, p.ELR, p.LastKnownELR), mayReturn) {
				names = append(names, fmt.Sprintf("%s:%d", t.Name, p.Index))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// recordEmptied updates node states after an operator's reassignments, which remove replicas from the nodes in
// losing and add replicas to those in gaining. An active node that will have no replicas left becomes
// NodeEmptied, so that the balancer does not refill it. An emptied node that gains a replica becomes active
// again.
func (d *decision) recordEmptied(losing, gaining map[int32]bool) {
	for _, b := range d.img.Brokers() {
		switch state := d.img.NodeState(b.ID); {
		case state == metadata.NodeEmptied && gaining[b.ID]:
			d.setNodeState(b.ID, metadata.NodeActive)
		case state == metadata.NodeActive && losing[b.ID] && !d.keepsReplicas(b.ID):
			d.setNodeState(b.ID, metadata.NodeEmptied)
		}
	}
}

// keepsReplicas reports whether a node has any replica once the reassignments in progress have finished.
func (d *decision) keepsReplicas(node int32) bool {
	for _, p := range d.img.BrokerPartitions(node, metadata.RoleReplica) {
		if !slices.Contains(p.Removing, node) {
			return true
		}
	}
	return false
}

// checkAccepting returns an error if node does not accept new replicas, for example because it is cordoned or
// is a dedicated controller.
func (d *decision) checkAccepting(partition, node int32) *metadata.Error {
	switch state := d.img.NodeState(node); {
	case d.img.AcceptsReplicas(d.img.Broker(node)):
		return nil
	case state.AcceptsReplicas():
		return metadata.Errorf(metadata.CodeInvalidReplicaAssignment, "partition %d is assigned to node %d, which is not a broker", partition, node)
	default:
		return metadata.Errorf(metadata.CodeInvalidReplicaAssignment,
			"partition %d is assigned to broker %d, which is %s; choose another broker, or run 'chronik-server node uncordon %[2]d'", partition, node, state)
	}
}
