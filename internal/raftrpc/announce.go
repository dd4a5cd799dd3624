package raftrpc

//lint:file-ignore SA1019 an append has every field that raft gives it, the deprecated one too

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// announceTries is how many times a commit is announced to a follower. A follower that still lacks the entry
// after that is catching up, and gets the commit index with the entries.
const announceTries = 8

// AnnounceCommit notifies the other nodes that the entry at index, which this node proposed as the leader of
// term, is committed. Raft would only notify them with the next entries, or after its commit timeout.
// AnnounceCommit does not wait for responses.
func (i *Instance) AnnounceCommit(term, index uint64) {
	req := i.commitOf(term, index)
	i.announced.Store(req)
	for _, c := range i.otherMembers() {
		go i.announce(c, req) // exits after its last attempt
	}
}

// announce notifies one follower. A follower that is slower than the majority may not have the entry yet, and
// rejects the request. It is then retried, unless a later commit has been announced.
func (i *Instance) announce(c raftv1.RaftClient, req *raftv1.AppendEntriesRequest) {
	for range announceTries {
		ctx, cancel := context.WithTimeout(i.ctx, i.transport.opts.CallTimeout)
		response, err := c.AppendEntries(ctx, req)
		cancel()
		if err != nil || response.GetSuccess() {
			return
		}
		select {
		case <-time.After(appendRetry):
		case <-i.ctx.Done():
		}
		if i.announced.Load() != req || !i.leads(req.GetTerm()) {
			return
		}
	}
}

// commitOf builds an empty AppendEntries request that announces the commit of the entry with this term and
// index.
func (i *Instance) commitOf(term, index uint64) *raftv1.AppendEntriesRequest {
	return encodeAppendRequest(&raft.AppendEntriesRequest{
		RPCHeader: i.header(), Term: term, Leader: []byte(i.address), PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: index,
	})
}
