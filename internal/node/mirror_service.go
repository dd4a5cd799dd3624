package node

import (
	"github.com/chronik-stream/chronik/internal/mirror/service"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// buildMirrorService creates the part that administers mirrors.
func (n *Node) buildMirrorService() {
	n.mirrorService = service.New(service.Options{
		NodeID: n.cfg.NodeID, Cluster: n.cluster, Sources: n.mirrorSources, Resolve: n.live.Topic,
		Local: func(mirror string) *mirrorv1.StatusResponse {
			return &mirrorv1.StatusResponse{Partitions: n.mirrorFetch.Status(mirror), Sync: n.mirrorSync.Status(mirror)}
		},
		Gather: n.mirrorStatus.Status,
		Clock:  n.env.Clock, Registerer: n.env.Registry,
	})
	adminv1.RegisterMirrorSourcesServer(n.cluster, n.mirrorService.Server())
}
