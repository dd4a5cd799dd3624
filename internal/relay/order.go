package relay

import (
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/replica"
)

// A partition's batches are appended in the order in which the leader has read them, whichever connection they came from.
// Some clients spread one producer's requests over several connections, and a restarted producer has a new one.

// turnWait bounds the wait for an earlier append that no longer waits for the store. Its connection may be blocked by the
// disk of another partition. The connection's own order does not depend on this wait.
const turnWait = time.Second

// line has the turns of a partition that have not ended. The relay's mu guards it.
type line struct {
	turns  int
	newest *turn
}

// turn is the place of a held group among the appends to its partition.
type turn struct {
	object *object       // the group, or an earlier one, waits for it; may be nil
	ended  chan struct{} // closed when the group is appended or dropped
}

// enterLocked returns a new turn, and the turn before it, which may be nil. o is nil if the group is in no object.
func (r *Relay) enterLocked(p *replica.Partition, o *object) (own, before *turn) {
	l := r.lineOf(p)
	if l == nil {
		l = &line{}
		r.lines.Store(p, l)
	}
	before = l.newest
	if o == nil && before != nil {
		o = before.object
	}
	l.turns, l.newest = l.turns+1, &turn{o, make(chan struct{})}
	return l.newest, before
}

func (r *Relay) leave(p *replica.Partition, t *turn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(t.ended)
	l := r.lineOf(p)
	l.turns--
	if l.turns == 0 {
		r.lines.Delete(p)
	}
}

func (r *Relay) lineOf(p *replica.Partition) *line {
	found, ok := r.lines.Load(p)
	if !ok {
		return nil
	}
	return found.(*line)
}

// Holds reports whether batches of a partition wait for their append.
func (r *Relay) Holds(p *replica.Partition) bool { return r.lineOf(p) != nil }

// Follow waits until the held batches of a partition are appended, so that a direct append does not overtake them. They
// stop waiting for the store at the deadline, or immediately if the partition is no longer relayed.
func (r *Relay) Follow(p *replica.Partition, deadline time.Time) {
	r.mu.Lock()
	var newest *turn
	if l := r.lineOf(p); l != nil {
		newest = l.newest
	}
	r.mu.Unlock()
	if newest == nil {
		return
	}
	if !r.Wants(p) || !r.awaitObject(newest.object, deadline) {
		r.abandon(newest.object)
	}
	await(newest.ended, time.Now().Add(turnWait))
}

// awaitObject reports whether an object, which may be nil, is ready by the deadline.
func (r *Relay) awaitObject(o *object, deadline time.Time) bool {
	if o == nil || await(o.ready, deadline) {
		return true
	}
	r.waitFailed()
	return false
}

// await reports whether a channel is closed by the deadline.
func await(c <-chan struct{}, deadline time.Time) bool {
	if chans.Closed(c) {
		return true
	}
	late := time.NewTimer(time.Until(deadline))
	defer late.Stop()
	select {
	case <-c:
		return true
	case <-late.C:
		return false
	}
}

// abandon makes an object, which may be nil, and all earlier ones ready. Batches that are not staged yet travel directly.
func (r *Relay) abandon(o *object) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o != nil && o == r.open {
		r.open, r.lastDue = nil, time.Now()
	}
	for range slices.Index(r.unready, o) + 1 {
		r.releaseOldestLocked()
	}
}

// finish records that an object's transfer has ended, and makes those objects ready that follow no unfinished one.
func (r *Relay) finish(o *object) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o.carried.Store(true)
	for len(r.unready) > 0 && r.unready[0].carried.Load() {
		r.releaseOldestLocked()
	}
}

func (r *Relay) releaseOldestLocked() {
	close(r.unready[0].ready)
	r.unready = slices.Delete(r.unready, 0, 1)
}
