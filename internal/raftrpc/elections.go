package raftrpc

import (
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// elections logs elections as the transport observes them.
//
// Raft does not announce a candidacy. It sends its vote requests concurrently, one goroutine per voter, so the
// first request of a term reveals that this node is a candidate. The mutex is held while both lines are logged,
// so that no request is logged before the candidacy.
type elections struct {
	log         *slog.Logger
	node        int32
	metrics     *Metrics
	onCandidacy func() // called at each candidacy; may be nil

	mu    sync.Mutex
	term  uint64 // of the last candidacy that was logged
	cause Cause  // of the next candidacy, if it is known
}

// setCause sets the cause of the next candidacy. An empty cause means unknown.
func (e *elections) setCause(c Cause) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.cause = c
}

// logCandidacy logs a candidacy when its first request is sent. The caller holds mu.
func (e *elections) logCandidacy(term uint64, forced bool, args ...any) {
	if term <= e.term {
		return
	}
	cause := CauseTimeout
	if forced && e.cause != "" {
		cause = e.cause
	}
	e.term, e.cause = term, ""
	if e.onCandidacy != nil {
		e.onCandidacy()
	}
	e.metrics.elections.WithLabelValues(string(cause)).Inc()
	e.log.Info("became candidate at term "+utoa(term), append([]any{"node", e.node, "term", term, "cause", string(cause)}, args...)...)
}

// singleVoter logs the candidacy of the only voter, which sends no requests.
func (e *elections) singleVoter(term uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.logCandidacy(term, true)
}

func (e *elections) sentRequest(peer int32, r *raft.RequestVoteRequest) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.logCandidacy(r.Term, r.LeadershipTransfer, "last_log_index", r.LastLogIndex, "last_log_term", r.LastLogTerm)
	e.log.Info("sent RequestVote", "node", e.node, "peer", peer, "term", r.Term,
		"last_log_index", r.LastLogIndex, "last_log_term", r.LastLogTerm)
}

func (e *elections) receivedResponse(peer int32, asked uint64, r *raft.RequestVoteResponse, took time.Duration) {
	e.log.Info("received RequestVoteResponse", "node", e.node, "peer", peer, "term", asked,
		"granted", r.Granted, "peer_term", r.Term, "duration", took)
}

func (e *elections) receivedRequest(peer int32, r *raft.RequestVoteRequest) {
	e.log.Info("received RequestVote", "node", e.node, "peer", peer, "term", r.Term,
		"last_log_index", r.LastLogIndex, "last_log_term", r.LastLogTerm)
}

func (e *elections) sentResponse(peer int32, asked uint64, r *raft.RequestVoteResponse, took time.Duration) {
	e.log.Info("sent RequestVoteResponse", "node", e.node, "peer", peer, "term", asked,
		"granted", r.Granted, "own_term", r.Term, "duration", took)
}
