package cluster

import (
	"fmt"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// compareAuthorizer warns if another node has different authorizer settings. An older release reports no
// authorizer.
func (c *Cluster) compareAuthorizer(h *clusterv1.Hello) {
	if h.GetAuthorizer() != c.opts.Authorizer {
		c.warnings.Warn(c.log, fmt.Sprint("rights of ", h.GetNodeId()), "authorization settings differ between nodes, so permissions depend on the broker", "node", c.opts.NodeID, "peer", h.GetNodeId(),
			"advice", "give all nodes the same authorizer.class.name, super.users and allow.everyone.if.no.acl.found")
	}
}
