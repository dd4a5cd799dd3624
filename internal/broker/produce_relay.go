package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/relay"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

// The batches of a topic with zone.relay.enable are validated as usual, but appended only after they have passed
// through the object store (package relay). The reader continues meanwhile. The connection's queue appends them and
// starts the waits for their responses. While it is busy, the batches of all topics join it, and other requests wait
// for it, so that the connection's order is kept.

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
	closed chan struct{} // created for the first held batches, and closed when the reader has exited
}

// close appends the held batches without waiting for the store. Their producer may reconnect or restart immediately,
// and they would otherwise follow its newer records.
func (d *delayed) close() {
	if d.closed != nil {
		close(d.closed)
		d.queue.Wait()
	}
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

// terms returns the terms of each pending request.
func (p *pendingProduce) terms() []terms {
	all := make([]terms, p.numRequests)
	for i := range all {
		all[i] = terms{p.requests[i].body.Acks, p.start.Add(p.requests[i].timeout())}
	}
	return all
}

// holdGroups leaves the pending groups to the queue, if one of them is relayed or earlier ones are still held.
// Otherwise it returns false, and the caller appends them.
func (s *session) holdGroups() bool {
	p, r := s.pending, s.broker.opts.Relay
	groups := p.groups[:p.numGroups]
	if r == nil || len(groups) == 0 {
		return false
	}
	if !slices.ContainsFunc(groups, func(g appendGroup) bool { return r.Wants(g.partition) }) && !s.delayed.queue.Busy() {
		return false
	}
	batches := make([]relay.Group, len(groups))
	for i, g := range groups {
		batches[i] = relay.Group{Partition: g.partition, Appends: g.appends}
	}
	held := r.Hold(batches)
	if held == nil {
		s.followHeld(groups)
		return false
	}
	h := &heldGroups{errs: make([]error, len(groups)), terms: p.terms()}
	for i := range groups {
		g := &groups[i]
		h.groups = append(h.groups, appendGroup{g.partition, held.Groups[i].Appends, slices.Clone(g.origins)})
		clear(g.appends)
		g.partition = nil
	}
	shortest := slices.MinFunc(h.terms, func(a, b terms) int { return a.expires.Compare(b.expires) }).expires.Sub(p.start)
	p.held = append(p.held, h)
	deadline := p.start.Add(shortest / 2) // the other half remains for replicating the batches directly
	if s.delayed.closed == nil {
		s.delayed.closed = make(chan struct{})
	}
	s.delayed.queue.Add(func() {
		defer held.Release()
		held.Wait(deadline, s.delayed.closed)
		s.awaitOpen(h.groups)
		s.appendHeld(held, h)
	})
	return true
}

// followHeld prepares the direct append of groups for which the relay has no memory. They wait for the held batches,
// and are then as late as those.
func (s *session) followHeld(groups []appendGroup) {
	p, began := s.pending, time.Now()
	if !s.awaitHeld() {
		return
	}
	s.awaitOpen(groups)
	p.remote += time.Since(began)
	conditions, closed := p.terms(), s.client.HungUp()
	for i := range groups {
		g := &groups[i]
		if err := s.checkGroup(g, conditions, closed); err != nil {
			s.recordResults(p.requests, g, err)
			g.appends = g.appends[:0]
		}
	}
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
	for i := range groups {
		_ = groups[i].partition.WaitOpen(ctx) // after a timeout, checkGroup rejects the group
	}
}

// appendHeld appends held batches, except those whose conditions no longer hold. It runs on the queue.
func (s *session) appendHeld(held *relay.Held, h *heldGroups) {
	var notify replica.Notifications
	defer notify.Send()
	closed := chans.Closed(s.delayed.closed) || s.client.HungUp()
	for i := range h.groups {
		g := &h.groups[i]
		h.errs[i] = s.checkGroup(g, h.terms, closed)
		if h.errs[i] == nil && len(g.appends) > 0 {
			h.errs[i] = held.Append(i, &notify)
		}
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
	}
	times := p.times()
	s.delayed.queue.Add(func() {
		for _, h := range held {
			for i := range h.groups {
				s.recordResults(requests, &h.groups[i], h.errs[i])
			}
		}
		for i := range requests {
			s.respondLate(requests[i:i+1], slots[i], times)
		}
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
	if c := s.awaitAcks(request, slot, times, r.timeout()-time.Since(times.start)); c != nil {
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
