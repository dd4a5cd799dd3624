package coordinator

import (
	"context"
	"sync"
)

// Step is an event that a machine schedules for itself. It runs on the shard's goroutine.
type Step func(now Now) Result

// Job is a computation that is too slow for the shard's goroutine. It must not use the machine, and should return
// early when ctx is done. The Step that it returns becomes an event, unless the shard has dropped the machine since.
type Job func(ctx context.Context) Step

// maxRunningJobs is how many jobs of a Runtime run concurrently, so that they cannot occupy every processor.
const maxRunningJobs = 2

// jobs runs the jobs of one machine.
type jobs struct {
	ctx    context.Context //nolint:containedctx // the lifetime of the machine
	cancel context.CancelFunc
	slots  chan struct{} // has a token for each running job of the Runtime
	done   chan Step
	wg     sync.WaitGroup
}

func newJobs(ctx context.Context, slots chan struct{}) *jobs {
	ctx, cancel := context.WithCancel(ctx)
	return &jobs{ctx: ctx, cancel: cancel, slots: slots, done: make(chan Step)}
}

// limited returns a job that runs only while it has a slot.
func (j *jobs) limited(job Job) Job {
	return func(ctx context.Context) Step {
		select {
		case j.slots <- struct{}{}:
			defer func() { <-j.slots }()
			return job(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

func (j *jobs) start(job Job) {
	j.wg.Go(func() {
		step := job(j.ctx)
		if j.ctx.Err() != nil {
			return // the result may be incomplete
		}
		select {
		case j.done <- step:
		case <-j.ctx.Done():
		}
	})
}

// stop cancels the jobs, discards their results and waits for their goroutines.
func (j *jobs) stop() {
	j.cancel()
	j.wg.Wait()
}

// finishedJobs returns the channel of job results, or nil while the shard cannot accept more records.
func (s *shard[M]) finishedJobs() <-chan Step {
	if s.full() {
		return nil
	}
	return s.jobs.done
}

// carryOut carries out a result, starts its jobs and runs its further steps.
func (s *shard[M]) carryOut(now Now, res Result) error {
	if err := s.record(now, res); err != nil {
		return err
	}
	for _, job := range res.Jobs {
		s.jobs.start(s.jobs.limited(job))
	}
	for _, call := range res.Calls {
		s.jobs.start(call)
	}
	for _, step := range res.Then {
		if err := s.carryOut(now, step(now)); err != nil {
			return err
		}
	}
	return nil
}
