package testcluster

import "testing/synctest"

// Clone returns a node on another host with a snapshot of n's disks, as a cloned VM has them. It has n's node id and
// peers, and does not run yet. It is not one of the cluster's Nodes, but Close ends it.
func (n *Node) Clone(host string) *Node {
	synctest.Wait() // so that both disks are copied in the same moment
	clone := &Node{ID: n.ID, Name: host, first: host, c: n.c, disk: n.Snapshot(), raft: n.raft.Clone(), lost: n.lost}
	clone.HealRaft()
	n.c.Net.Host(host).Down()
	n.c.clones = append(n.c.clones, clone)
	return clone
}

// Clone returns a clone of every node, on hosts whose names begin with prefix. Their peers are only each other.
func (c *Cluster) Clone(prefix string) (clones []*Node) {
	for _, n := range c.Nodes {
		clones = append(clones, n.Clone(prefix+n.Name))
	}
	for _, clone := range clones {
		clone.peers = clones
	}
	return clones
}
