package raftrpc

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// errDeposed is returned when this node is no longer the leader of the term.
var errDeposed = errors.New("raftrpc: this node is no longer the leader in that term")

// Confirm returns nil once a majority of the voters has shown, after the call started, that it knows no later
// term than the one that this node leads. No other leader can then have changed anything before the call. index
// must be that of a committed entry of the term.
//
// Raft's VerifyLeader cannot prove that, because it counts heartbeats, to which gate and beat respond in Raft's
// place. Confirm sends the same request as AnnounceCommit, which Raft itself handles without writing anything.
// Voters that do not respond are retried until the leadership ends.
func (i *Instance) Confirm(term, index uint64) error {
	// Get the context before checking Raft's state. If this node leads at the check, the context is canceled
	// when that leadership ends.
	ctx, cancel := context.WithCancel(i.leadershipCtx())
	defer cancel()
	if !i.leads(term) {
		return errDeposed
	}
	others, needed, err := i.otherVoters()
	if err != nil {
		return err
	}
	req := i.commitOf(term, index)
	responses := make(chan error, len(others))
	for _, c := range others {
		go func() { responses <- i.knowsNoLaterTerm(ctx, c, req) }() // exits when ctx is done
	}
	for range needed {
		select {
		case err := <-responses:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return errDeposed
		}
	}
	if !i.leads(term) {
		return errDeposed
	}
	return nil
}

// otherVoters returns clients for the other voters, and how many of them form a majority with this node.
func (i *Instance) otherVoters() (others []raftv1.RaftClient, needed int, err error) {
	self := 0
	for _, s := range i.raft.Load().GetConfiguration().Configuration().Servers {
		switch {
		case s.Suffrage != raft.Voter:
		case s.ID == i.opts.ID:
			self = 1
		default:
			_, c, err := i.client(s.Address, i.transport.opts.Peers.Conn)
			if err != nil {
				return nil, 0, err
			}
			others = append(others, c)
		}
	}
	return others, (len(others)+self)/2 + 1 - self, nil
}

// knowsNoLaterTerm returns nil if a node responds to req with the same term. It retries until the node responds
// with that term or a later one, or until ctx is done.
func (i *Instance) knowsNoLaterTerm(ctx context.Context, c raftv1.RaftClient, req *raftv1.AppendEntriesRequest) error {
	for ctx.Err() == nil {
		try, cancel := context.WithTimeout(ctx, i.transport.opts.CallTimeout)
		m, err := c.AppendEntries(try, req, waitForReady)
		cancel()
		switch {
		case err == nil && m.GetTerm() == req.GetTerm():
			return nil
		case err == nil && m.GetTerm() > req.GetTerm():
			return errDeposed
		}
		select {
		case <-time.After(appendRetry):
		case <-ctx.Done():
		}
	}
	return errDeposed
}
