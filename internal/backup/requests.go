package backup

import (
	"context"
	"sync"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// requests are the calls of "backup create" that wait for the coordinator on this node.
type requests struct {
	added chan struct{} // capacity 1

	mu      sync.Mutex
	open    bool     // this node is the coordinator
	next    *request // joined by new calls
	taken   []*request
	waiting int
}

// request is shared by the calls that arrive between two attempts.
type request struct {
	done  chan struct{}
	point metadata.BackupPoint
	err   error
}

// await returns a point whose cut follows the call. The request outlasts ctx, so that a large upload continues.
func (q *requests) await(ctx context.Context) (metadata.BackupPoint, error) {
	r := q.join()
	if r == nil {
		return metadata.BackupPoint{}, errNotCoordinator
	}
	defer q.leave()
	chans.Signal(q.added)
	select {
	case <-r.done:
		return r.point, r.err
	case <-ctx.Done():
		return metadata.BackupPoint{}, ctx.Err()
	}
}

func (q *requests) join() *request {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.open {
		return nil
	}
	if q.next == nil {
		q.next = &request{done: make(chan struct{})}
	}
	q.waiting++
	return q.next
}

func (q *requests) leave() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting--
}

// take assigns the requests so far to the attempt that is about to start, and reports whether there are any.
func (q *requests) take() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next != nil {
		q.taken, q.next = append(q.taken, q.next), nil
	}
	return len(q.taken) > 0
}

// finish ends the taken requests.
func (q *requests) finish(p metadata.BackupPoint, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range q.taken {
		r.point, r.err = p, err
		close(r.done)
	}
	q.taken = nil
}

// dropAbandoned forgets the taken requests if nobody waits for them.
func (q *requests) dropAbandoned() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting == 0 {
		q.taken = nil
	}
}

// accept lets calls wait until the returned function fails them.
func (q *requests) accept() (stop func()) {
	set := func(open bool) {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.open = open
	}
	set(true)
	return func() {
		set(false)
		q.take()
		q.finish(metadata.BackupPoint{}, errNotCoordinator)
	}
}
