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

// The topic and partition of the replicated log, which every message carries.
const (
	Topic     = "__raft_metadata"
	Partition = 0
)

// Options configures New. A zero duration selects the default.
type Options struct {
	Book    *rpc.Book
	Peers   Peers
	FS      vfs.FS
	Spool   string // directory for incoming snapshots; New empties it
	Logger  *slog.Logger
	Metrics *Metrics

	// Heartbeat is Raft's heartbeat timeout, within which a leader sends at least two heartbeats. Default 200
	// ms.
	Heartbeat time.Duration
	// Lease is how long a leader treats a silent follower as merely late. Default 160 ms.
	Lease time.Duration
	// CallTimeout bounds an AppendEntries call and the wait for a slot in a full pipeline. It is also the
	// minimum timeout of a vote request. Default 400 ms, twice the heartbeat timeout.
	CallTimeout time.Duration
	// StallTimeout is how long the gate handles heartbeats during one AppendEntries (disk.stall.timeout.ms).
	// Default 10 s.
	StallTimeout time.Duration
	// SnapshotProgress is how long a snapshot transfer may stall before it is aborted. Default 10 s.
	SnapshotProgress time.Duration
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

// Peers is how the transport reaches other nodes. *rpc.Peers implements it.
type Peers interface {
	Conn(id int32, directory [16]byte) grpc.ClientConnInterface
	Bulk(id int32, directory [16]byte) grpc.ClientConnInterface
}

var (
	// ErrAttached is returned by Attach while another instance is attached.
	ErrAttached = errors.New("raftrpc: another raft instance is attached")
	// ErrDetached is returned for calls of an instance that is closed.
	ErrDetached = errors.New("raftrpc: this raft instance has stopped")
	// ErrCampaignRejected is returned by Campaign when this node cannot become a candidate.
	ErrCampaignRejected = errors.New("raftrpc: cannot start an election: this node is not a voting follower, or the reason no longer applies")
)

// Cause is the reason for a candidacy in logs and metrics.
type Cause string

// The causes of an election.
const (
	CauseTimeout   Cause = "timeout"  // the heartbeat timeout expired
	CauseDead      Cause = "dead"     // the leader's process is known to have exited
	CauseLate      Cause = "late"     // this leader's lease expired, and a majority is responding again
	CauseTransfer  Cause = "transfer" // the leader requested it
	CauseBootstrap Cause = "founding" // the first election, or a single voter
)

// Transport serves raft/v1 and passes its calls to the attached instance.
type Transport struct {
	raftv1.UnimplementedRaftServer
	opts    Options
	spools  *spools
	sending chan struct{} // semaphore: one snapshot is sent at a time

	mu       sync.Mutex
	instance *Instance
}

// New returns a transport without an instance, so calls get UNAVAILABLE. It removes the files that an earlier
// process left in the spool directory.
func New(o Options) (*Transport, error) {
	o = o.withDefaults()
	s, err := newSpools(o)
	if err != nil {
		return nil, fmt.Errorf("cannot empty the directory for incoming snapshots: %w", err)
	}
	return &Transport{opts: o, spools: s, sending: make(chan struct{}, 1)}, nil
}

// Register makes s serve the transport.
func (t *Transport) Register(s grpc.ServiceRegistrar) { raftv1.RegisterRaftServer(s, t) }

// Attach returns the raft.Transport for a new Raft instance. Pass it to raft.NewRaft, and then call Bind.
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
		return nil, status.Errorf(codes.Unavailable, "node %d: Raft is starting or stopping", t.opts.Book.Self().NodeID)
	}
	return t.instance, nil
}

// invalid returns the error for a malformed message.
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

// Pipeline implements raftv1.RaftServer. It serves the requests sequentially, in order.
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
	response, err := i.deliver(ctx, req)
	if err != nil {
		i.ballots.note(req.Term, Unasked)
		return nil, err
	}
	resp, ok := response.(*raft.RequestVoteResponse)
	if !ok {
		return nil, unexpected(response)
	}
	if resp.Granted {
		i.ballots.note(req.Term, Granted)
	} else {
		i.ballots.note(req.Term, Rejected)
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
	response, err := i.deliver(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, ok := response.(*raft.RequestPreVoteResponse)
	if !ok {
		return nil, unexpected(response)
	}
	return encodePreVoteResponse(resp), nil
}

// TimeoutNow implements raftv1.RaftServer.
//
// Raft obeys this request from any node, even if the recipient is not a voter. That would raise its term and
// depose a healthy leader. So only a voter accepts the request, and only from the leader of its current term.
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
		t.opts.Logger.Warn("rejected request to start an election", "node", i.self.NodeID, "peer", node, "reason", err)
		return nil, status.Error(codes.PermissionDenied, err.Error())
	}
	i.elections.setCause(CauseTransfer)
	response, err := i.deliver(ctx, decodeTimeoutNowRequest(m))
	if err != nil {
		i.elections.setCause("")
		return nil, err
	}
	resp, ok := response.(*raft.TimeoutNowResponse)
	if !ok {
		return nil, unexpected(response)
	}
	return encodeTimeoutNowResponse(resp), nil
}

func unexpected(response any) error {
	return status.Errorf(codes.Internal, "raft responded with unexpected type %T", response)
}
