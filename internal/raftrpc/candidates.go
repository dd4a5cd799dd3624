package raftrpc

import (
	"github.com/hashicorp/raft"
)

// A candidate asks the voters of the newest configuration in its own log. A node that is asked may have an older one, in which the candidate has no vote yet,
// and raft 1.7.3 refuses the candidate then. If both are needed for a majority, no leader is ever elected, and only a leader could send the newer configuration.
// The Raft algorithm has no such check. So raft is not shown here who asks.
//
// A node that has lost its vote and does not know it yet wins nothing by that: its log lacks the entry that says so, which a majority has. It does not disturb
// the others either, for it gets no majority of pre-votes, and these change no term. A request that comes from a transfer of leadership has had no pre-vote, and
// is heeded beside a healthy leader. There raft's check stays.

// hideVoter has raft decide about a request for a vote whoever asks: raft looks for the id only if there is one.
func hideVoter(req *raft.RequestVoteRequest) {
	if !req.LeadershipTransfer {
		req.ID = nil
	}
}

// hidePreVoter does the same for a pre-vote. There raft always looks for the id, so it gets that of a node which votes by the newest configuration here.
func (i *Instance) hidePreVoter(req *raft.RequestPreVoteRequest) {
	r := i.raft.Load()
	if r == nil {
		return
	}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			req.ID = []byte(s.ID)
			return
		}
	}
}
