package raftrpc

import (
	"sync"
	"time"

	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// beats batches a leader's heartbeats into rounds. Raft has a timer for each follower, but the heartbeats are
// sent to all followers together, because the cost of an idle node depends on how often it wakes up and not on
// how much it sends.
type beats struct {
	every time.Duration // minimum interval between rounds

	mu    sync.Mutex
	in    leaderTerm
	sent  time.Time // time of the last round
	peers map[int32]peer
}

// peer is a follower to which Raft sends heartbeats.
type peer struct {
	client raftv1.RaftClient
	asked  time.Time // when Raft last requested a heartbeat for it
}

// ask records that Raft wants to send a heartbeat to a follower. It returns all followers to send one to now,
// or none if the last round was too recent.
func (b *beats) ask(node int32, c raftv1.RaftClient, in leaderTerm, now time.Time) map[int32]raftv1.RaftClient {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.in != in {
		b.in, b.sent, b.peers = in, time.Time{}, map[int32]peer{}
	}
	b.peers[node] = peer{c, now}
	if now.Sub(b.sent) < b.every {
		return nil
	}
	b.sent = now
	to := map[int32]raftv1.RaftClient{}
	for node, p := range b.peers {
		if now.Sub(p.asked) < 4*b.every { // otherwise Raft has removed the follower, or is waiting for it
			to[node] = p.client
		}
	}
	return to
}
