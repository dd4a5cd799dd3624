package node

import (
	"cmp"
	"context"
	"os"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/copier"
	"github.com/chronik-stream/chronik/internal/mirror/metasync"
	"github.com/chronik-stream/chronik/internal/mirror/mirrorrpc"
	"github.com/chronik-stream/chronik/internal/mirror/service"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/share/deadletter"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// mirroring has the components of cluster mirroring.
type mirroring struct {
	sources   *source.Sources
	records   *copier.Manager
	metadata  *metasync.Syncer
	nodes     *mirrorrpc.Gatherer
	service   *service.Service
	creations *mirror.CreationDelays
}

func (n *Node) buildMirroring() {
	n.mirrors.sources, n.mirrors.creations = n.newMirrorSources(), new(mirror.CreationDelays)
	n.buildMirrorFetch()
	n.buildMirrorSync()
	n.buildMirrorService()
}

func (m *mirroring) components() []component {
	return []component{
		{name: "mirror service", stage: recovered, run: m.service.Run, problems: m.service.Problems, interrupt: m.service.Close},
		{name: "mirror sources", stage: recovered, run: m.sources.Run},
		{name: "mirrored partitions", stage: unfenced, run: m.records.Run, images: m.records},
		{name: "mirror metadata", stage: unfenced, run: m.metadata.Run, images: m.metadata},
		{images: m.creations},
	}
}

func (n *Node) newMirrorSources() *source.Sources {
	return source.New(source.Options{
		NodeID: n.cfg.NodeID, Locate: n.cfg.MirrorSourceFile, ReadFile: n.readStore, Environ: os.Environ(),
		Dial: n.env.DialSource, Logger: n.loggers.Logger("mirror"),
		ClusterID: func(name string) string { return n.cluster.Image().Mirror(name).GetSourceClusterId() },
		Mirrors: func() (names []string) {
			for _, m := range n.cluster.Image().Mirrors() {
				names = append(names, m.GetName())
			}
			return names
		},
	})
}

func (n *Node) buildMirrorFetch() {
	n.mirrors.records = copier.New(copier.Options{
		NodeID: n.cfg.NodeID, Cluster: n.cluster, Replicas: n.replicas, Sources: n.mirrors.sources, Memory: n.memory,
		RewindOffsets: func(ctx context.Context) error { return n.mirrors.nodes.RewindOffsets(ctx, n.cluster.Image()) },
		CheckStored:   n.checkStored, StoreLoss: n.storeLoss,
		Registerer: n.env.Registry, Clock: n.env.Clock, Logger: n.loggers.Logger("mirror"),
	})
}

// buildMirrorSync creates the part that copies the metadata of mirrors, and its calls between nodes.
func (n *Node) buildMirrorSync() {
	n.mirrors.nodes = mirrorrpc.New(n.cfg.NodeID, n.cluster, mirrorrpc.Local{
		Partitions:   func(mirror string) []*mirrorv1.PartitionStatus { return n.mirrors.records.Status(mirror) },
		Sync:         func(mirror string) *mirrorv1.SyncStatus { return n.mirrors.metadata.Status(mirror) },
		FollowStarts: func(req *mirrorv1.FollowStartsRequest) { n.mirrors.records.FollowStarts(req) },
		Schemas:      n.registry.follower.Status,
		CopyOffsets:  n.groups.CopyOffsets, RewindOffsets: n.groups.RewindOffsets, ListGroups: n.groups.ListCopied,
		RevertOffsets: n.groups.RevertOffsets, PreviewSchemas: n.registry.follower.Preview, FormerlyCompacted: n.formerlyCompacted,
		EpochEnd: n.epochEnd, Freeze: n.freeze, Progress: n.groups.Progress,
	})
	n.mirrors.metadata = metasync.New(metasync.Options{
		NodeID: n.cfg.NodeID, Client: n.mirrors.sources.Client, Nodes: n.mirrors.nodes, Submit: n.cluster.Submit,
		CreateOffsetsTopic: func(ctx context.Context) (*metadata.Topic, error) {
			return binding.CreateTopic(ctx, n.cluster, n.groups.NewTopic())
		},
		CheckDeadLetters: func(img *metadata.Image, group string) error {
			return deadletter.Check(n.live.Config(), img, group)
		},
		Interval:   func() time.Duration { return n.live.Config().MirrorSyncInterval },
		CheckGroup: n.live.CheckGroup, DescribeTopic: n.live.DescribeTopic,
		EnforcesACLs: n.authorization != nil,
		Clock:        n.env.Clock, Logger: n.loggers.Logger("mirror"),
	})
}

func (n *Node) formerlyCompacted(failback bool) (logs []*mirrorv1.FormerlyCompactedResponse_Log) {
	for p, reach := range n.replicas.FormerlyCompacted(failback) {
		logs = append(logs, &mirrorv1.FormerlyCompactedResponse_Log{Topic: p.Topic, Partition: p.Index, Reach: reach})
	}
	return logs
}

func (n *Node) logBytes(topic metadata.ID, index int32) int64 {
	p, err := n.replicas.ByID(topic, index)
	if err != nil {
		return 0
	}
	log := p.LocalLog()
	if log == nil {
		return 0
	}
	switch {
	case !log.Options().Tiered:
		return log.Size()
	case n.storeUsable():
		return log.BytesFrom(log.TieredEnd())
	}
	return 0
}

func (n *Node) mirrorRoom(existing bool) (all, largest *int64, excess int64) {
	return n.dirs.MirrorRoom(existing, n.storeUsable())
}

// openPartition waits for the log of a partition, because during a drain some replica is nearly always paused.
func (n *Node) openPartition(ctx context.Context, topic metadata.ID, index int32) (*replica.Partition, error) {
	p, err := n.replicas.ByID(topic, index)
	if err != nil {
		return nil, err
	}
	return p, p.WaitOpen(ctx)
}

func (n *Node) epochEnd(ctx context.Context, topic metadata.ID, index, leaderEpoch int32) (end, logStart int64, _ error) {
	p, err := n.openPartition(ctx, topic, index)
	if err != nil {
		return 0, 0, err
	}
	_, end, err = p.EpochEnd(replica.AnyEpoch, leaderEpoch)
	log := p.LocalLog()
	if log == nil {
		return 0, 0, cmp.Or(err, replica.ErrNotLeader)
	}
	return end, log.Start(), err // after the end, so that it covers a concurrent deletion
}

func (n *Node) freeze(ctx context.Context, topic metadata.ID, index, leaderEpoch int32, d time.Duration) (int64, error) {
	p, err := n.openPartition(ctx, topic, index)
	if err != nil {
		return 0, err
	}
	return p.Freeze(leaderEpoch, d)
}

// buildMirrorService creates the part that administers mirrors.
func (n *Node) buildMirrorService() {
	n.mirrors.service = service.New(service.Options{
		NodeID: n.cfg.NodeID, Cluster: n.cluster, Sources: n.mirrors.sources, Resolve: n.live.Topic, Describe: n.live.DescribeTopic,
		Room: n.mirrorRoom, LogBytes: n.logBytes, StoreUsable: n.storeUsable,
		DefaultFactor: int32(n.cfg.DefaultReplicationFactor), MemoryLimit: n.cfg.MemoryLimit,
		Local: func(mirror string) *mirrorv1.StatusResponse {
			return &mirrorv1.StatusResponse{Partitions: n.mirrors.records.Status(mirror), Sync: n.mirrors.metadata.Status(mirror)}
		},
		Gather: n.mirrors.nodes.Status, RevertOffsets: n.mirrors.nodes.RevertOffsets, PreviewSchemas: n.mirrors.nodes.PreviewSchemas,
		FormerlyCompacted: n.mirrors.nodes.FormerlyCompacted, StoredStatus: n.mirrors.metadata.StoredStatus, KeptTierEnd: n.keptTierEnd,
		EpochEnds: n.mirrors.nodes.EpochEnds, Freeze: n.mirrors.nodes.Freeze, Progress: n.mirrors.nodes.Progress, Followers: n.mirrors.records,
		Clock: n.env.Clock, Registerer: n.env.Registry,
	})
	adminv1.RegisterMirrorSourcesServer(n.cluster, n.mirrors.service.Server())
}
