package raftrpc

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// gateSlow is how long raft must be busy for a log line about the heartbeats that the gate has answered.
const gateSlow = 100 * time.Millisecond

// gate answers heartbeats while raft is busy with an earlier call of the same leader.
//
// Every AppendEntries goes through raft's main goroutine. A heartbeat would therefore wait behind a slow
// write of earlier entries, and the leader would lose its lease although the follower is healthy. While raft
// works on an AppendEntries or InstallSnapshot of (leader, term), it can neither vote nor campaign, and its
// answer to a heartbeat of the same (leader, term) is known in advance: raft has accepted the term, and a
// heartbeat names no entry that raft could refuse. Raft's election timer does no harm either, because the busy
// call resets it at its end. After a time limit the gate stops answering: a follower that hangs must look dead.
//
// An answered heartbeat is therefore no proof that the follower's raft has seen it, and raft.VerifyLeader must
// not be relied on; Confirm gives that proof.
type gate struct {
	mu      sync.Mutex
	calls   uint64     // number of calls that raft has accepted
	current leaderTerm // the sender of the last one
	busy    bool       // raft has not answered the last one yet
	since   time.Time  // when raft accepted it
	limit   time.Duration
	beats   int           // heartbeats that the gate has answered meanwhile
	changed chan struct{} // closed when busy becomes true

	// The sender of the last call that raft has answered, and whether raft follows that leader in that term.
	last    leaderTerm
	follows bool
}

// leaderTerm is a leader with the term that it leads.
type leaderTerm struct {
	leader int32
	term   uint64
}

func (g *gate) init() { g.changed = make(chan struct{}) }

// heartbeat reports whether a request is one of raft's heartbeats, which only say that the leader is alive.
func heartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0 && r.Term > 0
}

// open reports whether the gate answers a heartbeat. If it does not, changed is closed when the caller should
// ask again; nil means never. term is raft's current term.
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
		return false, nil // the busy call is not one that lets the gate answer, so wait for raft
	}
	return false, g.changed
}

// begin notes that raft has accepted a call, and returns the number of the call.
func (g *gate) begin(from leaderTerm, limit time.Duration) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.calls++
	g.current, g.busy, g.since, g.limit, g.beats = from, true, time.Now(), limit, 0
	close(g.changed)
	g.changed = make(chan struct{})
	return g.calls
}

// end notes raft's answer, nil for an error. If call is the number of the call that raft was busy with, end
// returns how many heartbeats the gate has answered meanwhile, and for how long. For a heartbeat, call is 0.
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
