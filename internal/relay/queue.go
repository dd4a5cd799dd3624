package relay

import (
	"sync"
	"time"
)

// Queue runs the delayed steps of one connection in order. The zero value is empty. One goroutine calls its exported methods.
type Queue struct {
	mu      sync.Mutex
	steps   []func() // the first one is running
	running sync.WaitGroup

	appending time.Time // when the running step started its current append; zero between appends
}

// Add schedules a step after all earlier ones.
func (q *Queue) Add(step func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.steps = append(q.steps, step)
	if len(q.steps) == 1 {
		q.running.Go(func() { q.run(step) })
	}
}

func (q *Queue) run(step func()) {
	for step != nil {
		step()
		step = q.next()
	}
}

// next removes the step that has finished, and returns the following one, or nil.
func (q *Queue) next() func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.steps[0] = nil
	q.steps = q.steps[1:]
	if len(q.steps) == 0 {
		return nil
	}
	return q.steps[0]
}

// Busy reports whether a step has not finished.
func (q *Queue) Busy() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.steps) > 0
}

func (q *Queue) setAppending(since time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.appending = since
}

// blocked reports whether the current append has already lasted for turnWait.
func (q *Queue) blocked() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.appending.IsZero() && time.Since(q.appending) >= turnWait
}

// Wait returns when all steps have finished.
func (q *Queue) Wait() { q.running.Wait() }
