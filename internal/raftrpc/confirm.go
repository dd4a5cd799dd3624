package raftrpc

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// errDeposed is returned by Confirm when this node does not lead in the term any more.
var errDeposed = errors.New("raftrpc: this node is no longer the leader in that term")

// Confirm returns nil when a majority of the voters has shown, after the call began, that it knows no later term than that in which this node leads. Then
// no other leader had changed anything before the call. index is that of a committed entry of the term.
//
// Raft's VerifyLeader cannot tell that, because it counts heartbeats, which gate and beat answer in raft's place. Confirm sends what AnnounceCommit does:
// raft itself answers it, and writes nothing. Voters that do not answer are asked again until the leadership ends.
func (i *Instance) Confirm(term, index uint64) error {
	// The context comes before the look at raft's state: if this node leads then, the context ends with that leadership.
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
	answers := make(chan error, len(others))
	for _, c := range others {
		go func() { answers <- i.knowsNoLaterTerm(ctx, c, req) }() // ends with ctx
	}
	for range needed {
		select {
		case err := <-answers:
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

// otherVoters returns the voters but this node, and how many of them make a majority with it.
func (i *Instance) otherVoters() (others []raftv1.RaftClient, needed int, err error) {
	self := 0
	for _, s := range i.raft.Load().GetConfiguration().Configuration().Servers {
		switch {
		case s.Suffrage != raft.Voter:
		case s.ID == i.o.ID:
			self = 1
		default:
			_, c, err := i.client(s.Address, i.t.o.Peers.Conn)
			if err != nil {
				return nil, 0, err
			}
			others = append(others, c)
		}
	}
	return others, (len(others)+self)/2 + 1 - self, nil
}

// knowsNoLaterTerm returns nil when a node has answered req in the term of req. It asks until it has an answer, or ctx ends.
func (i *Instance) knowsNoLaterTerm(ctx context.Context, c raftv1.RaftClient, req *raftv1.AppendEntriesRequest) error {
	for ctx.Err() == nil {
		try, cancel := context.WithTimeout(ctx, i.t.o.CallTimeout)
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
