package cluster

import (
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/raftrpc"
)

// The end of a node's process is known at once (package rpc), and nobody waits for timeouts then: the controller fences the broker, and if it was the
// Raft leader, a follower stands for election.

// standPoll is how often a node that may stand for election looks whether it should.
const standPoll = 5 * time.Millisecond

// onGone is called when the process of a node has ended.
func (c *Cluster) onGone(node int32, incarnation [16]byte) {
	c.ctl.ProcessEnded(node, incarnation)
	if inst := c.member.current.Load(); inst != nil {
		c.member.succeed(inst, node)
	}
}

// succeed makes this node a candidate if the node that is gone was the leader. Two candidates at once would split the votes, which costs several times
// what an election takes. So the voter with the lowest id comes first, and the others wait until they are asked for their votes: one with entries that
// the candidate lacks refuses, and stands itself. One that nobody asks follows after the time that an election takes on a busy machine.
func (m *member) succeed(inst *instance, gone int32) {
	term, led := m.lastTerm(inst, gone)
	if !led {
		return
	}
	vacant := func() bool {
		_, leader := inst.raft.LeaderWithID()
		return (leader == "" || raftrpc.IsNode(leader, gone)) && inst.rpc.Ballot(term+1) != raftrpc.Granted
	}
	rank := max(slices.Index(otherVoters(inst.configuration(), gone), m.o.NodeID), 0)
	for turn := time.Now().Add(time.Duration(rank) * m.electionTimeout(0)); ; {
		asked := inst.rpc.Ballot(term + 1)
		if !vacant() || asked == raftrpc.Refused || asked == raftrpc.Unasked && !time.Now().Before(turn) {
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

// lastTerm returns the term in which a node led, and whether it is the last leader that this node knew. A voter that was asked for its vote already knows
// none any more.
func (m *member) lastTerm(inst *instance, node int32) (term uint64, led bool) {
	if _, leader := inst.raft.LeaderWithID(); leader != "" {
		return inst.raft.CurrentTerm(), raftrpc.IsNode(leader, node)
	}
	last, term := m.leader.last()
	return term, last == node && inst.raft.CurrentTerm() <= term+1
}

// regain makes this node a candidate after its lease has ended, if a majority answers again soon. Then the machine has let this process stand still, or
// the others, and they may wait long for the leader before one of them stands.
func (m *member) regain(inst *instance, term uint64, lost time.Time) {
	others := otherVoters(inst.configuration(), m.o.NodeID)
	for answering := 0; answering < (len(others)+1)/2; {
		if time.Since(lost) > m.o.Timing.Election || clock.Sleep(inst.ctx, standPoll) != nil {
			return
		}
		answering = 0
		for _, id := range others {
			if m.heard(id).After(lost) {
				answering++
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
