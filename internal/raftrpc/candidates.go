package raftrpc

import (
	"github.com/hashicorp/raft"
)

// A candidate requests votes from the voters in the newest configuration in its own log. A recipient may have
// an older configuration in which the candidate is not a voter yet, and raft 1.7.3 then rejects the request. If
// both nodes are needed for a majority, no leader is ever elected, and only a leader could send the newer
// configuration. The Raft algorithm has no such check, so this file hides the candidate's id from it.
//
// A node that was demoted and does not know it yet gains nothing from that: its log lacks the demotion entry,
// which a majority has. It does not disrupt the others either, because it gets no majority of pre-votes, and
// pre-votes do not change the term.
//
// A request that results from a leadership transfer has had no pre-vote, and is honored even while a leader is
// healthy. For such a request the check stays in place.

// hideVoter makes Raft decide a vote request regardless of its sender. Raft checks the sender's id only if it
// is set.
func hideVoter(req *raft.RequestVoteRequest) {
	if !req.LeadershipTransfer {
		req.ID = nil
	}
}

// hidePreVoter does the same for a pre-vote. There Raft always checks the id, so it is replaced with that of a
// voter in this node's newest configuration.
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
