package repair

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/patch"
	repairv1 "github.com/chronik-stream/chronik/proto/repair/v1"
)

const (
	// messageBytes is the maximum data size of one response message.
	messageBytes = 256 << 10
	// messageTimeout is the longest wait for one message.
	messageTimeout = 10 * time.Second
)

// Register serves this node's records to the repairs of other nodes.
func (r *Repairer) Register(s grpc.ServiceRegistrar) {
	repairv1.RegisterRepairServer(s, server{repairer: r})
}

type server struct {
	repairv1.UnimplementedRepairServer
	repairer *Repairer
}

// Read implements repairv1.RepairServer.
func (s server) Read(q *repairv1.ReadRequest, out grpc.ServerStreamingServer[repairv1.ReadResponse]) error {
	if len(q.GetTopicId()) != len(metadata.ID{}) || q.GetFrom() < 0 || q.GetFrom() >= q.GetTo() {
		return status.Error(codes.InvalidArgument, "invalid topic ID or offset range")
	}
	if !s.repairer.running.Load() {
		return status.Error(codes.Unavailable, "the node is recovering its logs")
	}
	c, err := s.repairer.readLocal(out.Context(), q)
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	for rest := c.Batches; ; {
		n := min(len(rest), messageBytes)
		err := out.Send(&repairv1.ReadResponse{
			Next: c.Next, Missing: c.Missing, Batches: rest[:n], LeaderEpoch: c.Epoch,
			HighWatermark: c.HighWatermark, CleanPoint: c.CleanPoint, PurgeOffset: c.PurgeOffset,
		})
		rest = rest[n:]
		if err != nil || len(rest) == 0 {
			return err
		}
	}
}

// source returns another node's replica as a source. It remembers a failure, so that an unreachable node delays
// a repair only once.
func (r *Repairer) source(node int32, id storage.LogID) patch.Source {
	var failed error
	return func(ctx context.Context, from, to int64) (c patch.Copy, _ error) {
		if failed != nil {
			return c, failed
		}
		c, err := r.read(ctx, node, request(id, from, to))
		r.received.Add(float64(len(c.Batches)))
		if r.tooOld(node, err) {
			failed = fmt.Errorf("%w: node %d runs an older version", patch.ErrIncompatible, node)
		} else if err != nil {
			failed = fmt.Errorf("read from node %d: %w", node, err)
		}
		return c, failed
	}
}

// tooOld reports whether an error shows that a node lacks the service. A node responds to any unknown service as
// if it were still starting, but an active broker has registered all of its services.
func (r *Repairer) tooOld(node int32, err error) bool {
	b := r.opts.Image().Broker(node)
	return unknownService(err) && b != nil && b.Active()
}

func unknownService(err error) bool {
	return strings.HasSuffix(status.Convert(err).Message(), repairv1.Repair_ServiceDesc.ServiceName+" is not available yet")
}

func request(id storage.LogID, from, to int64) *repairv1.ReadRequest {
	return &repairv1.ReadRequest{Topic: id.Topic, TopicId: id.TopicID[:], Partition: id.Partition, From: from, To: to}
}

func (r *Repairer) read(ctx context.Context, node int32, q *repairv1.ReadRequest) (c patch.Copy, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(messageTimeout, cancel)
	defer timeout.Stop()
	in, err := repairv1.NewRepairClient(r.opts.Conn(node)).Read(ctx, q)
	if err != nil {
		return c, err
	}
	for {
		m, err := in.Recv()
		if errors.Is(err, io.EOF) {
			return c, nil
		}
		if err != nil {
			return c, err
		}
		timeout.Reset(messageTimeout)
		c = patch.Copy{
			Next: m.GetNext(), Missing: m.GetMissing(), Batches: append(c.Batches, m.GetBatches()...), Epoch: m.GetLeaderEpoch(),
			HighWatermark: m.GetHighWatermark(), Compaction: patch.Compaction{CleanPoint: m.GetCleanPoint(), PurgeOffset: m.GetPurgeOffset()},
		}
	}
}
