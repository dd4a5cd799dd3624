package metadata

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// NodeState is what operators have decided about a node. It does not depend on whether the node is running.
type NodeState clusterv1.AdminState

// The states of a node. clusterv1.AdminState describes them.
const (
	NodeActive          = NodeState(clusterv1.AdminState_ADMIN_STATE_ACTIVE)
	NodeEmptied         = NodeState(clusterv1.AdminState_ADMIN_STATE_EMPTIED)
	NodeCordoned        = NodeState(clusterv1.AdminState_ADMIN_STATE_CORDONED)
	NodeDraining        = NodeState(clusterv1.AdminState_ADMIN_STATE_DRAINING)
	NodeDecommissioning = NodeState(clusterv1.AdminState_ADMIN_STATE_DECOMMISSIONING)
	NodeRemoved         = NodeState(clusterv1.AdminState_ADMIN_STATE_REMOVED)
)

func (s NodeState) String() string {
	return strings.ToLower(strings.TrimPrefix(clusterv1.AdminState(s).String(), "ADMIN_STATE_"))
}

// Drains reports whether replicas move away from a node in this state.
func (s NodeState) Drains() bool { return s == NodeDraining || s == NodeDecommissioning }

// AcceptsReplicas reports whether a node in this state may get new replicas.
func (s NodeState) AcceptsReplicas() bool { return s == NodeActive || s == NodeEmptied }

// CordonedLogDirs is Kafka's broker property for cordoning (KIP-1066). Any value but an empty one cordons a node
// with one directory. A node with several compares the paths itself, and reports the result.
const CordonedLogDirs = "cordoned.log.dirs"

// DrainedLogDirs is the broker property that lists the directories from which a node moves its replicas away.
const DrainedLogDirs = "drained.log.dirs"

// NodeState returns the state of a node id, which is NodeActive for an unknown one.
func (i *Image) NodeState(id int32) NodeState {
	state := i.nodeStates[id]
	if state.AcceptsReplicas() && i.CordonedByConfig(id) {
		return NodeCordoned
	}
	return state
}

// CordonedByConfig reports whether CordonedLogDirs cordons a registered node. A dynamic value overrides the value
// that the node was started with.
func (i *Image) CordonedByConfig(id int32) bool {
	b := i.Broker(id)
	if b == nil || !i.HasMembership() {
		return false
	}
	if dirs, set := i.Config(ResourceBroker, strconv.Itoa(int(id)))[CordonedLogDirs]; set && !b.HasSeveralDirectories() {
		return strings.TrimSpace(dirs) != ""
	}
	return b.Cordoned
}

// AcceptsReplicas reports whether a broker may get new replicas, now or when it is running again.
func (i *Image) AcceptsReplicas(b *Broker) bool {
	return !b.ControllerOnly() && i.NodeState(b.ID).AcceptsReplicas()
}

// ClosedNodes returns the sorted ids of the registered brokers that are cordoned or draining.
func (i *Image) ClosedNodes() (ids []int32) {
	for _, b := range i.DataBrokers() {
		if !i.NodeState(b.ID).AcceptsReplicas() {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// Drains reports whether any of the nodes is draining or being decommissioned.
func (i *Image) Drains(nodes []int32) bool {
	return slices.ContainsFunc(nodes, func(id int32) bool { return i.nodeStates[id].Drains() })
}

// Departing reports whether a node is being decommissioned and has no replicas left. It is removed as soon as it is
// no voter.
func (i *Image) Departing(id int32) bool {
	return i.nodeStates[id] == NodeDecommissioning && i.BrokerPartitionCount(id, RoleReplica) == 0
}

// RemovedNodes returns the sorted ids of the nodes that were removed and have not joined again.
func (i *Image) RemovedNodes() []int32 {
	return slices.DeleteFunc(sortedKeys(i.nodeStates), func(id int32) bool { return i.nodeStates[id] != NodeRemoved })
}

// NodeStateRecord returns the record that sets the state of a node.
func NodeStateRecord(id int32, state NodeState) *Record {
	return &Record{Kind: &metadatav1.Record_NodeState{NodeState: &metadatav1.NodeStateChange{Id: id, State: clusterv1.AdminState(state)}}}
}

func (d *Draft) setNodeState(r *metadatav1.NodeStateChange) {
	states := make(map[int32]NodeState, len(d.img.nodeStates)+1)
	maps.Copy(states, d.img.nodeStates)
	states[r.GetId()] = NodeState(r.GetState())
	if states[r.GetId()] == NodeActive {
		delete(states, r.GetId())
	}
	d.img.nodeStates, d.delta.Cluster = states, true
}

// Balancer is the part of the balancer's state that outlasts a controller.
type Balancer struct {
	// AutoByDefault is the default of cluster.balance.auto: true for a cluster that was bootstrapped with the balancer.
	AutoByDefault bool
	// Rebalancing: a rebalance has been requested and has not finished.
	Rebalancing bool
}

// Balancer returns the state of the balancer.
func (i *Image) Balancer() Balancer { return i.balancer }

// Record returns the record that sets this state.
func (b Balancer) Record() *Record {
	return &Record{Kind: &metadatav1.Record_Balancer{Balancer: &metadatav1.Balancer{AutoByDefault: b.AutoByDefault, Rebalancing: b.Rebalancing}}}
}

func (d *Draft) setBalancer(r *metadatav1.Balancer) {
	d.img.balancer, d.delta.Cluster = Balancer{AutoByDefault: r.GetAutoByDefault(), Rebalancing: r.GetRebalancing()}, true
}

func (i *Image) nodeStateRecords(yield func(*Record) bool) bool {
	for _, id := range sortedKeys(i.nodeStates) {
		if !yield(NodeStateRecord(id, i.nodeStates[id])) {
			return false
		}
	}
	return i.balancer == Balancer{} || yield(i.balancer.Record())
}

// BalanceCommand returns the controller command that applies an operator's change.
func BalanceCommand(change *clusterv1.BalanceChange) *clusterv1.Command {
	if nodes := change.GetNodes(); nodes != nil {
		return &clusterv1.Command{Kind: &clusterv1.Command_SetNodeStates{SetNodeStates: nodes}}
	}
	return &clusterv1.Command{Kind: &clusterv1.Command_SetRebalancing{SetRebalancing: change.GetRebalancing()}}
}
