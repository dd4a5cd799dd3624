package fetch

import (
	"errors"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/replica"
)

// maxLimitWait bounds the delay of ErrSessionLimit, which keeps a rejected client from retrying in a tight loop.
const maxLimitWait = time.Second

// operation is a request in progress.
type operation struct {
	s        *session
	conn     *Conn
	response Response
	indexes  map[PartitionID]int // in response.Partitions
	commits  []*commit           // by the same index

	// These are set if the request fetches records.
	fetch     Fetch
	authorize func(topic metadata.ID) error
	deadline  time.Time
	order     []PartitionID
	turn      int
	wake      signal
	failed    int  // partitions with a fetch error
	moved     bool // one of them has another leader
}

// Serve applies a request to its session without blocking. It calls respond once, from any goroutine, after the
// acknowledgements are committed and the fetch has records or has timed out.
func (m *Manager) Serve(conn *Conn, q *Request, respond func(Response)) {
	var op *operation
	s, err := m.session(conn, q)
	if err == nil {
		op, err = s.begin(conn, q)
	}
	switch {
	case errors.Is(err, ErrSessionLimit):
		wait := min(q.Fetch.MaxWait, maxLimitWait)
		m.spawn(func() {
			_ = clock.Sleep(m.ctx, wait)
			respond(Response{Err: err})
		})
	case err != nil:
		respond(Response{Err: err})
	default:
		m.spawn(func() {
			op.awaitCommits()
			if len(op.order) > 0 {
				op.awaitRecords()
			}
			respond(op.response)
		})
	}
}

// begin performs the steps that must happen in the order of the requests.
func (s *session) begin(conn *Conn, q *Request) (*operation, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.advanceLocked(q); err != nil {
		return nil, err
	}
	s.settings.refresh(&s.m.o, s.group)
	op := &operation{s: s, conn: conn, response: Response{LockDuration: s.settings.LockDuration}, indexes: map[PartitionID]int{}}
	op.acknowledge(q)
	switch {
	case q.Epoch == CloseEpoch:
		s.closeLocked(true)
	case q.Fetch != nil:
		s.updateLocked(q)
		if !q.Renewing && len(s.order) > 0 {
			op.fetch, op.authorize, op.deadline = *q.Fetch, q.Authorize, time.Now().Add(q.Fetch.MaxWait)
			op.order, op.turn, op.wake = s.order, s.turn, newSignal()
			s.setWaiting(op)
		} else {
			s.setWaiting(nil)
		}
	}
	return op, nil
}

// index returns the place of a partition in the response, and adds it if necessary.
func (op *operation) index(id PartitionID) int {
	i, ok := op.indexes[id]
	if !ok {
		i = len(op.response.Partitions)
		op.indexes[id] = i
		op.response.Partitions = append(op.response.Partitions, PartitionResponse{PartitionID: id})
	}
	return i
}

func (op *operation) result(id PartitionID) *PartitionResponse {
	i := op.index(id)
	return &op.response.Partitions[i]
}

// acknowledge applies the request's acknowledgements. A repeated partition has one result, so its
// acknowledgements succeed or fail together.
func (op *operation) acknowledge(q *Request) {
	acks := make([][]delivery.Ack, len(q.Partitions))
	for _, p := range q.Partitions {
		i := op.index(p.PartitionID)
		acks[i] = append(acks[i], p.Acks...)
	}
	op.commits = make([]*commit, len(op.response.Partitions))
	for i := range op.commits {
		if r := &op.response.Partitions[i]; len(acks[i]) > 0 || q.Fetch == nil {
			op.commits[i], r.AckErr = op.s.acknowledgeLocked(q, r.PartitionID, acks[i])
		}
	}
}

func (op *operation) awaitCommits() {
	for i, c := range op.commits {
		if c != nil {
			<-c.done
			op.response.Partitions[i].AckErr = c.err
		}
	}
}

// awaitRecords acquires records, and waits while there are too few. An error of one partition does not end the
// wait unless the client can act on it, because the client would repeat the request immediately.
func (op *operation) awaitRecords() {
	defer op.s.waiting.CompareAndSwap(op, nil)
	var timeout <-chan time.Time
	for op.s.waiting.Load() == op && !op.conn.Expired() {
		left := time.Until(op.deadline)
		if (left <= 0 || op.hasMinBytes()) && op.acquire() {
			return
		}
		if left <= 0 || op.moved || op.failed == len(op.order) {
			return
		}
		if timeout == nil {
			timeout = time.After(left)
		}
		select {
		case <-op.wake:
		case <-timeout:
		case <-op.s.m.ctx.Done():
			return
		}
	}
}

// partition returns a partition that the fetch may read, or nil.
func (op *operation) partition(id PartitionID) *partition {
	if i, ok := op.indexes[id]; ok && op.response.Partitions[i].FetchErr != nil {
		return nil
	}
	var p *partition
	err := op.authorize(id.Topic)
	if err == nil {
		p, err = op.s.partition(id)
	}
	if err != nil {
		op.fail(id, err)
		return nil
	}
	return p
}

func (op *operation) fail(id PartitionID, err error) {
	op.result(id).FetchErr = err
	// After these errors the fetch waits, so that the client does not retry in a tight loop.
	if !errors.Is(err, ErrMemoryLimit) && !errors.Is(err, replica.ErrRemote) {
		op.failed++
	}
	op.moved = op.moved || errors.Is(err, replica.ErrNotLeader) || errors.Is(err, replica.ErrFencedLeaderEpoch)
}

func (op *operation) hasMinBytes() bool {
	missing := op.fetch.MinBytes
	return missing <= 1 || slices.ContainsFunc(op.order, func(id PartitionID) bool {
		if p := op.partition(id); p != nil {
			missing -= p.available(op.s, missing)
		}
		return missing <= 0
	})
}

// acquire tries each partition once, and reports whether any had records. The next fetch starts after the first
// partition that had some, so a backlog in one cannot starve the others.
func (op *operation) acquire() (found bool) {
	f := &op.fetch
	d := demand{
		Demand:   delivery.Demand{Owner: op.s.owner, MaxRecords: f.MaxRecords, Strict: f.Strict, BatchSize: f.BatchSize},
		maxBytes: f.MaxBytes, minOne: true,
	}
	for i := range op.order {
		at := (op.turn + i) % len(op.order)
		id := op.order[at]
		p := op.partition(id)
		if p == nil || d.MaxRecords <= 0 {
			continue
		}
		got, err := p.acquire(op.s, d)
		if got.postponed {
			got, err = p.acquire(op.s, d)
		}
		switch {
		case err != nil:
			op.fail(id, err)
		case got.retry:
			op.wake.notify()
		case got.Records > 0:
			r := op.result(id)
			r.Records, r.Acquired = got.batches, got.Ranges
			if !found {
				op.s.setTurn(at + 1)
			}
			found, d.minOne = true, false
			d.MaxRecords -= got.Records
			d.maxBytes -= got.batches.Len
			if d.maxBytes <= 0 || got.Suspect {
				d.MaxRecords = 0
			}
		}
	}
	return found
}
