package broker

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/relay"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

// The batches of a topic with zone.relay.enable are validated as usual, but appended only after they have passed
// through the object store (package relay). The reader continues meanwhile. The connection's queue appends them and
// starts the waits for their responses. Requests of other APIs wait for it. The batches of other
// partitions do not, because the client's next batch for such a partition could overtake them on another connection.

var (
	errHeldTooLong  = errors.New("the request timed out before its records were appended")
	errProducerLeft = errors.New("the connection closed before its transactional records were appended")
)

// The estimated memory of a deferred request, in bytes per request and per partition.
const (
	requestOverhead = 1536
	resultOverhead  = 128
)

// delayed is the part of a session that concerns held batches.
type delayed struct {
	queue  relay.Queue
	closed atomic.Bool // the reader has exited
}

// heldGroups is what one call of appendGroups has left to the queue.
type heldGroups struct {
	groups []appendGroup // with the results, after the queue has appended them
	errs   []error       // parallel to groups
	terms  []terms       // parallel to the requests that were pending
}

// terms are the conditions under which the held batches of a request are appended.
type terms struct {
	acks    int16
	expires time.Time
}

// served returns when the timeouts of the requests start. As in Kafka, that excludes their time in the read buffer, where a
// quota can keep them for longer than any timeout.
func (t produceTimes) served() time.Time { return t.start.Add(t.queue) }

// terms returns the terms of each pending request.
func (p *pendingProduce) terms() []terms {
	all := make([]terms, p.numRequests)
	for i := range all {
		all[i] = terms{p.requests[i].body.Acks, p.times().served().Add(p.requests[i].timeout())}
	}
	return all
}

// deadline returns when the pending requests stop waiting for the store. The other half of the shortest timeout remains for
// replicating the batches directly.
func (p *pendingProduce) deadline() time.Time {
	shortest := p.requests[0].timeout()
	for i := range p.requests[:p.numRequests] {
		shortest = min(shortest, p.requests[i].timeout())
	}
	return p.times().served().Add(shortest / 2)
}

// holdGroups leaves the relayed groups to the queue, and empties them. The caller appends the other pending groups, and
// then calls done unless it is nil.
func (s *session) holdGroups() (done func()) {
	p, r := s.pending, s.broker.opts.Relay
	if r == nil {
		return nil
	}
	var relayed []*appendGroup
	for i := range p.groups[:p.numGroups] {
		if g := &p.groups[i]; len(g.appends) > 0 && r.Wants(g.partition) {
			relayed = append(relayed, g)
		}
	}
	if len(relayed) > 0 {
		s.hold(relayed)
	}
	return s.followHeld(p.groups[:p.numGroups])
}

// hold moves the batches of groups to the queue, unless the relay has no memory for them.
func (s *session) hold(groups []*appendGroup) {
	batches := make([]relay.Group, len(groups))
	for i, g := range groups {
		batches[i] = relay.Group{Partition: g.partition, Appends: g.appends}
	}
	held := s.broker.opts.Relay.Hold(&s.delayed.queue, batches)
	if held == nil {
		return
	}
	p := s.pending
	h, deadline := &heldGroups{errs: make([]error, len(groups)), terms: p.terms()}, p.deadline()
	for i, g := range groups {
		h.groups = append(h.groups, appendGroup{partition: g.partition, appends: held.Groups[i].Appends, origins: slices.Clone(g.origins)})
		clear(g.appends)
		g.appends = g.appends[:0]
	}
	p.held = append(p.held, h)
	s.delayed.queue.Add(func() {
		defer held.Release()
		held.Wait(deadline)
		s.awaitOpen(h.groups)
		s.appendHeld(held, h)
	})
}

// followHeld prepares the direct append of groups. If their partitions have held batches, because the relay has just stopped
// or has no more memory, the groups wait for those batches, and are then as late.
func (s *session) followHeld(groups []appendGroup) (done func()) {
	p, r := s.pending, s.broker.opts.Relay
	var partitions []*replica.Partition
	for _, g := range groups {
		if len(g.appends) > 0 && r.Holds(g.partition) {
			partitions = append(partitions, g.partition)
		}
	}
	if len(partitions) == 0 {
		return nil
	}
	began := time.Now()
	s.Waits()
	done, overtakes := r.Follow(partitions, p.deadline())
	if overtakes {
		s.awaitHeld()
	}
	s.awaitOpen(groups)
	p.remote, s.wall = p.remote+time.Since(began), 0
	conditions, closed := p.terms(), s.client.HungUp()
	for i := range groups {
		g := &groups[i]
		err := s.checkGroup(g, conditions, closed)
		if g.partition.RetryAfterMove(s.broker.ctx, err, g.appends, &p.notify) {
			err = s.checkGroup(g, conditions, closed)
		}
		if err != nil {
			s.recordResults(p.requests, g, err)
			g.appends = g.appends[:0]
		}
	}
	return done
}

// awaitHeld blocks the reader until the connection's held batches are appended. It reports whether there were any.
func (s *session) awaitHeld() bool {
	if !s.delayed.queue.Busy() {
		return false
	}
	s.Waits()
	s.delayed.queue.Wait()
	s.wall = 0
	return true
}

// awaitOpen lets late groups wait for a leader epoch that has started meanwhile, as afterOpening does for a new request.
func (s *session) awaitOpen(groups []appendGroup) {
	if !slices.ContainsFunc(groups, func(g appendGroup) bool { return g.partition.Opening() }) {
		return
	}
	ctx, cancel := context.WithTimeout(s.broker.ctx, openWait)
	defer cancel()
	for _, g := range groups {
		// Waiting for a move during the group's turn would let other connections overtake it.
		if g.partition.WaitOpen(ctx) != nil && len(g.appends) > 0 {
			g.partition.AwaitMove(s.broker.ctx, g.appends[0].Batch, new(replica.Notifications)) // after a timeout, checkGroup rejects the group
		}
	}
}

// appendHeld appends held batches, except those whose conditions no longer hold. It runs on the queue.
func (s *session) appendHeld(held *relay.Held, h *heldGroups) {
	var notify replica.Notifications
	defer notify.Send()
	closed := s.delayed.closed.Load() || s.client.HungUp()
	for i := range h.groups {
		g := &h.groups[i]
		attempt := func() error {
			if err := s.checkGroup(g, h.terms, closed); err != nil {
				return err
			}
			g.tenure = g.partition.Tenure()
			return held.Append(i, &notify)
		}
		held.InTurn(i, func() {
			h.errs[i] = attempt()
			if g.partition.RetryAfterMove(s.broker.ctx, h.errs[i], g.appends, &notify) {
				h.errs[i] = attempt()
			}
		})
	}
}

// checkGroup returns an error if a late group must be dropped. It is dropped as a whole, because later batches must not
// overtake one that their producer sends again.
func (s *session) checkGroup(g *appendGroup, conditions []terms, closed bool) error {
	for i := range g.appends {
		if err := s.checkHeld(g.partition, &g.appends[i], conditions[g.origins[i].request], closed); err != nil {
			reserveSequence(g.partition, g.appends[0].Batch)
			return err
		}
	}
	return nil
}

// checkHeld returns an error if a held batch must not be appended anymore. Its producer may have continued on another
// connection, and a late transactional batch could then become part of the next transaction.
func (s *session) checkHeld(p *replica.Partition, a *storage.Append, t terms, closed bool) error {
	switch {
	case closed && a.Batch.IsTransactional():
		return errProducerLeft
	case t.acks != acksNone && time.Now().After(t.expires):
		return errHeldTooLong
	}
	return s.checkLeader(p, t.acks)
}

// respondAfterHeld responds to the pending requests once the queue has appended their held batches.
func (s *session) respondAfterHeld(pending []produceRequest) {
	p := s.pending
	held, requests, slots := p.held, make([]produceRequest, len(pending)), make([]*listener.Slot, len(pending))
	p.held = nil
	for i := range pending {
		requests[i] = pending[i].detach()
		slots[i] = s.admitLate(&requests[i])
		requests[i].watchCommits()
	}
	times := p.times()
	s.delayed.queue.Add(func() {
		for _, h := range held {
			for i := range h.groups {
				s.recordResults(requests, &h.groups[i], h.errs[i])
			}
		}
		for i := range requests {
			requests[i].dropCommitted()
			s.respondLate(requests[i:i+1], slots[i], times)
		}
	})
}

// respondBehindHeld responds to pending requests that have no held batches, but whose responses follow those of such
// requests. They are admitted in the same way, so that they do not stall the reader.
func (s *session) respondBehindHeld(pending []produceRequest) {
	for i := range pending {
		request := []produceRequest{pending[i].detach()}
		s.respondLate(request, s.admitLate(&request[0]), s.pending.times())
	}
}

// commitWatch records that a batch was committed while its request waited for held ones. A later leader change must not
// fail that batch, because a producer without idempotence would write it again.
type commitWatch struct{ committed atomic.Bool }

// Reached implements replica.Waiter.
func (w *commitWatch) Reached(p *replica.Partition, _ int64, err error) replica.Flusher {
	w.committed.Store(err == nil && p.StillInSync())
	return nil
}

// watchCommits watches the batches of a request that are already appended. The caller must call dropCommitted later.
func (r *produceRequest) watchCommits() {
	for i := range r.targets {
		t := &r.targets[i]
		t.commit = new(commitWatch)
		if t.tenure.Await(t.offset, true, t.commit) {
			t.commit.Reached(t.partition, t.offset, nil)
		}
	}
}

// dropCommitted ends the watches, and removes the targets for which the response no longer needs to wait.
func (r *produceRequest) dropCommitted() {
	r.targets = slices.DeleteFunc(r.targets, func(t target) bool {
		if t.commit == nil {
			return false
		}
		t.partition.Cancel(t.commit)
		return t.commit.committed.Load()
	})
}

// admitLate returns the slot for a request with held batches, or nil with acks=0. A connection may have many such
// requests in flight, as long as the relay's memory covers them.
func (s *session) admitLate(r *produceRequest) *listener.Slot {
	if n := int64(requestOverhead + resultOverhead*len(r.results)); s.broker.opts.Relay.Reserve(n) {
		r.reserved = n
	}
	if r.body.Acks == acksNone {
		return nil
	}
	s.cadence.request(s.pending.start, 0)
	if r.reserved == 0 {
		return s.client.Defer()
	}
	return s.client.DeferSmall(len(r.results))
}

// unreserve releases the memory that admitLate has reserved.
func (s *session) unreserve(n int64) {
	if n > 0 {
		s.broker.opts.Relay.Unreserve(n)
	}
}

// respondLate starts the wait for the response to one request. slot is nil with acks=0.
func (s *session) respondLate(request []produceRequest, slot *listener.Slot, times produceTimes) {
	r := &request[0]
	if slot == nil {
		s.unreserve(r.reserved)
		s.broker.Responded(&listener.Timing{Key: produceKey, Requests: 1, Queue: times.queue, Local: times.local}, times.queue+times.local)
		if r.rejected != nil {
			s.client.Close(r.rejected)
		}
		return
	}
	if c := s.awaitAcks(request, slot, times, r.timeout()-time.Since(times.served())); c != nil {
		c.Flush()
	}
}

// detach returns a copy of the request that has what its response needs, and refers to neither the frame nor the pool.
func (r *produceRequest) detach() produceRequest {
	return produceRequest{
		correlationID: r.correlationID, throttle: r.throttle, rejected: r.rejected, body: r.body.CloneWithoutRecords(),
		results: slices.Clone(r.results), targets: slices.Clone(r.targets), endpoints: slices.Clone(r.endpoints),
	}
}
