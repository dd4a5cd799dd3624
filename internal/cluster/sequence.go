package cluster

import (
	"context"
	"sync"
)

// resultRing is how many results of one node's commands the image keeps. A retry is
// recognized only while the result of the command is kept.
const resultRing = 256

// sequences numbers the commands of this incarnation. It gives out a number only while the
// oldest unanswered number lies less than resultRing behind it. So later commands never push
// the result of a command out of the image while that is still retried, and every retry gets
// the same answer.
type sequences struct {
	mu          sync.Mutex
	next        uint64              // the next number, from 1
	outstanding map[uint64]struct{} // given out and not yet released
	low         uint64              // no live number is below it
	freed       chan struct{}       // closed and replaced when low rises
}

func newSequences() *sequences {
	return &sequences{next: 1, low: 1, outstanding: make(map[uint64]struct{}), freed: make(chan struct{})}
}

// acquire returns the next number, waiting for room in the window.
func (s *sequences) acquire(ctx context.Context) (uint64, error) {
	for {
		s.mu.Lock()
		if s.next-s.low < resultRing {
			n := s.next
			s.next++
			s.outstanding[n] = struct{}{}
			s.mu.Unlock()
			return n, nil
		}
		freed := s.freed
		s.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// release says that n will not be retried any more.
func (s *sequences) release(n uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.outstanding, n)
	low := s.low
	for low < s.next {
		if _, ok := s.outstanding[low]; ok {
			break
		}
		low++
	}
	if low != s.low {
		s.low = low
		close(s.freed)
		s.freed = make(chan struct{})
	}
}
