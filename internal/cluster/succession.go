package cluster

import (
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/raftrpc"
)

// Package rpc detects the exit of a node's process immediately, so nothing waits for a timeout: the controller
// fences the broker and, if the node was the Raft leader, a follower starts an election.

// standPoll is the polling interval while a node waits to start an election, or for another node to respond.
const standPoll = 5 * time.Millisecond

// onGone is called when the process of a node has exited.
func (c *Cluster) onGone(node int32, incarnation [16]byte) {
	c.ctl.ProcessEnded(node, incarnation)
	if inst := c.member.current.Load(); inst != nil {
		c.member.succeed(inst, node)
	}
}

// succeed starts an election if the node that exited was the leader.
//
// Two simultaneous candidates would split the vote, which costs several times as much as an election. The voter
// with the lowest id therefore goes first, and the others wait for its vote request. A voter that has entries
// which the candidate lacks rejects the request and campaigns itself. A voter that receives no request
// campaigns after one election timeout per voter ahead of it.
func (m *member) succeed(inst *instance, gone int32) {
	term, led := m.lastTerm(inst, gone)
	if !led {
		return
	}
	vacant := func() bool {
		_, leader := inst.raft.LeaderWithID()
		return (leader == "" || raftrpc.IsNode(leader, gone)) && inst.rpc.Ballot(term+1) != raftrpc.Granted
	}
	rank := max(slices.Index(otherVoters(inst.configuration(), gone), m.opts.NodeID), 0)
	for turn := time.Now().Add(time.Duration(rank) * m.electionTimeout(0)); ; {
		asked := inst.rpc.Ballot(term + 1)
		if !vacant() || asked == raftrpc.Rejected || asked == raftrpc.Unasked && !time.Now().Before(turn) {
			break
		}
		if clock.Sleep(inst.ctx, standPoll) != nil {
			return
		}
	}
	if err := inst.rpc.Campaign(inst.ctx, raftrpc.CauseDead, vacant); err != nil && inst.ctx.Err() == nil {
		m.log.Debug("did not start election after the leader's process exited", "leader", gone, "error", err)
	}
}

// lastTerm reports whether node is the last leader that this node knew, and returns that leader's term. Raft
// forgets the leader as soon as it receives a vote request, so leaderView is the fallback.
func (m *member) lastTerm(inst *instance, node int32) (term uint64, led bool) {
	if _, leader := inst.raft.LeaderWithID(); leader != "" {
		return inst.raft.CurrentTerm(), raftrpc.IsNode(leader, node)
	}
	last, term := m.leader.last()
	return term, last == node && inst.raft.CurrentTerm() <= term+1
}

// regain starts an election after this leader's lease has expired, if a majority responds again soon. In that
// case this process or the others were only paused, and the followers might wait a long time before one of them
// campaigns.
func (m *member) regain(inst *instance, term uint64, lost time.Time) {
	others := otherVoters(inst.configuration(), m.opts.NodeID)
	for responding := 0; responding < (len(others)+1)/2; {
		if time.Since(lost) > m.opts.Timing.Election || clock.Sleep(inst.ctx, standPoll) != nil {
			return
		}
		responding = 0
		for _, id := range others {
			if m.heard(id).After(lost) {
				responding++
			}
		}
	}
	vacant := func() bool {
		_, leader := inst.raft.LeaderWithID()
		return leader == "" && inst.raft.CurrentTerm() == term
	}
	if err := inst.rpc.Campaign(inst.ctx, raftrpc.CauseLate, vacant); err != nil && inst.ctx.Err() == nil {
		m.log.Debug("did not start election after the lease expired", "error", err)
	}
}
