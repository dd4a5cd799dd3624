package node

import (
	"context"

	"github.com/chronik-stream/chronik/internal/mirror/fetch"
)

func (n *Node) buildMirrorFetch() {
	n.mirrorFetch = fetch.New(fetch.Options{
		NodeID: n.cfg.NodeID, Cluster: n.cluster, Replicas: n.replicas, Sources: n.mirrorSources, Memory: n.memory,
		RewindOffsets: func(ctx context.Context) error { return n.mirrorStatus.RewindOffsets(ctx, n.cluster.Image()) },
		Registerer:    n.env.Registry, Clock: n.env.Clock, Logger: n.loggers.Logger("mirror"),
	})
	n.cluster.Subscribe(n.mirrorFetch)
}
