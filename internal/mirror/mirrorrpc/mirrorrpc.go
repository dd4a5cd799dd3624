// Package mirrorrpc carries the calls of cluster mirroring between nodes, as gRPC on the Raft port.
package mirrorrpc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/schemasource"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// statusTimeout bounds the wait for one node's status.
const statusTimeout = 2 * time.Second

// Local is this node's part in mirroring.
type Local struct {
	// Partitions returns the partitions of a mirror that the node leads.
	Partitions func(mirror string) []*mirrorv1.PartitionStatus
	// Sync returns nil unless the node copies the mirror's metadata.
	Sync func(mirror string) *mirrorv1.SyncStatus
	// Schemas returns nil unless the node copies the mirror's schemas.
	Schemas func(mirror string) *mirrorv1.SchemaStatus
	// PreviewSchemas fails unless the node copies schemas.
	PreviewSchemas func(context.Context, *mirrorv1.PreviewSchemasRequest) (*mirrorv1.PreviewSchemasResponse, error)
	// FormerlyCompacted returns the node's logs that an earlier compaction may have changed.
	FormerlyCompacted func(failback bool) []*mirrorv1.FormerlyCompactedResponse_Log
	// EpochEnd returns where a leader epoch ends in a partition that the node leads, or -1, and where its log starts.
	EpochEnd func(ctx context.Context, topic metadata.ID, index, leaderEpoch int32) (end, logStart int64, _ error)
	// Freeze makes a partition that the node leads in an epoch reject producers for a time, and returns its log end offset.
	Freeze func(ctx context.Context, topic metadata.ID, index, leaderEpoch int32, d time.Duration) (int64, error)
	// FollowStarts raises the log start offsets of the copies that the node leads, in the background.
	FollowStarts func(*mirrorv1.FollowStartsRequest)
	// CopyOffsets stores offsets in the groups that the node coordinates.
	CopyOffsets func(context.Context, *mirrorv1.CopyRequest) (*mirrorv1.CopyResponse, error)
	// RewindOffsets lowers offsets to the points of failbacks, in partitions of __consumer_offsets that the node leads.
	RewindOffsets func(ctx context.Context, partitions []int32) error
	// RevertOffsets takes back the commits of a drill, in partitions of __consumer_offsets that the node leads.
	RevertOffsets func(context.Context, *mirrorv1.RevertRequest) (*mirrorv1.RevertResponse, error)
	// ListGroups returns the groups with copied offsets, in partitions of __consumer_offsets that the node leads.
	ListGroups func(context.Context, *mirrorv1.ListRequest) (*mirrorv1.ListResponse, error)
	// Progress returns the offsets in some topics, in partitions of __consumer_offsets that the node leads.
	Progress func(context.Context, *mirrorv1.ProgressRequest) (*mirrorv1.ProgressResponse, error)
}

// Network connects the nodes. cluster.Cluster implements it.
type Network interface {
	grpc.ServiceRegistrar
	Conn(node int32) grpc.ClientConnInterface
}

// Gatherer calls the nodes of the cluster, including this one.
type Gatherer struct {
	self    int32
	network Network
	local   *server
}

// New serves local to the other nodes, and returns this node's client.
func New(self int32, network Network, local Local) *Gatherer {
	s := &server{local: local}
	mirrorv1.RegisterMirrorsServer(network, s)
	mirrorv1.RegisterOffsetsServer(network, s)
	return &Gatherer{self: self, network: network, local: s}
}

// Status merges what the controller, the schema registry and the leaders of a mirror's partitions report. The
// response lacks the parts of the unreachable nodes.
func (g *Gatherer) Status(ctx context.Context, img *metadata.Image, mirror string) (_ *mirrorv1.StatusResponse, unreachable []int32) {
	controller, _ := img.Controller()
	registry := schemasource.Node(img)
	involved := map[int32]bool{controller: true, registry: true}
	for t := range img.MirrorTopics(mirror) {
		if t.ReadOnly() {
			for _, p := range t.Partitions {
				involved[p.Leader] = true
			}
		}
	}
	delete(involved, metadata.NoLeader)

	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	nodes := slices.Sorted(maps.Keys(involved))
	responses := make([]*mirrorv1.StatusResponse, len(nodes))
	var calls sync.WaitGroup
	for i, node := range nodes {
		calls.Go(func() { responses[i], _ = g.statusOf(ctx, node, &mirrorv1.StatusRequest{Mirror: mirror}) })
	}
	calls.Wait()

	merged := &mirrorv1.StatusResponse{}
	for i, node := range nodes {
		if responses[i] == nil {
			unreachable = append(unreachable, node)
		}
		if node == controller {
			merged.Sync = responses[i].GetSync()
		}
		if node == registry {
			merged.Schemas = responses[i].GetSchemas()
		}
		for _, s := range responses[i].GetPartitions() {
			var topic metadata.ID
			copy(topic[:], s.GetTopicId())
			if p := img.Partition(topic, s.GetIndex()); p != nil && p.Leader == node {
				merged.Partitions = append(merged.Partitions, s)
			}
		}
	}
	if merged.Schemas == nil && img.FeatureLevel(metadata.MirrorVersion) >= metadata.LevelStandby {
		merged.Schemas = &mirrorv1.SchemaStatus{State: mirrorv1.SchemaStatus_STATE_COPYING, LagMs: -1} // so that promotions wait
	}
	return merged, unreachable
}

func (g *Gatherer) statusOf(ctx context.Context, node int32, req *mirrorv1.StatusRequest) (*mirrorv1.StatusResponse, error) {
	if node == g.self {
		return g.local.Status(ctx, req)
	}
	return mirrorv1.NewMirrorsClient(g.network.Conn(node)).Status(ctx, req)
}

// FormerlyCompacted returns the logs of a node that an earlier compaction may have changed.
func (g *Gatherer) FormerlyCompacted(ctx context.Context, node int32, failback bool) ([]*mirrorv1.FormerlyCompactedResponse_Log, error) {
	if node == g.self {
		return g.local.local.FormerlyCompacted(failback), nil
	}
	resp, err := mirrorv1.NewMirrorsClient(g.network.Conn(node)).FormerlyCompacted(ctx, &mirrorv1.FormerlyCompactedRequest{Failback: failback})
	return resp.GetLogs(), err
}

// EpochEnds calls the leader of some partitions.
func (g *Gatherer) EpochEnds(ctx context.Context, node int32, req *mirrorv1.EpochEndsRequest) (*mirrorv1.EpochEndsResponse, error) {
	if node == g.self {
		return g.local.EpochEnds(ctx, req)
	}
	return mirrorv1.NewMirrorsClient(g.network.Conn(node)).EpochEnds(ctx, req)
}

// Freeze calls the leader of some partitions.
func (g *Gatherer) Freeze(ctx context.Context, node int32, req *mirrorv1.FreezeRequest) (*mirrorv1.FreezeResponse, error) {
	if node == g.self {
		return g.local.Freeze(ctx, req)
	}
	return mirrorv1.NewMirrorsClient(g.network.Conn(node)).Freeze(ctx, req)
}

// FollowStarts calls the leader of some partitions.
func (g *Gatherer) FollowStarts(ctx context.Context, node int32, req *mirrorv1.FollowStartsRequest) (err error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	if node == g.self {
		_, err = g.local.FollowStarts(ctx, req)
	} else {
		_, err = mirrorv1.NewMirrorsClient(g.network.Conn(node)).FollowStarts(ctx, req)
	}
	return err
}

// PreviewSchemas calls the node that copies the schemas.
func (g *Gatherer) PreviewSchemas(ctx context.Context, img *metadata.Image, req *mirrorv1.PreviewSchemasRequest) (*mirrorv1.PreviewSchemasResponse, error) {
	switch node := schemasource.Node(img); node {
	case metadata.NoLeader:
		return nil, errors.New("the schema registry has no leader")
	case g.self:
		return g.local.PreviewSchemas(ctx, req)
	default:
		return mirrorv1.NewMirrorsClient(g.network.Conn(node)).PreviewSchemas(ctx, req)
	}
}

// CopyOffsets sends offsets to the node that coordinates their groups.
func (g *Gatherer) CopyOffsets(ctx context.Context, node int32, req *mirrorv1.CopyRequest) (*mirrorv1.CopyResponse, error) {
	if node == g.self {
		return g.local.Copy(ctx, req)
	}
	return mirrorv1.NewOffsetsClient(g.network.Conn(node)).Copy(ctx, req)
}

// RewindOffsets returns nil when no group has an offset beyond the point of a partition that is truncating in img.
func (g *Gatherer) RewindOffsets(ctx context.Context, img *metadata.Image) error {
	return eachCoordinator(img, func(node int32, partitions []int32) (err error) {
		req := &mirrorv1.RewindRequest{Partitions: partitions}
		if node == g.self {
			_, err = g.local.Rewind(ctx, req)
		} else {
			_, err = mirrorv1.NewOffsetsClient(g.network.Conn(node)).Rewind(ctx, req)
		}
		return err
	})
}

// RevertOffsets sends a request to all coordinators, each with its partitions, and merges their responses.
func (g *Gatherer) RevertOffsets(ctx context.Context, img *metadata.Image, all *mirrorv1.RevertRequest) (*mirrorv1.RevertResponse, error) {
	var mu sync.Mutex
	merged := &mirrorv1.RevertResponse{}
	err := eachCoordinator(img, func(node int32, partitions []int32) error {
		req := proto.CloneOf(all)
		req.Partitions = partitions
		resp, err := g.revertOn(ctx, node, req)
		mu.Lock()
		defer mu.Unlock()
		merged.Reverted, merged.Active = append(merged.Reverted, resp.GetReverted()...), append(merged.Active, resp.GetActive()...)
		merged.Kept, merged.Undecided = append(merged.Kept, resp.GetKept()...), append(merged.Undecided, resp.GetUndecided()...)
		return err
	})
	slices.SortFunc(merged.Reverted, bytes.Compare)
	slices.SortFunc(merged.Kept, bytes.Compare)
	slices.SortFunc(merged.Undecided, bytes.Compare)
	slices.SortFunc(merged.Active, bytes.Compare)
	return merged, err
}

func (g *Gatherer) revertOn(ctx context.Context, node int32, req *mirrorv1.RevertRequest) (*mirrorv1.RevertResponse, error) {
	if node == g.self {
		return g.local.Revert(ctx, req)
	}
	return mirrorv1.NewOffsetsClient(g.network.Conn(node)).Revert(ctx, req)
}

// Progress returns the groups that have consumed some topics, with their offsets there.
func (g *Gatherer) Progress(ctx context.Context, img *metadata.Image, topics []string) (groups []*mirrorv1.Group, _ error) {
	var mu sync.Mutex
	err := eachCoordinator(img, func(node int32, partitions []int32) error {
		resp, err := g.progressOn(ctx, node, &mirrorv1.ProgressRequest{Topics: topics, Partitions: partitions})
		mu.Lock()
		defer mu.Unlock()
		groups = append(groups, resp.GetGroups()...)
		return err
	})
	return groups, err
}

func (g *Gatherer) progressOn(ctx context.Context, node int32, req *mirrorv1.ProgressRequest) (*mirrorv1.ProgressResponse, error) {
	if node == g.self {
		return g.local.Progress(ctx, req)
	}
	return mirrorv1.NewOffsetsClient(g.network.Conn(node)).Progress(ctx, req)
}

// eachCoordinator calls f concurrently for the leaders of __consumer_offsets. It fails if a partition has none.
func eachCoordinator(img *metadata.Image, f func(node int32, partitions []int32) error) error {
	t := img.TopicByName(metadata.OffsetsTopic)
	if t == nil {
		return nil
	}
	led := map[int32][]int32{}
	for _, p := range t.Partitions {
		if p.Leader == metadata.NoLeader {
			return fmt.Errorf("partition %d of %s has no leader", p.Index, t.Name)
		}
		led[p.Leader] = append(led[p.Leader], p.Index)
	}
	var calls errgroup.Group
	for node, partitions := range led {
		calls.Go(func() error {
			err := f(node, partitions)
			if remote, ok := status.FromError(err); ok && remote.Code() == codes.Unknown { // that code adds nothing to the message
				err = errors.New(remote.Message())
			}
			if err != nil {
				return fmt.Errorf("node %d: %w", node, err)
			}
			return nil
		})
	}
	return calls.Wait()
}

// ListGroups returns the groups that have copied offsets in a mirror's topics, sorted by id. It omits the groups of
// coordinators that are unavailable, or whose release cannot list them.
func (g *Gatherer) ListGroups(ctx context.Context, img *metadata.Image, mirror string, logStarts ...*mirrorv1.Offset,
) (groups []*mirrorv1.ListResponse_Group) {
	t := img.TopicByName(metadata.OffsetsTopic)
	if t == nil {
		return nil
	}
	led := map[int32][]int32{}
	for _, p := range t.Partitions {
		led[p.Leader] = append(led[p.Leader], p.Index)
	}
	delete(led, metadata.NoLeader)

	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	nodes := slices.Sorted(maps.Keys(led))
	responses := make([]*mirrorv1.ListResponse, len(nodes))
	var calls sync.WaitGroup
	for i, node := range nodes {
		calls.Go(func() {
			responses[i], _ = g.groupsOf(ctx, node, &mirrorv1.ListRequest{Mirror: mirror, Partitions: led[node], LogStarts: logStarts})
		})
	}
	calls.Wait()
	for _, resp := range responses {
		groups = append(groups, resp.GetGroups()...)
	}
	slices.SortFunc(groups, func(a, b *mirrorv1.ListResponse_Group) int { return slices.Compare(a.GetId(), b.GetId()) })
	return groups
}

func (g *Gatherer) groupsOf(ctx context.Context, node int32, req *mirrorv1.ListRequest) (*mirrorv1.ListResponse, error) {
	if node == g.self {
		return g.local.List(ctx, req)
	}
	return mirrorv1.NewOffsetsClient(g.network.Conn(node)).List(ctx, req)
}

type server struct {
	mirrorv1.UnimplementedMirrorsServer
	mirrorv1.UnimplementedOffsetsServer
	local Local
}

// Status implements mirrorv1.MirrorsServer.
func (s *server) Status(_ context.Context, req *mirrorv1.StatusRequest) (*mirrorv1.StatusResponse, error) {
	name := req.GetMirror()
	return &mirrorv1.StatusResponse{Partitions: s.local.Partitions(name), Sync: s.local.Sync(name), Schemas: s.local.Schemas(name)}, nil
}

// PreviewSchemas implements mirrorv1.MirrorsServer.
func (s *server) PreviewSchemas(ctx context.Context, req *mirrorv1.PreviewSchemasRequest) (*mirrorv1.PreviewSchemasResponse, error) {
	return s.local.PreviewSchemas(ctx, req)
}

// FormerlyCompacted implements mirrorv1.MirrorsServer.
func (s *server) FormerlyCompacted(_ context.Context, req *mirrorv1.FormerlyCompactedRequest) (*mirrorv1.FormerlyCompactedResponse, error) {
	return &mirrorv1.FormerlyCompactedResponse{Logs: s.local.FormerlyCompacted(req.GetFailback())}, nil
}

// EpochEnds implements mirrorv1.MirrorsServer.
func (s *server) EpochEnds(ctx context.Context, req *mirrorv1.EpochEndsRequest) (*mirrorv1.EpochEndsResponse, error) {
	resp := &mirrorv1.EpochEndsResponse{}
	for _, p := range req.GetPartitions() {
		var topic metadata.ID
		copy(topic[:], p.GetTopicId())
		end, logStart, err := s.local.EpochEnd(ctx, topic, p.GetIndex(), p.GetLeaderEpoch())
		if err != nil {
			return nil, err
		}
		resp.Offsets, resp.LogStarts = append(resp.Offsets, end), append(resp.LogStarts, logStart)
	}
	return resp, nil
}

// Freeze implements mirrorv1.MirrorsServer. It continues after an error, so that a duration of 0 ends every freeze.
func (s *server) Freeze(ctx context.Context, req *mirrorv1.FreezeRequest) (resp *mirrorv1.FreezeResponse, first error) {
	resp = &mirrorv1.FreezeResponse{}
	for _, p := range req.GetPartitions() {
		var topic metadata.ID
		copy(topic[:], p.GetTopicId())
		end, err := s.local.Freeze(ctx, topic, p.GetIndex(), p.GetLeaderEpoch(), time.Duration(req.GetDurationMs())*time.Millisecond)
		resp.LogEnds, first = append(resp.LogEnds, end), cmp.Or(first, err)
	}
	return resp, first
}

// FollowStarts implements mirrorv1.MirrorsServer.
func (s *server) FollowStarts(_ context.Context, req *mirrorv1.FollowStartsRequest) (*mirrorv1.FollowStartsResponse, error) {
	s.local.FollowStarts(req)
	return &mirrorv1.FollowStartsResponse{}, nil
}

// Copy implements mirrorv1.OffsetsServer.
func (s *server) Copy(ctx context.Context, req *mirrorv1.CopyRequest) (*mirrorv1.CopyResponse, error) {
	return s.local.CopyOffsets(ctx, req)
}

// Rewind implements mirrorv1.OffsetsServer.
func (s *server) Rewind(ctx context.Context, req *mirrorv1.RewindRequest) (*mirrorv1.RewindResponse, error) {
	return &mirrorv1.RewindResponse{}, s.local.RewindOffsets(ctx, req.GetPartitions())
}

// Revert implements mirrorv1.OffsetsServer.
func (s *server) Revert(ctx context.Context, req *mirrorv1.RevertRequest) (*mirrorv1.RevertResponse, error) {
	return s.local.RevertOffsets(ctx, req)
}

// List implements mirrorv1.OffsetsServer.
func (s *server) List(ctx context.Context, req *mirrorv1.ListRequest) (*mirrorv1.ListResponse, error) {
	return s.local.ListGroups(ctx, req)
}

// Progress implements mirrorv1.OffsetsServer.
func (s *server) Progress(ctx context.Context, req *mirrorv1.ProgressRequest) (*mirrorv1.ProgressResponse, error) {
	return s.local.Progress(ctx, req)
}
