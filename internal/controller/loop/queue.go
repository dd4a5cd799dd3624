package loop

import (
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// queueBounds is how many commands of each class may wait. The bound for urgent commands is only a safeguard,
// because they come from the controller and the brokers, never from clients.
var queueBounds = [controller.Classes]int{controller.ClassUrgent: 1 << 16, controller.ClassBroker: 4096, controller.ClassClient: 1000}

// requestKey is a RequestId as a map key.
type requestKey struct {
	node        int32
	incarnation [16]byte
	sequence    uint64
}

func keyOf(cmd *clusterv1.Command) (requestKey, bool) {
	id := cmd.GetRequestId()
	if id == nil {
		return requestKey{}, false
	}
	k := requestKey{node: id.Node, sequence: id.Sequence}
	copy(k.incarnation[:], id.Incarnation)
	return k, true
}

// job is a queued or running command. A goroutine that needs the outcome waits for done, and then reads ans and
// err.
type job struct {
	cmd   *clusterv1.Command
	class controller.Class

	done     chan struct{}
	response *clusterv1.Answer // set before done is closed; nil with an error
	err      error
}

// queue holds the commands that wait for the controller. It is open while this node is the active controller. A
// closed queue rejects commands.
//
// gRPC handlers and the background tasks add commands, and the loop removes them.
type queue struct {
	wake chan struct{} // capacity 1; signals that a job was added

	mu        sync.Mutex
	accepting bool
	waiting   [controller.Classes][]*job
	postponed *job // the job that did not fit into the last entry; it is also in waiting
	// byRequest has every job with a RequestId, from put to finish. A retry that arrives
	// while the first try is queued or proposed waits for the same outcome.
	byRequest map[requestKey]*job
}

func newQueue() *queue {
	return &queue{wake: make(chan struct{}, 1), byRequest: make(map[requestKey]*job)}
}

// put queues cmd, and returns the job to wait for. If an earlier attempt of the same command is still pending,
// it returns that job.
func (q *queue) put(cmd *clusterv1.Command) (*job, error) {
	c := controller.TraitsOf(cmd).Class
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.accepting {
		return nil, ErrNotController
	}
	key, named := keyOf(cmd)
	if named {
		if j, ok := q.byRequest[key]; ok {
			return j, nil
		}
	}
	if len(q.waiting[c]) >= queueBounds[c] {
		return nil, errOverloaded
	}
	j := &job{cmd: cmd, class: c, done: make(chan struct{})}
	q.waiting[c] = append(q.waiting[c], j)
	if named {
		q.byRequest[key] = j
	}
	chans.Signal(q.wake)
	return j, nil
}

// repair queues a command that runs all elections that are due.
func (q *queue) repair() {
	_, _ = q.put(&clusterv1.Command{Kind: &clusterv1.Command_RepairPartitions{RepairPartitions: &clusterv1.RepairPartitions{}}})
}

// pop removes and returns the first job of class c, or nil.
func (q *queue) pop(c controller.Class) *job {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting[c]) == 0 {
		return nil
	}
	j := q.waiting[c][0]
	q.waiting[c][0] = nil
	q.waiting[c] = q.waiting[c][1:]
	return j
}

// popPostponed removes and returns the postponed job, or nil if there is none in the queue.
func (q *queue) popPostponed() *job {
	q.mu.Lock()
	defer q.mu.Unlock()
	j := q.postponed
	q.postponed = nil
	if j == nil {
		return nil
	}
	at := slices.Index(q.waiting[j.class], j)
	if at < 0 {
		return nil
	}
	q.waiting[j.class] = slices.Delete(q.waiting[j.class], at, at+1)
	return j
}

// postpone requeues a job that did not fit into the entry, and marks it for popPostponed.
func (q *queue) postpone(j *job) {
	q.mu.Lock()
	q.postponed = j
	q.mu.Unlock()
	q.pushFront(j)
}

// pushFront returns a job to the front of its class. If the queue is closed, it fails the job instead.
func (q *queue) pushFront(j *job) {
	q.mu.Lock()
	accepting := q.accepting
	if accepting {
		q.waiting[j.class] = append([]*job{j}, q.waiting[j.class]...)
	}
	q.mu.Unlock()
	if !accepting {
		q.finish(j, nil, ErrNotController)
	}
}

// finish sets the outcome of a job and wakes the goroutines that wait for it.
func (q *queue) finish(j *job, response *clusterv1.Answer, err error) {
	q.mu.Lock()
	if key, ok := keyOf(j.cmd); ok && q.byRequest[key] == j {
		delete(q.byRequest, key)
	}
	q.mu.Unlock()
	j.response, j.err = response, err
	close(j.done)
}

// depth returns how many jobs of class c wait.
func (q *queue) depth(c controller.Class) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting[c])
}

// empty reports whether no job is waiting.
func (q *queue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, w := range q.waiting {
		if len(w) > 0 {
			return false
		}
	}
	return true
}

// onlyReports reports whether there are waiting jobs and all of them are brokers' reports
// about their logs (AssignDirectories).
func (q *queue) onlyReports() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for c, w := range q.waiting {
		if controller.Class(c) != controller.ClassBroker && len(w) > 0 {
			return false
		}
	}
	for _, j := range q.waiting[controller.ClassBroker] {
		if _, ok := j.cmd.Kind.(*clusterv1.Command_AssignDirectories); !ok {
			return false
		}
	}
	return len(q.waiting[controller.ClassBroker]) > 0
}

// open lets the queue accept commands.
func (q *queue) open() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.accepting = true
}

// close makes the queue reject commands, and finishes the waiting jobs with err.
func (q *queue) close(err error) {
	q.mu.Lock()
	q.accepting = false
	var left []*job
	for c := range q.waiting {
		left = append(left, q.waiting[c]...)
		q.waiting[c] = nil
	}
	q.mu.Unlock()
	for _, j := range left {
		q.finish(j, nil, err)
	}
}
