package copier

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/quota"
)

// queue hands partitions to a goroutine.
type queue struct {
	mu   sync.Mutex
	list []*partition
	wake chan struct{} // capacity 1
}

func (q *queue) add(partitions ...*partition) {
	q.mu.Lock()
	q.list = append(q.list, partitions...)
	q.mu.Unlock()
	chans.Signal(q.wake)
}

func (q *queue) take() (list []*partition) {
	q.mu.Lock()
	defer q.mu.Unlock()
	list, q.list = q.list, nil
	return list
}

// link holds the partitions of a mirror that are paused or waiting for a retry, and assigns the others to workers.
type link struct {
	queue
	m        *Manager
	name     string
	ctx      context.Context
	cancel   context.CancelFunc
	rate     atomic.Int64 // bytes per second, or 0
	throttle *quota.Throttle

	// These belong to run.
	waiting []*partition
	workers map[int32]*worker
	running sync.WaitGroup
}

func newLink(ctx context.Context, m *Manager, name string) *link {
	l := &link{queue: queue{wake: make(chan struct{}, 1)}, m: m, name: name, workers: map[int32]*worker{}}
	l.ctx, l.cancel = context.WithCancel(ctx)
	l.throttle = quota.NewThrottle(func() int64 {
		if rate := l.rate.Load(); rate > 0 {
			return rate
		}
		return math.MaxInt64
	})
	return l
}

func (l *link) run() {
	defer l.running.Wait()
	for {
		due, next := l.takeDue()
		if len(due) > 0 {
			l.assign(due)
			if clock.Sleep(l.ctx, shortestRetry) != nil { // lets the retries of many partitions share a request
				return
			}
			continue
		}
		var retry <-chan time.Time
		if !next.IsZero() {
			retry = time.After(time.Until(next))
		}
		select {
		case <-l.ctx.Done():
			return
		case <-l.wake:
		case <-retry:
		}
	}
}

// takeDue returns the partitions to try now, and when the next one is due. That time is zero if none is.
func (l *link) takeDue() (due []*partition, next time.Time) {
	now := time.Now()
	var active []*partition
	l.waiting = slices.DeleteFunc(append(l.waiting, l.take()...), func(p *partition) bool {
		if !p.active() {
			return p.ended.Load()
		}
		active = append(active, p)
		at := p.due()
		if !at.After(now) {
			due = append(due, p)
			return true
		}
		if next.IsZero() || at.Before(next) {
			next = at
		}
		return false
	})
	l.logOverdue(active)
	return due, next
}

// logOverdue logs lasting failures once.
func (l *link) logOverdue(partitions []*partition) {
	var overdue []error
	for _, p := range partitions {
		if err := p.overdue(); err != nil {
			overdue = append(overdue, err)
		}
	}
	if len(overdue) > 0 {
		l.m.o.Logger.Warn("cannot mirror partitions; retrying", "mirror", l.name, "partitions", len(overdue), "error", overdue[0])
	}
}

// retry takes partitions back after an error.
func (l *link) retry(err error, partitions ...*partition) {
	for _, p := range partitions {
		p.fail(err)
	}
	l.add(partitions...)
}

// assign hands each partition to the worker for its leader at the source.
func (l *link) assign(partitions []*partition) {
	partitions = l.keep(partitions, (*partition).ready)
	if len(partitions) == 0 {
		return
	}
	client, err := l.m.o.Sources.Client(l.name)
	var leaders *leaders
	if err == nil {
		leaders, err = requestLeaders(l.ctx, client, partitions)
	}
	if err != nil {
		l.retry(err, partitions...)
		return
	}
	assigned := map[int32][]*partition{}
	for _, p := range partitions {
		if at, err := leaders.find(p); err != nil {
			l.retry(err, p)
		} else {
			p.verified, assigned[at.broker] = false, append(assigned[at.broker], p)
		}
	}
	for broker, list := range assigned {
		if l.workers[broker] == nil {
			l.workers[broker] = newWorker(l, broker)
			l.running.Go(l.workers[broker].run)
		}
		l.workers[broker].add(list...)
	}
}

// keep returns the partitions that pass a check, and takes the others back.
func (l *link) keep(partitions []*partition, check func(*partition) error) []*partition {
	return slices.DeleteFunc(partitions, func(p *partition) bool {
		err := check(p)
		if err != nil {
			l.retry(err, p)
		}
		return err != nil
	})
}
