package cluster

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// HighWatermarks requests the high watermarks of partitions from another node. The result is in request order,
// with -1 for partitions that the node does not lead. The error is errors.ErrUnsupported if the node's release
// lacks the call.
func (c *Cluster) HighWatermarks(ctx context.Context, node int32, req *clusterv1.HighWatermarksRequest) ([]int64, error) {
	resp, err := clusterv1.NewClusterClient(c.conn(node)).HighWatermarks(ctx, req)
	if status.Code(err) == codes.Unimplemented {
		return nil, errors.ErrUnsupported
	}
	return resp.GetOffsets(), err
}

// HighWatermarks returns the high watermarks of partitions that this node leads.
func (s service) HighWatermarks(_ context.Context, req *clusterv1.HighWatermarksRequest) (*clusterv1.HighWatermarksResponse, error) {
	resp := &clusterv1.HighWatermarksResponse{}
	for _, p := range req.GetPartitions() {
		var topic metadata.ID
		copy(topic[:], p.GetTopicId())
		resp.Offsets = append(resp.Offsets, s.cluster.opts.HighWatermark(topic, p.GetIndex()))
	}
	return resp, nil
}

// LogEndOffset requests the end of a replica's log from any node, which first waits for this node's image.
func (c *Cluster) LogEndOffset(ctx context.Context, node int32, topic metadata.ID, partition int32) (int64, error) {
	resp, err := nodes{c.peers, c}.LogEnds(ctx, node, &clusterv1.LogEndsRequest{
		Shown: c.Image().Index(), Partitions: []*clusterv1.LogEndsRequest_Partition{{TopicId: topic[:], Index: partition}},
	})
	if err != nil {
		return 0, fmt.Errorf("node %d: %w", node, err)
	}
	ends := resp.GetEnds()
	if len(ends) != 1 || ends[0].GetFailed() {
		return 0, fmt.Errorf("node %d has no usable log of partition %d", node, partition)
	}
	return ends[0].GetOffset(), nil
}
