package raftrpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/rpc"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// InstanceOptions configures Attach.
type InstanceOptions struct {
	// ID is this node's server id in the Raft configuration. Default: ServerID of the node id, as for an
	// initial voter.
	ID raft.ServerID
	// Logs is the log that Raft uses. The instance reads it to detect a snapshot whose last entry has a
	// different term in the log.
	Logs raft.LogStore
	// SyncTerm returns once Raft's current term is durable. No response from Raft leaves this node before that.
	// Default: the term is always durable.
	SyncTerm func() error
	// OnConflict tells the owner to restart Raft in place, and to delete the log from index on before the
	// restart. It is called when a snapshot ends at index with a different term than the log has there. That
	// log entry was never committed, and raft 1.7.3 would install the snapshot and then reject the following
	// entries forever. OnConflict is called once, from a server goroutine, and must not block.
	OnConflict func(index, term uint64)
	// OnCandidacy is called when Raft starts to request votes. It must not block.
	OnCandidacy func()
	// OnContact is called when a message from this node's leader arrives. It must not block.
	OnContact func()
}

// campaignTimeout is how long a TimeoutNow that this node sends to itself waits for Raft to accept it. It is
// short, so that a campaign does not start after its reason has disappeared.
const campaignTimeout = 5 * time.Millisecond

// Instance is the raft.Transport of one Raft instance.
type Instance struct {
	transport *Transport
	opts      InstanceOptions
	self      rpc.Identity
	address   raft.ServerAddress
	consumer  chan raft.RPC // unbuffered, so that a completed send means that Raft is processing the request
	ctx       context.Context
	close     context.CancelFunc

	raft      atomic.Pointer[raft.Raft]
	observer  *raft.Observer
	gate      gate
	beats     beats
	pulses    pulses
	contacts  contacts
	elections elections
	ballots   ballots
	conflict  atomic.Bool                                 // OnConflict was called
	announced atomic.Pointer[raftv1.AppendEntriesRequest] // the latest commit announcement

	mu         sync.Mutex
	leading    context.Context // canceled when Raft stops leading
	endLeading context.CancelFunc
}

var (
	_ raft.Transport   = (*Instance)(nil)
	_ raft.WithPreVote = (*Instance)(nil)
	_ raft.WithClose   = (*Instance)(nil)
)

func newInstance(t *Transport, o InstanceOptions) *Instance {
	self := t.opts.Book.Self()
	if o.ID == "" {
		o.ID = ServerID(self.NodeID)
	}
	if o.SyncTerm == nil {
		o.SyncTerm = func() error { return nil }
	}
	if o.OnContact == nil {
		o.OnContact = func() {}
	}
	i := &Instance{
		transport: t, opts: o, self: self,
		address:  Address(self.NodeID, self.DirectoryID),
		consumer: make(chan raft.RPC),
		beats:    beats{every: t.opts.Heartbeat / 5},
		pulses:   pulses{streams: map[int32]*pulse{}},
		contacts: contacts{interval: 2 * t.opts.Heartbeat / 5, away: clock.MaxTimeoutFactor * t.opts.Heartbeat, last: map[int32]contact{}},
	}
	i.ctx, i.close = context.WithCancel(context.Background())
	i.gate.init()
	i.elections = elections{log: t.opts.Logger, node: self.NodeID, metrics: t.opts.Metrics, onCandidacy: o.OnCandidacy}
	return i
}

// Bind sets the Raft that the instance serves. Call it right after raft.NewRaft: until then, no campaign is
// possible, and the gate handles no heartbeats.
func (i *Instance) Bind(r *raft.Raft) {
	i.raft.Store(r)
	i.observer = raft.NewObserver(nil, false, i.observe)
	r.RegisterObserver(i.observer)
	// Raft already runs, and on a busy machine it may have won an election before the observer was registered.
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.leading == nil && r.State() == raft.Leader {
		i.leading, i.endLeading = context.WithCancel(i.ctx)
	}
}

// observe is the observer's filter, and always returns false. It does its work in the filter because Raft calls
// that synchronously on its main goroutine when its state changes. A channel would deliver the change too late.
func (i *Instance) observe(o *raft.Observation) bool {
	state, ok := o.Data.(raft.RaftState)
	if !ok {
		return false
	}
	if state == raft.Candidate && i.onlyVoter() {
		i.elections.singleVoter(o.Raft.CurrentTerm() + 1)
	}
	i.mu.Lock()
	endLeading := i.endLeading
	i.leading, i.endLeading = nil, nil
	if state == raft.Leader {
		i.leading, i.endLeading = context.WithCancel(i.ctx)
	}
	i.mu.Unlock()
	if endLeading != nil {
		endLeading()
	}
	return false
}

// onlyVoter reports whether this node is the only voter of its configuration.
func (i *Instance) onlyVoter() bool {
	voters, self := i.voters()
	return self && voters == 1
}

// voters counts the voters in the latest configuration, and reports whether this node is one of them.
func (i *Instance) voters() (n int, self bool) {
	r := i.raft.Load()
	if r == nil {
		return 0, false
	}
	f := r.GetConfiguration() // returns a copy without blocking
	if f.Error() != nil {
		return 0, false
	}
	for _, s := range f.Configuration().Servers {
		if s.Suffrage == raft.Voter {
			n++
			self = self || s.ID == i.opts.ID && s.Address == i.address
		}
	}
	return n, self
}

// leadershipCtx returns a context that is canceled when the current leadership ends, or when the instance
// closes.
func (i *Instance) leadershipCtx() context.Context {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.leading != nil {
		return i.leading
	}
	return i.ctx
}

// Close implements raft.WithClose. It aborts the calls in flight and detaches the instance.
//
// To stop Raft, call f := r.Shutdown(), then Close, then f.Error(). The shutdown waits for the calls that Close
// aborts.
func (i *Instance) Close() error {
	i.close()
	i.transport.detach(i)
	if r := i.raft.Load(); r != nil {
		r.DeregisterObserver(i.observer)
	}
	return nil
}

// Consumer implements raft.Transport.
func (i *Instance) Consumer() <-chan raft.RPC { return i.consumer }

// LocalAddr implements raft.Transport.
func (i *Instance) LocalAddr() raft.ServerAddress { return i.address }

// EncodePeer implements raft.Transport.
func (i *Instance) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }

// DecodePeer implements raft.Transport.
func (i *Instance) DecodePeer(p []byte) raft.ServerAddress { return raft.ServerAddress(p) }

// SetHeartbeatHandler implements raft.Transport. The handler is never called: it is Raft's complete
// appendEntries, which would change the term, state and leader concurrently with the main goroutine.
func (i *Instance) SetHeartbeatHandler(func(raft.RPC)) {}

// deliver passes a request to Raft, and returns the response once the term is durable.
func (i *Instance) deliver(ctx context.Context, command any) (any, error) {
	response, err := i.process(ctx, command, nil, nil, nil)
	if err == nil {
		err = i.syncTerm()
	}
	return response, err
}

// syncTerm waits until the term is durable, so that a response may leave this node. It does not block Raft,
// which has already responded.
func (i *Instance) syncTerm() error {
	if err := i.opts.SyncTerm(); err != nil {
		return status.Errorf(codes.Unavailable, "node %d cannot store its term: %v", i.self.NodeID, err)
	}
	return nil
}

// errBusy is returned by process when the gate may be able to respond instead.
var errBusy = errors.New("raft is busy")

// process waits until Raft accepts a request, calls accepted, and then waits for the response. The second wait
// ignores ctx: the pipeline's order and the gate depend on knowing when Raft is done, and Raft responds to
// every request that it accepts.
//
// If busy is closed before Raft accepts the request, process returns errBusy.
func (i *Instance) process(ctx context.Context, command any, data io.Reader, busy <-chan struct{}, accepted func()) (any, error) {
	response := make(chan raft.RPCResponse, 1)
	select {
	case i.consumer <- raft.RPC{Command: command, Reader: data, RespChan: response}:
	case <-busy:
		return nil, errBusy
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	case <-i.ctx.Done():
		return nil, status.Errorf(codes.Unavailable, "node %d: Raft is stopping", i.self.NodeID)
	}
	if accepted != nil {
		accepted()
	}
	a := <-response
	if a.Error != nil {
		return nil, status.Errorf(codes.Aborted, "raft of node %d: %v", i.self.NodeID, a.Error)
	}
	return a.Response, nil
}

// receiveAppend serves an AppendEntries.
func (i *Instance) receiveAppend(ctx context.Context, m *raftv1.AppendEntriesRequest) (*raftv1.AppendEntriesResponse, error) {
	node, err := sender(ctx, m.GetHeader())
	if err != nil {
		return nil, err
	}
	req, err := decodeAppendRequest(m)
	if err != nil {
		return nil, invalid(err)
	}
	resp, err := i.append(ctx, node, req)
	if err == nil && resp.Term == req.Term { // Raft accepts this leader
		i.contacts.note(node, leaderTerm{node, req.Term}, time.Now())
		i.opts.OnContact()
	}
	if err == nil {
		err = i.syncTerm()
	}
	if err != nil {
		return nil, err
	}
	return encodeAppendResponse(resp), nil
}

// append passes a request to Raft, unless it is a heartbeat to which the gate can respond.
func (i *Instance) append(ctx context.Context, node int32, req *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	from := leaderTerm{node, req.Term}
	beat := heartbeat(req)
	for {
		var busy <-chan struct{}
		if beat {
			open, changed := i.gate.open(from, time.Now(), i.term())
			if open {
				i.transport.opts.Metrics.gated.Inc()
				return &raft.AppendEntriesResponse{RPCHeader: i.header(), Term: req.Term, Success: true}, nil
			}
			busy = changed
		}
		var call uint64
		accepted := false
		response, err := i.process(ctx, req, nil, busy, func() {
			accepted = true
			if !beat {
				call = i.gate.begin(from, i.transport.opts.StallTimeout)
			}
		})
		if errors.Is(err, errBusy) {
			continue
		}
		resp, ok := response.(*raft.AppendEntriesResponse)
		if err == nil && !ok {
			err = unexpected(response)
		}
		if err != nil {
			resp = nil
		}
		if accepted {
			i.endBusy(from, call, resp)
		}
		return resp, err
	}
}

// endBusy tells the gate that Raft has responded to a call. It logs a warning if the gate had to handle
// heartbeats for a long time.
func (i *Instance) endBusy(from leaderTerm, call uint64, resp *raft.AppendEntriesResponse) {
	beats, took := i.gate.end(from, call, resp)
	if beats > 0 && took > gateSlow {
		i.transport.opts.Logger.Warn("answered leader heartbeats while Raft was busy writing",
			"node", i.self.NodeID, "leader", from.leader, "term", from.term, "took", took, "heartbeats", beats)
	}
}

// term returns Raft's current term, or 0 before Bind.
func (i *Instance) term() uint64 {
	if r := i.raft.Load(); r != nil {
		return r.CurrentTerm()
	}
	return 0
}

// Lateness returns how late this node has recently received the messages between leader and followers.
func (i *Instance) Lateness() *clock.Lateness { return &i.contacts.late }

// Responses reports whether a node has responded to this leader within the last second.
func (i *Instance) Responses(node int32) bool {
	silence, ok := i.contacts.silence(node, leaderTerm{i.self.NodeID, i.term()}, time.Now())
	return ok && silence < time.Second
}

func (i *Instance) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(i.opts.ID), Addr: []byte(i.address)}
}

// mayTakeOver returns an error if this node must not obey a TimeoutNow from node, which claims to be the leader
// of term.
func (i *Instance) mayTakeOver(node int32, term uint64) error {
	r := i.raft.Load()
	if r == nil {
		return errors.New("raft is starting")
	}
	address, leader := r.LeaderWithID()
	_, self := i.voters()
	switch {
	case !IsNode(leader, node):
		return fmt.Errorf("node %d is not this node's current leader (%q at %q)", node, leader, address)
	case term != r.CurrentTerm():
		return fmt.Errorf("it is the leader in term %d, but this node is in term %d", term, r.CurrentTerm())
	case r.State() != raft.Follower:
		return fmt.Errorf("this node is %v", r.State())
	case !self:
		return errors.New("this node is not a voter")
	}
	return nil
}

// Campaign starts an election immediately and without a pre-vote, by sending a TimeoutNow to this node.
//
// Raft guarantees safety as in any election, through terms, log comparison and durable votes, but a needless
// campaign costs availability. Campaign therefore retries every 5 ms until Raft accepts the request or ctx is
// done, and checks wanted before each attempt. A request that had waited behind a stalled disk must not depose
// a leader that was elected meanwhile.
func (i *Instance) Campaign(ctx context.Context, cause Cause, wanted func() bool) error {
	for {
		r := i.raft.Load()
		if r == nil || r.State() != raft.Follower || wanted != nil && !wanted() {
			return ErrCampaignRejected
		}
		if _, self := i.voters(); !self {
			return ErrCampaignRejected
		}
		i.elections.setCause(cause)
		try, cancel := context.WithTimeout(ctx, campaignTimeout)
		_, err := i.deliver(try, &raft.TimeoutNowRequest{RPCHeader: i.header()})
		cancel()
		if err == nil {
			return nil
		}
		i.elections.setCause("")
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case i.ctx.Err() != nil:
			return ErrDetached
		case status.Code(err) != codes.DeadlineExceeded:
			return err
		}
	}
}
