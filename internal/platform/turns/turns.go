// Package turns schedules the CPU work that unauthenticated clients can cause, TLS handshakes and password hashing,
// fairly across client addresses.
//
// A fixed number of tasks run concurrently. The rest wait in one queue per address, and the queues are served round
// robin: a busy address mostly delays itself, and delays others by one task per round. A Limit caps what one address
// holds at a time.
//
// # State and goroutines
//
// Turns and Limit each have a mutex that is held briefly. The package starts no goroutine.
package turns

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"
)

// ErrCrowded: too many already wait who come from the same address.
var ErrCrowded = errors.New("turns: too many pending requests from this address")

// maxWaiting bounds the queue of one address.
const maxWaiting = 5000

// Turns lets a number of callers work at once.
type Turns struct {
	mu     sync.Mutex
	free   int
	queues map[string]*queue // by address; none is empty
	order  []*queue          // which is served next
}

type queue struct {
	from    string
	waiting []*waiter
}

type waiter struct{ turn chan struct{} } // closed when the waiter may work

// New returns Turns for n callers at once.
func New(n int) *Turns { return &Turns{free: max(n, 1), queues: map[string]*queue{}} }

// Take waits for a turn, which the caller gives back with Give. It returns how long that took. With an error there is no turn: the cause of ctx, or ErrCrowded. from is an
// address without a port.
func (t *Turns) Take(ctx context.Context, from string) (time.Duration, error) {
	t.mu.Lock()
	if t.free > 0 {
		t.free--
		t.mu.Unlock()
		return 0, nil
	}
	from = network(from)
	q := t.queues[from]
	if q == nil {
		q = &queue{from: from}
		t.queues[from] = q
		t.order = append(t.order, q)
	}
	if len(q.waiting) >= maxWaiting {
		t.mu.Unlock()
		return 0, ErrCrowded
	}
	w := &waiter{make(chan struct{})}
	q.waiting = append(q.waiting, w)
	t.mu.Unlock()
	began := time.Now()
	select {
	case <-w.turn:
		return time.Since(began), nil
	case <-ctx.Done():
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-w.turn:
		t.giveLocked()
	default:
		t.leaveLocked(q, w)
	}
	return time.Since(began), context.Cause(ctx)
}

// Give ends a turn.
func (t *Turns) Give() {
	t.mu.Lock()
	t.giveLocked()
	t.mu.Unlock()
}

// giveLocked hands a turn to the first waiter of the next address.
func (t *Turns) giveLocked() {
	if len(t.order) == 0 {
		t.free++
		return
	}
	q := t.order[0]
	t.order[0] = nil
	t.order = t.order[1:]
	close(q.waiting[0].turn)
	q.waiting[0] = nil
	if q.waiting = q.waiting[1:]; len(q.waiting) == 0 {
		delete(t.queues, q.from)
	} else {
		t.order = append(t.order, q)
	}
}

// leaveLocked takes a waiter out of its queue.
func (t *Turns) leaveLocked(q *queue, w *waiter) {
	q.waiting = without(q.waiting, w)
	if len(q.waiting) == 0 {
		delete(t.queues, q.from)
		t.order = without(t.order, q)
	}
}

// without removes one element, which is there.
func without[T comparable](list []T, gone T) []T {
	for i, x := range list {
		if x == gone {
			return append(list[:i], list[i+1:]...)
		}
	}
	return list
}

// network returns what counts as one address: of IPv6 the first half, for whoever has one address there has all of those.
func network(host string) string {
	a, err := netip.ParseAddr(host)
	if err != nil || a.Unmap().Is4() {
		return host
	}
	p, _ := a.WithZone("").Prefix(64)
	return p.String()
}
