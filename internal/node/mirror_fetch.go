package node

import (
	"github.com/chronik-stream/chronik/internal/mirror/fetch"
)

func (n *Node) buildMirrorFetch() {
	n.mirrorFetch = fetch.New(fetch.Options{
		NodeID: n.cfg.NodeID, Cluster: n.cluster, Replicas: n.replicas, Sources: n.mirrorSources, Memory: n.memory,
		Registerer: n.env.Registry, Clock: n.env.Clock, Logger: n.loggers.Logger("mirror"),
	})
	n.cluster.Subscribe(n.mirrorFetch)
}
