package node

import "github.com/chronik-stream/chronik/internal/share/fetch"

// newShares returns the manager that delivers this node's partitions to share groups.
func (n *Node) newShares() *fetch.Manager {
	m := fetch.New(fetch.Options{
		NodeID: n.cfg.NodeID, Replicas: n.replicas, Store: n.shareState, DeadLetters: n.deadLetters, Image: n.cluster.Image,
		Settings: n.cfg.ShareGroup, MaxSessions: int(n.cfg.ShareMaxSessions),
		Clock: n.env.Clock, Logger: n.loggers.Logger("share"), Registerer: n.env.Registry,
	})
	n.shareState.OnResume(m.Resume)
	return m
}
