package controller

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// checkRoles returns an error if a node cannot join or register with these roles.
func (d *decision) checkRoles(id int32, roles metadata.Roles) *metadata.Error {
	if roles == metadata.Combined {
		return nil
	}
	if err := d.img.RequireMembership("nodes with process.roles=" + roles.String()); err != nil {
		return err
	}
	if n := d.img.BrokerPartitionCount(id, metadata.RoleReplica); n > 0 && roles == metadata.ControllerOnly && d.img.Broker(id) != nil {
		return metadata.Errorf(metadata.CodeInvalidRegistration, "node %d cannot have process.roles=controller while it has replicas of %d "+
			"partitions; start it with its previous roles, and run 'chronik-server node drain %d' first", id, n, id)
	}
	return nil
}

// withdrawReplicas removes the replicas that were placed on an initial voter before it registered as a dedicated
// controller. The node has never had their records. The result is false if the entry is full.
func (d *decision) withdrawReplicas(id int32) (done bool) {
	gone := func(b int32) bool { return b == id }
	for t, p := range d.img.BrokerPartitions(id, metadata.RoleReplica) {
		n, at := *p, slices.Index(p.Replicas, id)
		n.Replicas, n.Directories = without(p.Replicas, gone), slices.Delete(slices.Clone(p.Directories), at, at+1)
		n.ELR, n.LastKnownELR, n.Removing = without(p.ELR, gone), without(p.LastKnownELR, gone), without(p.Removing, gone)
		n.Balancing = p.Balancing && reassigning(&n)
		n.LeaderEpoch++
		n.PartitionEpoch++
		if !d.change(t, p, &n) {
			return false
		}
	}
	return true
}
