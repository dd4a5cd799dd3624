package raftrpc

//lint:file-ignore SA1019 an append has every field that raft gives it, the deprecated one too

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// announceTries is how often a follower is told of a commit. One that lacks the entry for longer is catching up, and learns of it with the entries.
const announceTries = 8

// AnnounceCommit tells the other nodes that the entry at index is committed, which this node has proposed as the leader
// of term. Raft itself would tell them with the next entries, or after its commit timeout. AnnounceCommit does not wait
// for answers.
func (i *Instance) AnnounceCommit(term, index uint64) {
	req := i.commitOf(term, index)
	i.announced.Store(req)
	for _, c := range i.otherMembers() {
		go i.announce(c, req) // ends with its last try
	}
}

// announce tells one follower. A follower that is slower than the majority may not have the entry yet, and refuses: it is told again, unless there is a
// later commit to tell.
func (i *Instance) announce(c raftv1.RaftClient, req *raftv1.AppendEntriesRequest) {
	for range announceTries {
		ctx, cancel := context.WithTimeout(i.ctx, i.t.o.CallTimeout)
		answer, err := c.AppendEntries(ctx, req)
		cancel()
		if err != nil || answer.GetSuccess() {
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

// commitOf is the message that the entry at index is committed, which stands in the log in term.
func (i *Instance) commitOf(term, index uint64) *raftv1.AppendEntriesRequest {
	return encodeAppendRequest(&raft.AppendEntriesRequest{
		RPCHeader: i.header(), Term: term, Leader: []byte(i.address), PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: index,
	})
}
