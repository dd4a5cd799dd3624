package raftrpc

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// gateSlow is how long Raft must have been busy before the gate's responses to heartbeats are logged.
const gateSlow = 100 * time.Millisecond

// gate responds to heartbeats while Raft is busy with an earlier call from the same leader.
//
// Every AppendEntries goes through Raft's main goroutine. A heartbeat would therefore wait behind a slow write
// of earlier entries, and the leader would lose its lease although the follower is healthy.
//
// While Raft processes an AppendEntries or InstallSnapshot from (leader, term), it can neither vote nor
// campaign, and its response to a heartbeat from the same (leader, term) is known in advance: Raft has accepted
// the term, and a heartbeat refers to no entry that Raft could reject. Raft's election timer is harmless too,
// because the running call resets it when it completes. After a time limit the gate stops responding, because a
// hung follower must look dead.
//
// A response to a heartbeat therefore does not prove that the follower's Raft has seen it, and
// raft.VerifyLeader must not be relied on. Confirm provides that proof.
type gate struct {
	mu      sync.Mutex
	calls   uint64     // number of calls that Raft has accepted, excluding heartbeats
	current leaderTerm // the sender of the last such call
	busy    bool       // Raft has not responded to that call yet
	since   time.Time  // when Raft accepted it
	limit   time.Duration
	beats   int           // heartbeats that the gate has handled since then
	changed chan struct{} // closed when busy becomes true

	// The sender of the last call that Raft has responded to, and whether Raft accepted that leader and term.
	last    leaderTerm
	follows bool
}

// leaderTerm is a leader with the term that it leads.
type leaderTerm struct {
	leader int32
	term   uint64
}

func (g *gate) init() { g.changed = make(chan struct{}) }

// heartbeat reports whether a request is one of Raft's heartbeats, which carry neither entries nor a commit
// index.
func heartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0 && r.Term > 0
}

// open reports whether the gate may respond to a heartbeat. If not, changed is closed when the caller should
// check again, or is nil if it need not. term is Raft's current term.
func (g *gate) open(from leaderTerm, now time.Time, term uint64) (ok bool, changed <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	ok = g.busy && g.current == from && term == from.term &&
		(g.last != from || g.follows) && now.Sub(g.since) < g.limit
	if ok {
		g.beats++
		return true, nil
	}
	if g.busy {
		return false, nil // the running call does not let the gate respond, so wait for Raft
	}
	return false, g.changed
}

// begin records that Raft has accepted a call, and returns the call's number. The gate responds for at most
// limit.
func (g *gate) begin(from leaderTerm, limit time.Duration) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.calls++
	g.current, g.busy, g.since, g.limit, g.beats = from, true, time.Now(), limit, 0
	close(g.changed)
	g.changed = make(chan struct{})
	return g.calls
}

// end records Raft's response, which is nil after an error. call is the result of begin, or 0 for a heartbeat.
// If Raft was busy with that call, end returns how many heartbeats the gate handled meanwhile, and how long the
// call took.
func (g *gate) end(from leaderTerm, call uint64, resp *raft.AppendEntriesResponse) (beats int, took time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.last = from
	g.follows = resp != nil && resp.Term == from.term
	if call == 0 || call != g.calls || !g.busy {
		return 0, 0
	}
	g.busy = false
	return g.beats, time.Since(g.since)
}
