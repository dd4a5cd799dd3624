package cluster

import (
	"cmp"
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/controller/loop"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// service serves cluster/v1 on this node. It has no state of its own. Package rpc has checked
// the caller's identity, except for Handshake.
type service struct {
	clusterv1.UnimplementedClusterServer
	clusterv1.UnimplementedObserveServer
	cluster *Cluster
}

// Handshake learns the caller's address and responds with this node's Hello.
func (s service) Handshake(ctx context.Context, h *clusterv1.Hello) (*clusterv1.Hello, error) {
	if caller, ok := rpc.CallerFrom(ctx); ok && caller.NodeID != h.GetNodeId() {
		return nil, status.Error(codes.PermissionDenied, "a node may only introduce itself")
	}
	s.cluster.checkGeneration(h)
	s.cluster.learnAddress(h)
	response := s.cluster.hello()
	for _, seeder := range s.cluster.opts.Seeders {
		seeder.Respond(h, response, cmp.Or(s.cluster.ClusterID(), s.cluster.opts.ClusterID), s.cluster.Image())
	}
	response.Removed, response.ReplacedBy = s.cluster.removed(h)
	for _, b := range s.cluster.Image().Brokers() {
		response.Members = append(response.Members, &clusterv1.PeerAddress{NodeId: b.ID, RaftAddress: b.RaftAddr})
	}
	return response, nil
}

// CurrentIndex returns the term, the leader and the commit index that this node knows. If req.Shown is set, it
// first waits until this node's published image has reached that index. Otherwise the response also contains
// the voters and the index of the last change in this node's log.
func (s service) CurrentIndex(ctx context.Context, req *clusterv1.CurrentIndexRequest) (*clusterv1.CurrentIndexResponse, error) {
	if err := s.cluster.images.awaitIndex(ctx, req.GetShown()); err != nil {
		return nil, err
	}
	inst := s.cluster.member.current.Load()
	if inst == nil {
		return nil, unavailable(errNoRaft)
	}
	leader, term, _ := s.cluster.leader.get()
	r := &clusterv1.CurrentIndexResponse{Term: term, CommitIndex: inst.raft.CommitIndex(), Leader: max(leader, 0), LeaderKnown: leader != NoNode}
	if req.GetShown() == 0 {
		r.LastChange, r.Voters = s.cluster.member.lastChange(inst), otherVoters(inst.configuration(), NoNode)
	}
	return r, nil
}

// Register implements clusterv1.ClusterServer. Only the controller can serve it.
func (s service) Register(ctx context.Context, req *clusterv1.RegisterRequest) (*clusterv1.RegisterResponse, error) {
	if caller, ok := rpc.CallerFrom(ctx); !ok || caller.NodeID != req.GetNodeId() || string(caller.Incarnation[:]) != string(req.GetIncarnation()) {
		return nil, status.Error(codes.PermissionDenied, "a node may only register itself")
	}
	r, err := s.cluster.registerLocally(ctx, req)
	return r, unavailable(err)
}

// registerLocally lets the controller on this node register a broker.
func (c *Cluster) registerLocally(ctx context.Context, req *clusterv1.RegisterRequest) (*clusterv1.RegisterResponse, error) {
	a, err := c.ctl.Decide(ctx, &clusterv1.Command{Kind: &clusterv1.Command_RegisterBroker{
		RegisterBroker: &clusterv1.RegisterBroker{Request: req},
	}})
	if err != nil {
		return nil, err
	}
	return &clusterv1.RegisterResponse{
		BrokerEpoch: a.GetRegisterBroker().GetBrokerEpoch(), Index: a.GetIndex(), Code: a.GetCode(), Message: a.GetMessage(),
		RolledBack: a.GetRegisterBroker().GetRolledBack(),
	}, nil
}

// Session serves a broker's heartbeats for as long as this node is the controller.
func (s service) Session(stream grpc.BidiStreamingServer[clusterv1.Beat, clusterv1.BeatReply]) error {
	caller, _ := rpc.CallerFrom(stream.Context())
	for {
		b, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if caller.NodeID != b.GetBrokerId() {
			return status.Error(codes.PermissionDenied, "a node may only send heartbeats for its own broker")
		}
		r, err := s.cluster.respondToBeat(b)
		if err != nil {
			return unavailable(err)
		}
		if err := stream.Send(r); err != nil {
			return err
		}
	}
}

// respondToBeat handles a broker's heartbeat if this node is the controller. The response includes the time since
// the controller's last contact with a majority.
func (c *Cluster) respondToBeat(b *clusterv1.Beat) (*clusterv1.BeatReply, error) {
	r, err := c.ctl.Beat(b)
	if err == nil {
		c.recordLeaderContact()
		r.SilenceMs = uint32(c.sinceContact().Milliseconds())
		r.IntervalMs, r.SessionMs = uint32(c.opts.Timing.Beat.Milliseconds()), uint32(c.opts.Timing.Session.Milliseconds())
	}
	return r, err
}

// Submit implements clusterv1.ClusterServer. Only the controller can serve it. It rejects the commands that
// only the controller itself may issue. The sending node is trusted to have authenticated the command's user,
// but may not act for another node.
func (s service) Submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	sender, named := controller.Sender(cmd)
	if caller, ok := rpc.CallerFrom(ctx); ok && named && sender != caller.NodeID {
		return nil, status.Errorf(codes.PermissionDenied, "node %d sent a command on behalf of node %d", caller.NodeID, sender)
	}
	if !controller.TraitsOf(cmd).Forwarded {
		return nil, status.Errorf(codes.InvalidArgument, "node %d does not accept this kind of command from another node", s.cluster.opts.NodeID)
	}
	a, err := s.cluster.ctl.Decide(ctx, cmd)
	return a, unavailable(err)
}

// Probe responds when this node's disk has completed a small write.
func (s service) Probe(ctx context.Context, _ *clusterv1.ProbeRequest) (*clusterv1.ProbeResponse, error) {
	if s.cluster.member.current.Load() == nil {
		return nil, unavailable(errNoRaft)
	}
	return &clusterv1.ProbeResponse{}, unavailable(s.cluster.member.stores.Probe(ctx))
}

// probe makes another node write to its disk, and returns when the write is complete.
func (c *Cluster) probe(ctx context.Context, node int32) error {
	_, err := clusterv1.NewClusterClient(c.conn(node)).Probe(ctx, &clusterv1.ProbeRequest{})
	return err
}

// Quorum implements clusterv1.ObserveServer. Only the Raft leader can serve it.
func (s service) Quorum(ctx context.Context, _ *clusterv1.QuorumRequest) (*clusterv1.QuorumResponse, error) {
	q, err := s.cluster.quorumLocally(ctx)
	if err != nil {
		return nil, unavailable(err)
	}
	return q.message(), nil
}

// ShardDigests returns the digests of a recent image of this node.
func (s service) ShardDigests(_ context.Context, req *clusterv1.ShardDigestsRequest) (*clusterv1.ShardDigestsResponse, error) {
	d, ok := s.cluster.images.digestAt(req.GetIndex())
	if !ok {
		return nil, status.Errorf(codes.NotFound, "node %d does not have the image at index %d", s.cluster.opts.NodeID, req.GetIndex())
	}
	return &clusterv1.ShardDigestsResponse{Index: d.index, Digest: d.sum, Shards: d.shards}, nil
}

// unavailable converts an error to a gRPC status that makes the caller retry with the current leader. An error
// that already has a status keeps it.
func unavailable(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	var diverged *loop.DivergedError
	if errors.As(err, &diverged) {
		return divergedStatus(diverged)
	}
	if errors.Is(err, errUnknownOutcome) {
		return status.Error(codes.Aborted, err.Error())
	}
	return status.Error(codes.Unavailable, err.Error())
}
