package cluster

import (
	"fmt"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// compareAuthorizer logs a warning if the sender of h has different authorizer settings than this node. A
// release that does not report its settings is treated as having no authorizer.
func (c *Cluster) compareAuthorizer(h *clusterv1.Hello) {
	if h.GetAuthorizer() != c.opts.Authorizer {
		c.warnings.Warn(c.log, fmt.Sprint("rights of ", h.GetNodeId()), "authorization settings differ between nodes, so permissions depend on the broker", "node", c.opts.NodeID, "peer", h.GetNodeId(),
			"advice", "give all nodes the same authorizer.class.name, super.users and allow.everyone.if.no.acl.found")
	}
}
