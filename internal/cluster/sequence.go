package cluster

import (
	"context"
	"sync"
)

// resultRing is how many command results the image keeps per node. A retry is recognized only while the
// command's result is kept.
const resultRing = 256

// sequences assigns sequence numbers to the commands that this process submits. It issues a number only if that
// number is less than resultRing ahead of the oldest outstanding number. Later commands therefore never evict
// the result of a command that is still being retried, and every retry gets the same response.
type sequences struct {
	mu          sync.Mutex
	next        uint64              // the next number, from 1
	outstanding map[uint64]struct{} // acquired and not yet released
	low         uint64              // no outstanding number is below it
	freed       chan struct{}       // closed and replaced when low rises
}

func newSequences() *sequences {
	return &sequences{next: 1, low: 1, outstanding: make(map[uint64]struct{}), freed: make(chan struct{})}
}

// acquire returns the next sequence number. It blocks while that number would be resultRing or more ahead of
// the oldest outstanding number.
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

// release records that command n will not be retried.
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
