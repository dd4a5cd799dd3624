package node

import (
	"context"
	"time"
)

// quorumPatience is how long a starting node lacks a Raft leader before it reports that. Elections take far less.
const quorumPatience = 10 * time.Second

// watchQuorum calls Env.NoQuorum if the node is without a Raft leader for quorumPatience. It returns when ctx ends.
func (n *Node) watchQuorum(ctx context.Context) {
	if n.env.NoQuorum == nil {
		return
	}
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for lastLeader := time.Now(); time.Since(lastLeader) < quorumPatience; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if n.clusterCheck("raft-leader").Run(ctx) == nil {
			lastLeader = time.Now()
		}
	}
	n.env.NoQuorum()
}
