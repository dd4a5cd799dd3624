package registry

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

// subjectQueues orders the registrations that compete for the next version of a subject. Otherwise, each new version would
// invalidate the checks of all other requests, and some would lose until their timeout. The zero value has no queues.
type subjectQueues struct {
	mu        sync.Mutex
	bySubject map[string]*subjectQueue
}

type subjectQueue struct {
	head    *semaphore.Weighted
	members int
}

func (s *subjectQueues) has(subject string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bySubject[subject] != nil
}

// run calls work after the earlier calls for the subject have returned.
func (s *subjectQueues) run(ctx context.Context, subject string, work func() (*entity, error)) (*entity, error) {
	q := s.join(subject)
	defer s.leave(subject, q)
	if err := q.head.Acquire(ctx, 1); err != nil {
		return nil, errBusy
	}
	defer q.head.Release(1)
	return work()
}

func (s *subjectQueues) join(subject string) *subjectQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bySubject == nil {
		s.bySubject = map[string]*subjectQueue{}
	}
	q := s.bySubject[subject]
	if q == nil {
		q = &subjectQueue{head: semaphore.NewWeighted(1)}
		s.bySubject[subject] = q
	}
	q.members++
	return q
}

func (s *subjectQueues) leave(subject string, q *subjectQueue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q.members--
	if q.members == 0 {
		delete(s.bySubject, subject)
	}
}
