package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// The timeouts of Raft follow what this node and its peers can hold at the moment. A follower waits longer for a leader that was heard late not long ago,
// as on a busy machine. A candidate waits longer for votes while disks are slow, and while elections end without a leader. The lease of a leader is
// prolonged by raftrpc, and the sessions of brokers by package loop.

// electionTimeout is how long a candidate waits for votes. It covers three writes at the
// recent pace of the disk, because the candidate's own vote and those of the voters become
// durable one after the other. It doubles with every candidacy after the first.
func (m *member) electionTimeout(candidacies int) time.Duration {
	growth := max(candidacies-1, 0)
	for latency := m.stores.WriteLatency(); growth < maxGrowth && m.o.Timing.Election<<growth < 3*latency; {
		growth++
	}
	return m.o.Timing.Election << min(growth, maxGrowth)
}

// heartbeatTimeout is how long a follower hears nothing before it stands for election. A leader sends heartbeats at a tenth to a fifth of it: there it is
// twice the usual one, so that followers are heard often enough, and an idle node need not wake up more often.
func (m *member) heartbeatTimeout(inst *instance) time.Duration {
	usual := m.o.Timing.Heartbeat
	if inst.raft.State() == raft.Leader {
		return 2 * usual
	}
	step := usual / 4 // so that raft need not be told of every change
	return (inst.rpc.Lateness().Timeout(usual, time.Now()) + step - 1) / step * step
}

// onWrite adapts the election timeout to the pace of the disk. The store calls it after every write.
func (m *member) onWrite() {
	if inst := m.current.Load(); inst != nil {
		m.updateTimeouts(inst)
	}
}

// onContact adapts the heartbeat timeout to the lateness of the leader, which was just heard.
func (m *member) onContact(inst *instance) {
	if m.current.Load() == inst {
		m.updateTimeouts(inst)
	}
}

// onCandidacy is called when this node asks for votes.
func (m *member) onCandidacy(inst *instance) {
	inst.candidacies.Add(1)
	if m.current.Load() == inst { // on a very busy machine, raft may campaign before start has returned
		m.updateTimeouts(inst)
	}
}

// updateTimeouts sets the timeouts of the next silence and the next candidacy.
func (m *member) updateTimeouts(inst *instance) {
	heartbeat := m.heartbeatTimeout(inst)
	election := max(m.electionTimeout(int(inst.candidacies.Load())), heartbeat) // raft demands that
	err := inst.reload(func(c *raft.ReloadableConfig) bool {
		changed := c.HeartbeatTimeout != heartbeat || c.ElectionTimeout != election
		c.HeartbeatTimeout, c.ElectionTimeout = heartbeat, election
		return changed
	})
	if err != nil {
		m.log.Error("cannot set Raft timeouts", "heartbeat", heartbeat, "election", election, "error", err)
	}
}
