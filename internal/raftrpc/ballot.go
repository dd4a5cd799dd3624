package raftrpc

import "sync"

// Ballot is the state of the requests for this node's vote in a term.
type Ballot int

// The states of a vote request.
const (
	Unasked Ballot = iota
	Asked          // a request has arrived and is not decided yet
	Rejected
	Granted // to another node
)

// ballots holds this node's response in the latest term in which another node requested its vote.
type ballots struct {
	mu   sync.Mutex
	term uint64
	last Ballot
}

func (b *ballots) note(term uint64, now Ballot) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if term > b.term {
		b.term, b.last = term, Unasked
	}
	if term == b.term && b.last != Granted {
		b.last = now
	}
}

// Ballot returns the state of the last request for this node's vote. It returns Unasked if that request was for
// an earlier term than the given one.
func (i *Instance) Ballot(term uint64) Ballot {
	i.ballots.mu.Lock()
	defer i.ballots.mu.Unlock()
	if i.ballots.term < term {
		return Unasked
	}
	return i.ballots.last
}
