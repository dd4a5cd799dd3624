package cluster

import (
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A cluster that was recovered without a majority of its voters is in a new generation (survivor.go). The disks that were given up may be found again,
// and by what these have, two of three nodes are a majority. Package rpc refuses the calls of nodes of an earlier generation. They may still reach each
// other, so each of them also ends as soon as it meets a node of a later one.

// generationOf is the generation that begins with the recovery of a node. No two recoveries have the same: if two nodes were recovered, the one that was first
// ends when it meets the other.
func generationOf(millis int64, node int32) uint64 {
	return uint64(millis)<<20 | uint64(node)&(1<<20-1)
}

// checkGeneration ends this node if the sender of a Hello belongs to a later generation of the same cluster.
func (c *Cluster) checkGeneration(h *clusterv1.Hello) {
	id := c.identity()
	if id.ClusterID == "" || h.GetClusterId() != id.networkID || h.GetGeneration() <= id.Generation {
		return
	}
	c.fail(fatalf(ReasonUnwanted, "cluster %s was recovered without this node: node %d is at generation %d, but this data directory is at "+
		"the obsolete generation %d; move it away and start the node with --replace-disk", id.ClusterID, h.GetNodeId(), h.GetGeneration(), id.Generation))
}
