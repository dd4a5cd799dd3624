package binding

import (
	"context"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// resendWorkers bounds the concurrent deliveries of imported markers. The memory limit allows for a goroutine per open transaction,
// but not for one per transactional ID of Kafka's last hour.
const resendWorkers = 256

// resendQueue shares a few goroutines among deliveries. A failed one returns to the end of the queue, so that an offline partition
// does not block the others. The zero value is empty.
type resendQueue struct {
	mu      sync.Mutex
	waiting []func() (done bool)
	workers int
}

// add repeats attempt until it is done, or until ctx is. The workers belong to owner, and exit when the queue is empty.
func (q *resendQueue) add(ctx context.Context, owner *sync.WaitGroup, attempt func() (pause time.Duration, done bool)) {
	var due time.Time
	turn := func() bool {
		if rest := time.Until(due); rest > 0 && clock.Sleep(ctx, rest) != nil || ctx.Err() != nil {
			return true
		}
		pause, done := attempt()
		due = time.Now().Add(pause)
		return done
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, turn)
	if q.workers < resendWorkers {
		q.workers++
		owner.Go(q.work)
	}
}

func (q *resendQueue) work() {
	q.mu.Lock()
	for len(q.waiting) > 0 {
		turn := q.waiting[0]
		q.waiting[0] = nil
		q.waiting = q.waiting[1:]
		q.mu.Unlock()
		done := turn()
		q.mu.Lock()
		if !done {
			q.waiting = append(q.waiting, turn)
		}
	}
	q.waiting = nil
	q.workers--
	q.mu.Unlock()
}
