package raftrpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/rpc"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// The replicated log that every message names.
const (
	Topic     = "__raft_metadata"
	Partition = 0
)

// Options is what New needs. Zero durations and sizes stand for the defaults given with them.
type Options struct {
	Book    *rpc.Book
	Peers   Peers
	FS      vfs.FS
	Spool   string // directory for incoming snapshots; New empties it
	Logger  *slog.Logger
	Metrics *Metrics

	Heartbeat        time.Duration // raft's heartbeat timeout; a leader is heard at least twice in it; 200 ms
	Lease            time.Duration // how long a leader takes a silent follower for one that is only late; 160 ms
	CallTimeout      time.Duration // of an append, also for a place in a full pipeline, and the least of a vote; 400 ms, twice the heartbeat timeout
	StallTimeout     time.Duration // how long the gate answers for one AppendEntries; 10 s, disk.stall.timeout.ms
	SnapshotProgress time.Duration // a transfer of a snapshot without progress for this long is given up; 10 s
}

func (o Options) withDefaults() Options {
	set := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	set(&o.Heartbeat, 200*time.Millisecond)
	set(&o.Lease, 160*time.Millisecond)
	set(&o.CallTimeout, 400*time.Millisecond)
	set(&o.StallTimeout, 10*time.Second)
	set(&o.SnapshotProgress, 10*time.Second)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Metrics == nil {
		o.Metrics = NewMetrics(nil)
	}
	return o
}

// Peers is how the transport reaches other nodes; *rpc.Peers.
type Peers interface {
	Conn(id int32, directory [16]byte) grpc.ClientConnInterface
	Bulk(id int32, directory [16]byte) grpc.ClientConnInterface
}

var (
	// ErrAttached is returned by Attach while another instance is attached.
	ErrAttached = errors.New("raftrpc: another raft instance is attached")
	// ErrDetached is returned for calls of an instance that is closed.
	ErrDetached = errors.New("raftrpc: this raft instance has stopped")
	// ErrCampaignRefused is returned by Campaign when this node cannot become a candidate.
	ErrCampaignRefused = errors.New("raftrpc: cannot start an election: this node is not a voting follower, or the reason no longer applies")
)

// Cause is the reason for a candidacy in logs and metrics.
type Cause string

// The causes of an election.
const (
	CauseTimeout  Cause = "timeout"  // no heartbeat in time
	CauseDead     Cause = "dead"     // the leader's process is known to be gone
	CauseLate     Cause = "late"     // this node led until its lease ended, and a majority answers again
	CauseTransfer Cause = "transfer" // the leader asked for it
	CauseFounding Cause = "founding" // the first election, or a cluster of one
)

// Transport serves raft/v1 and hands its calls to the attached instance.
type Transport struct {
	raftv1.UnimplementedRaftServer
	o       Options
	spools  *spools
	sending chan struct{} // holds a token while a snapshot is sent: one at a time

	mu       sync.Mutex
	instance *Instance
}

// New returns a transport with no instance attached: calls are answered
// UNAVAILABLE. It removes what an earlier process has left in the spool.
func New(o Options) (*Transport, error) {
	o = o.withDefaults()
	s, err := newSpools(o)
	if err != nil {
		return nil, fmt.Errorf("cannot empty the directory for incoming snapshots: %w", err)
	}
	return &Transport{o: o, spools: s, sending: make(chan struct{}, 1)}, nil
}

// Register makes s serve the transport.
func (t *Transport) Register(s grpc.ServiceRegistrar) { raftv1.RegisterRaftServer(s, t) }

// Attach returns the raft.Transport for a new raft instance. Give it to
// raft.NewRaft, then call Bind.
func (t *Transport) Attach(o InstanceOptions) (*Instance, error) {
	i := newInstance(t, o)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.instance != nil {
		return nil, ErrAttached
	}
	t.instance = i
	return i, nil
}

func (t *Transport) detach(i *Instance) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.instance == i {
		t.instance = nil
	}
}

// named is implemented by every message: each names a replicated log.
type named interface {
	GetTopic() string
	GetPartition() int32
}

// attached returns the attached instance, if the message names the log that this node serves.
func (t *Transport) attached(m named) (*Instance, error) {
	if m.GetTopic() != Topic || m.GetPartition() != Partition {
		return nil, status.Errorf(codes.InvalidArgument, "this node serves Raft for %s partition %d, not for %q partition %d",
			Topic, Partition, m.GetTopic(), m.GetPartition())
	}
	return t.current()
}

func (t *Transport) current() (*Instance, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.instance == nil {
		return nil, status.Errorf(codes.Unavailable, "node %d: Raft is starting or stopping", t.o.Book.Self().NodeID)
	}
	return t.instance, nil
}

// invalid is the answer to a message that no correct sender sends.
func invalid(err error) error { return status.Error(codes.InvalidArgument, err.Error()) }

// sender checks that a message comes from the node that its header names.
func sender(ctx context.Context, h *raftv1.Header) (node int32, err error) {
	node, directory, err := ParseAddress(raft.ServerAddress(h.GetAddr()))
	if err != nil {
		return 0, invalid(err)
	}
	if id := raft.ServerID(h.GetId()); id != ServerID(node) && id != JoinedID(node, directory) {
		return 0, invalid(fmt.Errorf("the header names node %q at %s", h.GetId(), h.GetAddr()))
	}
	if c, ok := rpc.CallerFrom(ctx); ok && (c.NodeID != node || c.DirectoryID != directory) {
		return 0, invalid(fmt.Errorf("the header names %s, but the call comes from %s", h.GetAddr(), Address(c.NodeID, c.DirectoryID)))
	}
	return node, nil
}

// AppendEntries implements raftv1.RaftServer.
func (t *Transport) AppendEntries(ctx context.Context, m *raftv1.AppendEntriesRequest) (*raftv1.AppendEntriesResponse, error) {
	i, err := t.attached(m)
	if err != nil {
		return nil, err
	}
	return i.receiveAppend(ctx, m)
}

// Pipeline implements raftv1.RaftServer: one call after the other, in order.
func (t *Transport) Pipeline(s grpc.BidiStreamingServer[raftv1.AppendEntriesRequest, raftv1.AppendEntriesResponse]) error {
	for {
		m, err := s.Recv()
		if err != nil {
			return streamEnd(err)
		}
		i, err := t.attached(m)
		if err != nil {
			return err
		}
		resp, err := i.receiveAppend(s.Context(), m)
		if err != nil {
			return err
		}
		if err := s.Send(resp); err != nil {
			return err
		}
	}
}

// RequestVote implements raftv1.RaftServer.
func (t *Transport) RequestVote(ctx context.Context, m *raftv1.RequestVoteRequest) (*raftv1.RequestVoteResponse, error) {
	i, err := t.attached(m)
	if err != nil {
		return nil, err
	}
	node, err := sender(ctx, m.GetHeader())
	if err != nil {
		return nil, err
	}
	req := decodeVoteRequest(m)
	i.elections.receivedRequest(node, req)
	i.ballots.note(req.Term, Asked)
	start := time.Now()
	hideVoter(req)
	answer, err := i.deliver(ctx, req)
	if err != nil {
		i.ballots.note(req.Term, Unasked)
		return nil, err
	}
	resp, ok := answer.(*raft.RequestVoteResponse)
	if !ok {
		return nil, unexpected(answer)
	}
	if resp.Granted {
		i.ballots.note(req.Term, Granted)
	} else {
		i.ballots.note(req.Term, Refused)
	}
	i.elections.sentResponse(node, req.Term, resp, time.Since(start))
	return encodeVoteResponse(resp), nil
}

// RequestPreVote implements raftv1.RaftServer.
func (t *Transport) RequestPreVote(ctx context.Context, m *raftv1.RequestPreVoteRequest) (*raftv1.RequestPreVoteResponse, error) {
	i, err := t.attached(m)
	if err != nil {
		return nil, err
	}
	if _, err := sender(ctx, m.GetHeader()); err != nil {
		return nil, err
	}
	req := decodePreVoteRequest(m)
	i.hidePreVoter(req)
	answer, err := i.deliver(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, ok := answer.(*raft.RequestPreVoteResponse)
	if !ok {
		return nil, unexpected(answer)
	}
	return encodePreVoteResponse(resp), nil
}

// TimeoutNow implements raftv1.RaftServer. Raft itself obeys this request from any node, and even if it has
// no vote. That would raise its term and depose a healthy leader. So only a voter accepts the request, and only
// from the leader of its current term.
func (t *Transport) TimeoutNow(ctx context.Context, m *raftv1.TimeoutNowRequest) (*raftv1.TimeoutNowResponse, error) {
	i, err := t.attached(m)
	if err != nil {
		return nil, err
	}
	node, err := sender(ctx, m.GetHeader())
	if err != nil {
		return nil, err
	}
	if err := i.mayTakeOver(node, m.GetTerm()); err != nil {
		t.o.Logger.Warn("rejected request to start an election", "node", i.self.NodeID, "peer", node, "reason", err)
		return nil, status.Error(codes.PermissionDenied, err.Error())
	}
	i.elections.setCause(CauseTransfer)
	answer, err := i.deliver(ctx, decodeTimeoutNowRequest(m))
	if err != nil {
		i.elections.setCause("")
		return nil, err
	}
	resp, ok := answer.(*raft.TimeoutNowResponse)
	if !ok {
		return nil, unexpected(answer)
	}
	return encodeTimeoutNowResponse(resp), nil
}

func unexpected(answer any) error {
	return status.Errorf(codes.Internal, "raft responded with unexpected type %T", answer)
}
