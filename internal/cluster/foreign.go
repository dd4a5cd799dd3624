package cluster

import (
	"context"
	"slices"
	"sync"
)

// foreignPeers remembers which peers belong to another cluster than this node. A data
// directory that was moved between two clusters, or a wrong --peers, gives a node such
// peers: without this check it would wait for ever for a majority that refuses it.
type foreignPeers struct {
	mu       sync.Mutex
	clusters map[int32]string // the cluster of a peer, for those of another one
}

// record notes the cluster that a peer belongs to, "" if it has none yet, and reports
// whether it is another one than this node's.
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

// checkStrangers returns an error that ends the process if none of --peers is a member of this node's cluster, and they are the majority of another one. Without
// them this node may have a majority, and would serve what its directory holds in the place of what it was meant to.
func (c *Cluster) checkStrangers(ctx context.Context) error {
	conf := c.configuration()
	if slices.ContainsFunc(c.o.Peers, func(p Peer) bool { return serverOf(conf, p.ID) != nil }) {
		return nil
	}
	for _, p := range c.o.Peers {
		if h, err := c.handshake(ctx, p.ID); err == nil {
			c.foreign.record(p.ID, h.GetClusterId(), c.networkID())
		}
	}
	return c.foreign.checkMajority(c.networkID(), c.o.Peers)
}

// checkMajority returns an error that ends the process if so many peers belong to another
// cluster that this node and the remaining ones are no majority.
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
	return fatalf(ReasonNotMember, "this data directory belongs to cluster %s, but node %s in --peers belongs to cluster %s; "+
		"use this node's --data-dir for that cluster, or correct --peers", own, idList(foreign), s.clusters[foreign[0]])
}
