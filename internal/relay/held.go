package relay

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

const (
	// batchOverhead estimates the memory of a held batch's bookkeeping.
	batchOverhead = 512
	// leastLingerShare divides the linger time for an object after a pause, so that a burst of requests still shares it.
	leastLingerShare = 10
)

// Group is the batches that are appended to one partition together.
type Group struct {
	Partition *replica.Partition
	Appends   []storage.Append
}

// Held is a copy of validated batches that wait for their append.
type Held struct {
	// Groups corresponds to the argument of Hold.
	Groups []Group

	relay    *Relay
	object   *object // nil if no batch is relayed
	places   []place // parallel to Groups
	bytes    int64
	owners   atomic.Int32 // the caller of Hold, and the object until it is uploaded
	turnsDue time.Time    // when InTurn stops waiting for earlier groups
}

// place is a group's position in an object, and in the order of its partition.
type place struct {
	section     *section // nil if the group is not relayed
	offset      int64    // of the group's payloads in the section
	own, before *turn    // before may be nil
}

// Hold copies batches, and adds those of relayed partitions to the open object. It returns nil if they do not fit into
// the relay's memory. A step of q must call Wait, InTurn for each group in order, and Release.
func (r *Relay) Hold(q *Queue, groups []Group) *Held {
	size, count := 0, 0
	for _, g := range groups {
		for i := range g.Appends {
			size, count = size+len(g.Appends[i].Batch), count+1
		}
	}
	h := &Held{relay: r, bytes: int64(size + count*batchOverhead)}
	if !r.Reserve(h.bytes) {
		r.holdFailed()
		return nil
	}
	h.owners.Store(1)
	h.Groups, h.places = make([]Group, len(groups)), make([]place, len(groups))
	copies := make([]byte, 0, size)
	for i, g := range groups {
		h.Groups[i] = Group{g.Partition, slices.Clone(g.Appends)}
		for j := range g.Appends {
			from := len(copies)
			copies = append(copies, g.Appends[j].Batch...)
			h.Groups[i].Appends[j].Batch = record.Batch(copies[from:len(copies):len(copies)])
		}
	}
	r.collect(q, h)
	return h
}

// collect adds the relayed groups to the open object, and gives each group its turn.
func (r *Relay) collect(q *Queue, h *Held) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, g := range h.Groups {
		at, followers := &h.places[i], r.targets(g.Partition)
		if r.running && len(followers) > 0 {
			if r.open == nil {
				r.openLocked()
			}
			if h.object == nil {
				h.object = r.open
				h.object.held = append(h.object.held, h)
				h.owners.Add(1)
			}
			at.section, at.offset = h.object.add(followers, g.Appends)
		}
		at.own, at.before = r.enterLocked(g.Partition, q, h.object)
	}
	if h.object != nil && h.object.size >= objectBytes {
		r.open, r.lastDue = nil, time.Now()
		close(h.object.full)
	}
}

// openLocked starts an object. Its linger time counts from the previous upload, and not from its first batch. Producers
// at their limit of requests in flight send only after responses, and would otherwise always wait for all of it.
func (r *Relay) openLocked() {
	linger := r.opts.Linger()
	r.lastDue = time.Now().Add(max(linger-time.Since(r.lastDue), linger/leastLingerShare))
	r.open = &object{due: r.lastDue, full: make(chan struct{}), ready: make(chan struct{})}
	r.unready, r.waiting = append(r.unready, r.open), append(r.waiting, r.open)
	chans.Signal(r.opened)
}

// Wait returns when the followers have staged the batches, the relay has failed, or the deadline has passed. In the
// last case, the earlier batches of the same partitions also stop waiting.
func (h *Held) Wait(deadline time.Time) {
	if !slices.ContainsFunc(h.places, func(at place) bool { return !h.relay.awaitObject(at.own.object, deadline) }) {
		return
	}
	for _, at := range h.places {
		if at.before != nil && !chans.Closed(at.before.ended) {
			h.relay.abandon(at.before.object)
		}
	}
}

// InTurn calls f, which appends or drops one of Groups, after the earlier batches of its partition and before the later ones.
func (h *Held) InTurn(group int, f func()) {
	if group == 0 {
		h.turnsDue = time.Now().Add(turnWait)
	}
	at := h.places[group]
	if at.before != nil {
		at.before.await(h.turnsDue)
	}
	at.own.queue.setAppending(time.Now())
	f()
	at.own.queue.setAppending(time.Time{})
	h.relay.leave(h.Groups[group].Partition, at.own)
}

// Append is replica.Partition.AppendLeader for one of Groups. It records the tickets of the batches that are staged.
func (h *Held) Append(group int, n *replica.Notifications) error {
	g, at := h.Groups[group], h.places[group]
	if at.section == nil || !h.object.carried.Load() || len(at.section.copies) == 0 {
		return g.Partition.AppendLeader(g.Appends, n)
	}
	l := h.relay.lockLedger(g.Partition)
	defer l.unlock()
	err := g.Partition.AppendLeader(g.Appends, n)
	l.dropBelow(g.Partition.HighWatermark())
	offset := at.offset
	for i := range g.Appends {
		a := &g.Appends[i]
		if err == nil && a.Err == nil && !a.Duplicate {
			l.add(a.Batch, h.object.id, offset, at.section.copies)
		}
		offset += int64(len(a.Batch.Payload()))
	}
	chans.Signal(h.relay.expiring)
	return err
}

// Release frees the batches.
func (h *Held) Release() {
	if h.owners.Add(-1) == 0 {
		h.relay.Unreserve(h.bytes)
	}
}
