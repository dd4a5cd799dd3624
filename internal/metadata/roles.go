package metadata

import (
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Roles are the roles of a node, from process.roles. Every node registers as a Broker, because all nodes have
// sessions and a copy of the metadata log.
type Roles clusterv1.Roles

// The roles of a node. Only Combined exists below level 1 of MembershipVersion.
const (
	Combined       = Roles(clusterv1.Roles_ROLES_UNSPECIFIED)
	BrokerOnly     = Roles(clusterv1.Roles_ROLES_BROKER)     // it never votes
	ControllerOnly = Roles(clusterv1.Roles_ROLES_CONTROLLER) // it has no listeners and no replicas
)

// String returns the value of process.roles.
func (r Roles) String() string {
	switch r {
	case BrokerOnly:
		return "broker"
	case ControllerOnly:
		return "controller"
	}
	return "broker,controller"
}

// ControllerOnly reports whether the node has no replicas and is hidden from clients.
func (b *Broker) ControllerOnly() bool { return b.Roles == ControllerOnly }

// DataBrokers returns the registered nodes that have the broker role, sorted by id. Do not modify the result.
func (i *Image) DataBrokers() []*Broker {
	if !slices.ContainsFunc(i.brokers, (*Broker).ControllerOnly) {
		return i.brokers
	}
	return slices.DeleteFunc(slices.Clone(i.brokers), (*Broker).ControllerOnly)
}
