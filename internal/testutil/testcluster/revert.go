package testcluster

import (
	"github.com/chronik-stream/chronik/internal/cluster"
)

// Backup copies the disks of a stopped node. revert puts the copy back, once, while the node is stopped.
func (n *Node) Backup() (revert func()) {
	disk, raft := n.Snapshot(), n.raft.Clone()
	return func() {
		n.disk, n.raft = disk, raft
		n.HealRaft()
	}
}

// Fork does to a stopped node what 'chronik-server fork-cluster' does.
func (n *Node) Fork(clusterID string) {
	if err := cluster.Fork(n.disk, dataDir, metadataLog, clusterID); err != nil {
		n.c.t.Fatal(err)
	}
}
