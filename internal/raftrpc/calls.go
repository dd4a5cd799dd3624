package raftrpc

//lint:file-ignore SA1019 an append has every field that raft gives it, the deprecated one too

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

func utoa(n uint64) string { return strconv.FormatUint(n, 10) }

// streamEnd returns nil for the normal end of a stream, and otherwise err.
func streamEnd(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// client returns the node id and a gRPC client for a Raft address.
func (i *Instance) client(target raft.ServerAddress, conn func(int32, [16]byte) grpc.ClientConnInterface) (int32, raftv1.RaftClient, error) {
	if i.ctx.Err() != nil {
		return 0, nil, ErrDetached
	}
	node, directory, err := ParseAddress(target)
	if err != nil {
		return 0, nil, err
	}
	return node, raftv1.NewRaftClient(conn(node, directory)), nil
}

// waitForReady makes a call wait for its connection. Without it, a call would fail immediately while the
// connection is in backoff, and Raft would add its own, longer backoff.
var waitForReady = grpc.WaitForReady(true)

// callError adds the call and the node to an error.
func (i *Instance) callError(call string, node int32, err error) error {
	if i.ctx.Err() != nil {
		return ErrDetached
	}
	return fmt.Errorf("%s to node %d: %w", call, node, err)
}

const (
	// appendRetry is the pause before a call is retried. While a follower keeps failing, it grows to
	// longestAppendRetry.
	appendRetry        = 20 * time.Millisecond
	longestAppendRetry = 100 * time.Millisecond
	// slowestLink is the lowest supported throughput, in bytes per second. A call's timeout grows by the time
	// that its entries take at this rate, or a node behind a slow link would never receive large entries.
	slowestLink = 1 << 20
)

// AppendEntries implements raft.Transport.
//
// A call other than a heartbeat is retried until the follower responds. Raft would back off after each failure,
// for up to 10 s, and would not cut that short when the follower returns. Heartbeats would reach that follower,
// so it would look healthy, but it would get no new entries.
func (i *Instance) AppendEntries(_ raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	node, c, err := i.client(target, i.transport.opts.Peers.Conn)
	if err != nil {
		return err
	}
	if heartbeat(args) {
		return i.beat(node, c, args, resp)
	}
	timeout := i.transport.opts.CallTimeout + time.Duration(i.trim(args))*time.Second/slowestLink
	req := encodeAppendRequest(args)
	for try, began := 0, time.Now(); ; try++ {
		ctx, cancel := context.WithTimeout(i.ctx, timeout)
		m, err := c.AppendEntries(ctx, req, waitForReady)
		cancel()
		if err == nil {
			*resp = *decodeAppendResponse(m)
			return nil
		}
		if !i.leadsMember(target, args.Term) {
			return i.callError("AppendEntries", node, err)
		}
		if try == 0 {
			i.transport.opts.Logger.Warn("peer rejects metadata log entries; retrying",
				"node", i.self.NodeID, "peer", node, "error", err)
		}
		select {
		case <-time.After(clock.Backoff(time.Since(began), appendRetry, longestAppendRetry)):
		case <-i.ctx.Done():
		}
	}
}

// beat sends a heartbeat. While the follower may merely be late, beat reports success without waiting for the
// response. Otherwise Raft would step down whenever a majority is late by more than its lease, which cannot be
// changed at run time. Safety does not depend on the lease, because a majority has stored every committed
// entry.
func (i *Instance) beat(node int32, c raftv1.RaftClient, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	in, now, req := leaderTerm{i.self.NodeID, args.Term}, time.Now(), encodeAppendRequest(args)
	if i.hears(node, in, now) {
		i.sendBeats(i.beats.ask(node, c, in, now), in, req)
		*resp = raft.AppendEntriesResponse{RPCHeader: i.header(), Term: args.Term, Success: true}
		return nil
	}
	response, err := i.sendBeat(node, c, in, req)
	if err != nil {
		return i.callError("AppendEntries", node, err)
	}
	*resp = *response
	return nil
}

// hears reports whether a follower has responded recently enough to be considered late rather than down.
func (i *Instance) hears(node int32, in leaderTerm, now time.Time) bool {
	silence, ok := i.contacts.silence(node, in, now)
	return ok && silence < i.contacts.late.Timeout(i.transport.opts.Lease, now)
}

// sendBeat sends a heartbeat to one follower and waits for the response.
func (i *Instance) sendBeat(node int32, c raftv1.RaftClient, in leaderTerm, req *raftv1.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	ctx, cancel := context.WithTimeout(i.ctx, i.transport.opts.CallTimeout)
	defer cancel()
	m, err := c.AppendEntries(ctx, req, waitForReady)
	if err != nil {
		return nil, err
	}
	i.contacts.hearResponse(node, in, m.GetTerm(), time.Now())
	return decodeAppendResponse(m), nil
}

// otherMembers returns clients for all other nodes in Raft's configuration.
func (i *Instance) otherMembers() (others []raftv1.RaftClient) {
	r := i.raft.Load()
	if r == nil {
		return nil
	}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.ID == i.opts.ID {
			continue
		}
		if _, c, err := i.client(s.Address, i.transport.opts.Peers.Conn); err == nil {
			others = append(others, c)
		}
	}
	return others
}

// leads reports whether this node leads in a term.
func (i *Instance) leads(term uint64) bool {
	r := i.raft.Load()
	return r != nil && i.ctx.Err() == nil && r.State() == raft.Leader && r.CurrentTerm() == term
}

// leadsMember reports whether this node still leads in a term, and target is still a member.
func (i *Instance) leadsMember(target raft.ServerAddress, term uint64) bool {
	return i.leads(term) &&
		slices.ContainsFunc(i.raft.Load().GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.Address == target })
}

// electionTimeout is how long a vote request waits for its response, which is sent once the vote is durable.
func (i *Instance) electionTimeout() time.Duration {
	r := i.raft.Load()
	if r == nil {
		return i.transport.opts.CallTimeout
	}
	return max(i.transport.opts.CallTimeout, 2*r.ReloadableConfig().ElectionTimeout)
}

// RequestVote implements raft.Transport.
func (i *Instance) RequestVote(_ raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	node, c, err := i.client(target, i.transport.opts.Peers.Conn)
	if err != nil {
		return err
	}
	i.elections.sentRequest(node, args)
	start := time.Now()
	ctx, cancel := context.WithTimeout(i.ctx, i.electionTimeout())
	defer cancel()
	m, err := c.RequestVote(ctx, encodeVoteRequest(args), waitForReady)
	if err != nil {
		return i.callError("RequestVote", node, err)
	}
	*resp = *decodeVoteResponse(m)
	i.elections.receivedResponse(node, args.Term, resp, time.Since(start))
	return nil
}

// leaderStaysSilent waits for about one more heartbeat interval, and reports whether Raft still has no leader.
// If this process was just paused, a healthy leader's heartbeats may have arrived without being read yet.
func (i *Instance) leaderStaysSilent() bool {
	select {
	case <-time.After(i.contacts.interval):
	case <-i.ctx.Done():
	}
	r := i.raft.Load()
	return r == nil || r.State() == raft.Candidate
}

// RequestPreVote implements raft.WithPreVote.
func (i *Instance) RequestPreVote(_ raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	node, c, err := i.client(target, i.transport.opts.Peers.Conn)
	if err != nil {
		return err
	}
	if !i.leaderStaysSilent() {
		*resp = raft.RequestPreVoteResponse{RPCHeader: i.header(), Term: args.Term}
		return nil
	}
	ctx, cancel := context.WithTimeout(i.ctx, i.electionTimeout())
	defer cancel()
	m, err := c.RequestPreVote(ctx, encodePreVoteRequest(args), waitForReady)
	if err != nil {
		return i.callError("RequestPreVote", node, err)
	}
	*resp = *decodePreVoteResponse(m)
	return nil
}

// TimeoutNow implements raft.Transport.
func (i *Instance) TimeoutNow(_ raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	node, c, err := i.client(target, i.transport.opts.Peers.Conn)
	if err != nil {
		return err
	}
	m := encodeTimeoutNowRequest(args)
	m.Term = i.term()
	ctx, cancel := context.WithTimeout(i.ctx, i.transport.opts.CallTimeout)
	defer cancel()
	a, err := c.TimeoutNow(ctx, m, waitForReady)
	if err != nil {
		return i.callError("TimeoutNow", node, err)
	}
	*resp = *decodeTimeoutNowResponse(a)
	return nil
}

// TransferLeadership makes another voter start an election immediately. Raft's own leadership transfer first
// reads this node's log, and a slow disk may be the reason for the transfer.
func (i *Instance) TransferLeadership(to raft.ServerAddress) error {
	return i.TimeoutNow("", to, &raft.TimeoutNowRequest{RPCHeader: i.header()}, &raft.TimeoutNowResponse{})
}

const (
	// maxAppend bounds the bytes of entries in one call. A single entry is sent regardless of its size.
	maxAppend = 4 << 20
	// entryOverhead is an upper bound for the size of an entry without its data.
	entryOverhead = 64
)

// trim removes trailing entries from a request until it has at most maxAppend bytes, and returns its size. It
// modifies args in place, because Raft reads args after the call to learn which entries were sent, and sends
// the rest next.
func (i *Instance) trim(args *raft.AppendEntriesRequest) (size int) {
	for k, e := range args.Entries {
		n := len(e.Data) + len(e.Extensions) + entryOverhead
		if size+n > maxAppend && k > 0 {
			args.Entries = args.Entries[:k]
			i.transport.opts.Metrics.trimmed.Inc()
			break
		}
		size += n
	}
	return size
}
