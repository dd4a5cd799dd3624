package testcluster

import (
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/raftstore"
)

// DataDir is the data directory on each node's disk.
const DataDir = dataDir

// Files returns the node's disk, which is valid until its next kill or power loss. raft.db is not on it.
func (n *Node) Files() vfs.FS { return n.disk }

// CorruptRaftEntry flips a bit of an entry in the raft.db of a stopped node.
func (n *Node) CorruptRaftEntry(index uint64) { n.raft.Damage(index) }

// LoseRaftStore deletes the raft.db of a stopped node.
func (n *Node) LoseRaftStore() {
	n.raft = raftstore.NewMemory()
	n.HealRaft()
}
