package cluster

import (
	"context"
	"slices"
	"strings"
	"sync"
)

// foreignPeers remembers which peers belong to a different cluster. A node has such peers if its data directory
// was moved between clusters, or if --peers is wrong. Unless the node detects them, it waits forever for a
// majority that rejects it.
type foreignPeers struct {
	mu       sync.Mutex
	clusters map[int32]string // cluster id by node id, for foreign peers only
}

// record stores the cluster id of a peer ("" if it has none yet), and reports whether the peer is foreign.
func (s *foreignPeers) record(peer int32, clusterID, own string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if clusterID == "" || own == "" || clusterID == own {
		delete(s.clusters, peer)
		return false
	}
	if s.clusters == nil {
		s.clusters = make(map[int32]string)
	}
	s.clusters[peer] = clusterID
	return true
}

// checkForeignPeers returns a fatal error if no node in --peers is a member of this node's cluster, and too
// many of them belong to another cluster (checkMajority). This node may have a quorum without them, and would
// then serve the wrong cluster's data.
func (c *Cluster) checkForeignPeers(ctx context.Context) error {
	conf := c.configuration()
	if slices.ContainsFunc(c.opts.Peers, func(p Peer) bool { return serverOf(conf, p.ID) != nil }) {
		return nil
	}
	for _, p := range c.opts.Peers {
		if h, err := c.handshake(ctx, p.ID); err == nil {
			c.foreign.record(p.ID, h.GetClusterId(), c.networkID())
		}
	}
	return c.foreign.checkMajority(c.networkID(), c.opts.Peers)
}

// checkMajority returns a fatal error if so many peers belong to another cluster that this node and the
// remaining peers are not a majority.
func (s *foreignPeers) checkMajority(own string, peers []Peer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var foreign []int32
	for _, p := range peers {
		if s.clusters[p.ID] != "" {
			foreign = append(foreign, p.ID)
		}
	}
	if all := len(peers) + 1; len(foreign) == 0 || all-len(foreign) > all/2 {
		return nil
	}
	slices.Sort(foreign)
	other, remedy := s.clusters[foreign[0]], "use this node's --data-dir for that cluster, or correct --peers"
	if preset, _, found := strings.Cut(own, "#"); found && strings.HasPrefix(other, preset+"#") {
		remedy += "; if the voters have imported Kafka's files again after an undo, " + undoAdvice
	}
	return fatalf(ReasonNotMember, "this data directory belongs to cluster %s, but node %s in --peers belongs to cluster %s; %s",
		own, idList(foreign), other, remedy)
}
