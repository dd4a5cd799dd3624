package cluster

import (
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Quorum recovery starts a new generation of the cluster (quorum_recovery.go). The abandoned disks may
// reappear, and according to their old configuration they can form a majority. Package rpc rejects calls from
// nodes of an earlier generation. Those nodes can still reach each other, so each of them also exits as soon as
// it meets a node of a later generation.

// generationOf returns the generation number for a quorum recovery on node at the wall-clock time millis. A
// later recovery gets a higher number, and the node id breaks ties. If two nodes were recovered separately, the
// node that was recovered first therefore exits when it meets the other.
func generationOf(millis int64, node int32) uint64 {
	return uint64(millis)<<20 | uint64(node)&(1<<20-1)
}

// checkGeneration stops this node if the sender of a Hello belongs to a later generation of the same cluster.
func (c *Cluster) checkGeneration(h *clusterv1.Hello) {
	id := c.identity()
	if id.ClusterID == "" || h.GetClusterId() != id.networkID || h.GetGeneration() <= id.Generation {
		return
	}
	c.fail(fatalf(ReasonUnwanted, "cluster %s was recovered without this node: node %d is at generation %d, but this data directory is at "+
		"the obsolete generation %d; move away the files of all the node's data directories, and start it with --replace-disk",
		id.ClusterID, h.GetNodeId(), h.GetGeneration(), id.Generation))
}
