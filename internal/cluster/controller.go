package cluster

import (
	"context"
	"slices"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/controller/loop"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// newLoop creates this node's controller. c.peers and c.seeds must already be set.
func (c *Cluster) newLoop() *loop.Loop {
	o := &c.opts
	return loop.New(loop.Options{
		NodeID: o.NodeID, Host: host{c}, Nodes: nodes{c.peers, c}, Seeds: c.seeds,
		Env: controller.Env{
			NewID: o.NewID, Intn: o.Intn, Partitions: o.Limits.DefaultPartitions, ReplicationFactor: o.ReplicationFactor,
			UncleanElection: o.UncleanElection, MinInsyncReplicas: o.MinInsyncReplicas, AutoBalance: o.AutoBalance,
			Limits: controller.Limits{EntryBytes: o.Limits.EntryBytes}, TopicDefaults: o.TopicDefaults, DeletionDisabled: o.DeletionDisabled,
		},
		FixedReplication: o.FixedReplication, Imbalance: max(o.Limits.Imbalance, 0), MayLoseSchemas: c.mayLoseSchemas,
		Beat: o.Timing.Beat, Session: o.Timing.Session, LogEndsWait: o.Timing.LogEnds, LeaderCheck: o.Timing.LeaderCheck,
		Quotas: o.Quotas, Clock: o.Clock, Logger: o.Logger, Registerer: o.Registerer,
	})
}

// mayLoseSchemas implements loop.Options.MayLoseSchemas. A leader has loaded the records before they became corrupt.
func (c *Cluster) mayLoseSchemas(ctx context.Context, leader int32) bool {
	problems, err := c.ProblemsOf(ctx, leader)
	return err != nil || slices.ContainsFunc(problems, func(p problem.Problem) bool {
		return p.Kind == problem.Records && p.Topic == metadata.SchemaRegistryTopic
	})
}

// host implements loop.Host, through which the controller accesses the node that it runs on.
type host struct{ cluster *Cluster }

// Formation implements loop.Host.
func (h host) Formation() *clusterv1.FormCluster {
	id := h.cluster.identity()
	return &clusterv1.FormCluster{ClusterId: id.ClusterID, Generation: id.Generation, Founders: encodeInitialVoters(id.InitialVoters)}
}

// Image implements loop.Host.
func (h host) Image() *metadata.Image { return h.cluster.Image() }

// Digest implements loop.Host.
func (h host) Digest(index uint64) (uint64, bool) {
	d, ok := h.cluster.images.digestAt(index)
	return d.sum, ok
}

// Diverged implements loop.Host.
func (h host) Diverged(index uint64, other int32) {
	select {
	case h.cluster.ownDivergence <- ownDivergence{index, other}:
	default:
	}
}

// nodes implements loop.Nodes and balancer.Nodes, through which the controller queries any node, including this
// one.
type nodes struct {
	*rpc.Peers
	cluster *Cluster
}

// Met implements loop.Nodes.
func (n nodes) Met(node int32, incarnation [16]byte) bool {
	return node == n.cluster.opts.NodeID && incarnation == n.cluster.opts.Incarnation || n.Peers.Met(node, incarnation)
}

// LogEnds implements loop.Nodes.
func (n nodes) LogEnds(ctx context.Context, node int32, req *clusterv1.LogEndsRequest) (*clusterv1.LogEndsResponse, error) {
	if node == n.cluster.opts.NodeID {
		return service{cluster: n.cluster}.LogEnds(ctx, req)
	}
	return clusterv1.NewClusterClient(n.cluster.conn(node)).LogEnds(ctx, req)
}

// LogEnds returns the log ends of this node's replicas of leaderless partitions. It first waits for an image in
// which they are leaderless, so that the replicas no longer fetch from any leader.
func (s service) LogEnds(ctx context.Context, req *clusterv1.LogEndsRequest) (*clusterv1.LogEndsResponse, error) {
	if err := s.cluster.images.awaitIndex(ctx, req.GetShown()); err != nil {
		return nil, err
	}
	resp := &clusterv1.LogEndsResponse{}
	for _, p := range req.GetPartitions() {
		var topic metadata.ID
		copy(topic[:], p.GetTopicId())
		end := s.cluster.opts.LogEnd(topic, p.GetIndex())
		resp.Ends = append(resp.Ends, &clusterv1.LogEndsResponse_LogEnd{Failed: end.Failed, Epoch: end.Epoch, Offset: end.Offset, Start: end.Start, Kept: end.Kept})
	}
	return resp, nil
}
