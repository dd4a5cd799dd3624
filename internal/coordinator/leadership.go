package coordinator

import (
	"errors"
	"fmt"
	"time"
)

// ErrUnconfirmed is the ErrNotCoordinator of a shard that cannot prove its leadership. It may have no successor.
var ErrUnconfirmed = fmt.Errorf("%w, or cannot confirm that it still is", ErrNotCoordinator)

// Leadership is what a broker knows about a possible successor without asking other nodes.
type Leadership int

const (
	// Exclusive means that no other broker can lead, because the partition has one replica.
	Exclusive Leadership = iota
	// Leased means that no failover has replaced this broker. A planned election may just have done so.
	Leased
	// Uncertain means that the lease has expired.
	Uncertain
	// Isolated means that the broker has probably been replaced, and that its writes will not commit.
	Isolated
)

// isolationCheck is how often a shard checks for isolation while replies wait for a commit.
const isolationCheck = 100 * time.Millisecond

// proofs holds the replies that wait for proof of leadership. One Log.Confirm is under way at a time. It covers
// only the replies that were waiting when it started.
type proofs struct {
	covered, next []heldReply
	result        chan error // capacity 1
}

// heldReply is a reply and the argument that it gets if the proof succeeds.
type heldReply struct {
	reply Reply
	err   error
}

// withProof returns the replies of a result, changed to wait for proof of leadership if they need it.
func (s *shard[M]) withProof(res Result) []Reply {
	if len(res.Replies) == 0 || len(res.Records) > 0 { // the commit of the records is the proof
		return res.Replies
	}
	if l := s.log.Leadership(); l == Exclusive || l == Leased && res.Lease {
		return res.Replies
	}
	replies := make([]Reply, len(res.Replies))
	for i, reply := range res.Replies {
		replies[i] = func(err error) {
			if err == nil || errors.Is(err, ErrUncommitted) {
				s.proofs.next = append(s.proofs.next, heldReply{reply, err})
			} else {
				reply(err)
			}
		}
	}
	return replies
}

// prove starts a proof for the replies that wait, unless one is under way.
func (s *shard[M]) prove() {
	p := &s.proofs
	if len(p.covered) > 0 || len(p.next) == 0 {
		return
	}
	p.covered, p.next = p.next, nil
	ctx, result := s.jobs.ctx, p.result
	s.jobs.wg.Go(func() { result <- s.log.Confirm(ctx, s.epoch) })
}

// finish calls the replies that the finished proof covers.
func (p *proofs) finish(err error) {
	for _, h := range p.covered {
		if err != nil {
			h.err = err
		}
		h.reply(h.err)
	}
	p.covered = nil
}

// fail calls all replies with err.
func (p *proofs) fail(err error) {
	p.covered, p.next = append(p.covered, p.next...), nil
	p.finish(err)
}

// releaseIfIsolated sends the clients that wait for a commit to the successor. Their records may still commit.
func (s *shard[M]) releaseIfIsolated() {
	if s.log.Leadership() == Isolated {
		for b := range s.uncommitted {
			b.release(ErrUnconfirmed)
		}
	}
}
