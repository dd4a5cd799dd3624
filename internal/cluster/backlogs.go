package cluster

import (
	"context"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Backlogs requests the consumer lag on the partitions that a node leads. The node may be this one.
func (c *Cluster) Backlogs(ctx context.Context, node int32, req *clusterv1.BacklogsRequest) (*clusterv1.BacklogsResponse, error) {
	if node == c.opts.NodeID {
		return service{cluster: c}.Backlogs(ctx, req)
	}
	return clusterv1.NewClusterClient(c.conn(node)).Backlogs(ctx, req)
}

// Backlogs implements clusterv1.ClusterServer.
func (s service) Backlogs(_ context.Context, req *clusterv1.BacklogsRequest) (*clusterv1.BacklogsResponse, error) {
	if s.cluster.opts.Backlogs == nil {
		return &clusterv1.BacklogsResponse{}, nil
	}
	return s.cluster.opts.Backlogs(req), nil
}
