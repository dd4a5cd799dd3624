package node

import (
	"context"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/metasync"
	"github.com/chronik-stream/chronik/internal/mirror/mirrorrpc"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// buildMirrorSync creates the part that copies the metadata of mirrors, and its calls between nodes.
func (n *Node) buildMirrorSync() {
	n.mirrorStatus = mirrorrpc.New(n.cfg.NodeID, n.cluster, mirrorrpc.Local{
		Partitions:  func(mirror string) []*mirrorv1.PartitionStatus { return n.mirrorFetch.Status(mirror) },
		Sync:        func(mirror string) *mirrorv1.SyncStatus { return n.mirrorSync.Status(mirror) },
		CopyOffsets: n.groups.CopyOffsets, RewindOffsets: n.groups.RewindOffsets,
	})
	n.mirrorSync = metasync.New(metasync.Options{
		NodeID: n.cfg.NodeID, Client: n.mirrorSources.Client, Nodes: n.mirrorStatus, Submit: n.cluster.Submit,
		CreateOffsetsTopic: func(ctx context.Context) (*metadata.Topic, error) {
			return binding.CreateTopic(ctx, n.cluster, n.groups.NewTopic())
		},
		Interval:     func() time.Duration { return n.live.Config().MirrorSyncInterval },
		EnforcesACLs: n.rights != nil,
		Clock:        n.env.Clock, Logger: n.loggers.Logger("mirror"),
	})
	n.cluster.Subscribe(n.mirrorSync)
}
