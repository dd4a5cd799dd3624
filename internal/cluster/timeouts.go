package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// Raft's timeouts adapt to the current load of this node and its peers. A follower waits longer for a leader
// whose messages were recently late, as on a busy machine. A candidate waits longer for votes while disks are
// slow, and while elections fail to produce a leader. Package raftrpc extends the leader's lease, and package
// loop extends broker sessions.

// electionTimeout returns how long a candidate waits for votes. It starts at Timing.Election and doubles with
// every candidacy after the first. It doubles further until it allows for three writes at the disk's recent
// latency, because the candidate's own vote and the other votes become durable one after the other. It doubles
// at most maxGrowth times.
func (m *member) electionTimeout(candidacies int) time.Duration {
	growth := max(candidacies-1, 0)
	for latency := m.stores.WriteLatency(); growth < maxGrowth && m.opts.Timing.Election<<growth < 3*latency; {
		growth++
	}
	return m.opts.Timing.Election << min(growth, maxGrowth)
}

// heartbeatTimeout is how long a follower waits for the leader before it starts an election.
//
// On a leader, the value only sets the heartbeat interval, which is a tenth to a fifth of it. A leader uses
// twice the configured value: it still hears from its followers often enough, and an idle node wakes up less
// often.
func (m *member) heartbeatTimeout(inst *instance) time.Duration {
	usual := m.opts.Timing.Heartbeat
	if inst.raft.State() == raft.Leader {
		return 2 * usual
	}
	step := usual / 4 // rounding avoids reconfiguring Raft for every small change
	return (inst.rpc.Lateness().Timeout(usual, time.Now()) + step - 1) / step * step
}

// onWrite adapts the election timeout to the disk's latency. The store calls it after every write.
func (m *member) onWrite() {
	if inst := m.current.Load(); inst != nil {
		m.updateTimeouts(inst)
	}
}

// onContact adapts the heartbeat timeout to the leader's recent lateness. It is called when a message from the
// leader arrives.
func (m *member) onContact(inst *instance) {
	if m.current.Load() == inst {
		m.updateTimeouts(inst)
	}
}

// onCandidacy is called when this node requests votes.
func (m *member) onCandidacy(inst *instance) {
	inst.candidacies.Add(1)
	if m.current.Load() == inst { // on a very busy machine, Raft may campaign before start has returned
		m.updateTimeouts(inst)
	}
}

// updateTimeouts recomputes the heartbeat and election timeouts, and applies them to Raft.
func (m *member) updateTimeouts(inst *instance) {
	heartbeat := m.heartbeatTimeout(inst)
	election := max(m.electionTimeout(int(inst.candidacies.Load())), heartbeat) // Raft requires election >= heartbeat
	err := inst.reload(func(c *raft.ReloadableConfig) bool {
		changed := c.HeartbeatTimeout != heartbeat || c.ElectionTimeout != election
		c.HeartbeatTimeout, c.ElectionTimeout = heartbeat, election
		return changed
	})
	if err != nil {
		m.log.Error("cannot set Raft timeouts", "heartbeat", heartbeat, "election", election, "error", err)
	}
}
