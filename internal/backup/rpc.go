package backup

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	grpcstatus "google.golang.org/grpc/status"

	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Server returns the service for other brokers.
func (m *Manager) Server() backupv1.BackupServer { return server{m: m} }

type server struct {
	backupv1.UnimplementedBackupServer
	m *Manager
}

// Hold implements backupv1.BackupServer.
func (s server) Hold(ctx context.Context, req *backupv1.HoldRequest) (*backupv1.HoldResponse, error) {
	if err := ctx.Err(); err != nil { // the coordinator has stopped waiting, and its Release may have passed
		return nil, err
	}
	timeout := min(req.GetTimeoutMs(), s.m.o.Settings().MaxHold.Milliseconds())
	s.m.o.Replicas.Hold(req.GetCut(), max(time.Duration(timeout)*time.Millisecond, minHold))
	return &backupv1.HoldResponse{}, nil
}

// Release implements backupv1.BackupServer.
func (s server) Release(_ context.Context, req *backupv1.ReleaseRequest) (*backupv1.ReleaseResponse, error) {
	held, err := s.m.o.Replicas.Release(req.GetCut())
	resp := &backupv1.ReleaseResponse{}
	for _, c := range held {
		resp.Partitions = append(resp.Partitions, &backupv1.Held{
			TopicId: c.TopicID[:], Index: c.Index, LeaderEpoch: c.LeaderEpoch, Start: c.Start, End: c.End, CompactedTo: c.CompactedTo,
		})
	}
	return resp, err
}

// Upload implements backupv1.BackupServer.
func (s server) Upload(ctx context.Context, req *backupv1.UploadRequest) (*backupv1.UploadResponse, error) {
	return s.m.upload(ctx, req)
}

// PostponeMoves implements backupv1.BackupServer.
func (s server) PostponeMoves(ctx context.Context, req *backupv1.PostponeMovesRequest) (*backupv1.PostponeMovesResponse, error) {
	if req.GetPostpone() {
		return &backupv1.PostponeMovesResponse{}, s.m.o.Mover.Postpone(ctx)
	}
	s.m.o.Mover.Proceed()
	return &backupv1.PostponeMovesResponse{}, nil
}

// Create implements backupv1.BackupServer.
func (s server) Create(ctx context.Context, _ *backupv1.CreateRequest) (*clusterv1.BackupPoint, error) {
	s.m.damage.doubt.Store(true) // the operator is about to rely on the point
	p, err := s.m.requests.await(ctx)
	return p.Message(), err
}

// Status implements backupv1.BackupServer.
func (s server) Status(context.Context, *backupv1.StatusRequest) (*backupv1.StatusResponse, error) {
	backlog, failure := s.m.status.get()
	return &backupv1.StatusResponse{
		BacklogBytes: backlog, Error: cmp.Or(s.m.loss(), failure, s.m.keptLoss()), RetentionMs: s.m.o.Settings().Retention.Milliseconds(),
	}, nil
}

func (m *Manager) client(broker int32) backupv1.BackupClient {
	if broker == m.o.NodeID {
		return localClient{m.Server()}
	}
	return backupv1.NewBackupClient(m.o.Cluster.Conn(broker))
}

// localClient calls this broker without the network, which a standalone node does not have.
type localClient struct{ s backupv1.BackupServer }

// Hold implements backupv1.BackupClient.
func (c localClient) Hold(ctx context.Context, req *backupv1.HoldRequest, _ ...grpc.CallOption) (*backupv1.HoldResponse, error) {
	return c.s.Hold(ctx, req)
}

// Release implements backupv1.BackupClient.
func (c localClient) Release(ctx context.Context, req *backupv1.ReleaseRequest, _ ...grpc.CallOption) (*backupv1.ReleaseResponse, error) {
	return c.s.Release(ctx, req)
}

// Upload implements backupv1.BackupClient.
func (c localClient) Upload(ctx context.Context, req *backupv1.UploadRequest, _ ...grpc.CallOption) (*backupv1.UploadResponse, error) {
	return c.s.Upload(ctx, req)
}

// PostponeMoves implements backupv1.BackupClient.
func (c localClient) PostponeMoves(ctx context.Context, req *backupv1.PostponeMovesRequest, _ ...grpc.CallOption) (*backupv1.PostponeMovesResponse, error) {
	return c.s.PostponeMoves(ctx, req)
}

// Create implements backupv1.BackupClient.
func (c localClient) Create(ctx context.Context, req *backupv1.CreateRequest, _ ...grpc.CallOption) (*clusterv1.BackupPoint, error) {
	return c.s.Create(ctx, req)
}

// Status implements backupv1.BackupClient.
func (c localClient) Status(ctx context.Context, req *backupv1.StatusRequest, _ ...grpc.CallOption) (*backupv1.StatusResponse, error) {
	return c.s.Status(ctx, req)
}

// plain removes gRPC's prefix from the message of an error.
func plain(err error) error {
	if s, ok := grpcstatus.FromError(err); ok && err != nil {
		return errors.New(s.Message())
	}
	return err
}
