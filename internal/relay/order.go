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
	turns  []*turn // oldest first
	newest *turn   // may have ended, if it has overtaken a blocked turn; its successors then need not wait again
}

// turn is the place of a group among the appends to its partition.
type turn struct {
	queue  *Queue        // of the group's connection
	object *object       // the group, or an earlier one, waits for it; may be nil
	direct bool          // the group is not held; see Follow
	ended  chan struct{} // closed when the group is appended or dropped
}

// await waits until the turn has ended, or until the deadline. It does not wait for a connection that is already blocked,
// because the waits for each of its partitions would add up.
func (t *turn) await(deadline time.Time) {
	if !t.queue.blocked() {
		await(t.ended, deadline)
	}
}

// enterLocked returns a new turn, and the turn before it, which may be nil. o is nil if the group is in no object.
func (r *Relay) enterLocked(p *replica.Partition, q *Queue, o *object) (own, before *turn) {
	l := r.lineOf(p)
	if l == nil {
		l = &line{}
		r.lines.Store(p, l)
	}
	before = l.newest
	if o == nil && before != nil {
		o = before.object
	}
	own = &turn{queue: q, object: o, ended: make(chan struct{})}
	l.turns, l.newest = append(l.turns, own), own
	return own, before
}

func (r *Relay) leave(p *replica.Partition, t *turn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(t.ended)
	l := r.lineOf(p)
	i := slices.Index(l.turns, t)
	copy(l.turns[1:], l.turns[:i]) // moves the earlier turns, because there are usually none
	l.turns[0], l.turns = nil, l.turns[1:]
	if len(l.turns) == 0 {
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

// Holds reports whether a direct append to a partition must call Follow first. Once the partition is no longer relayed, only
// held batches count. Direct appends could otherwise follow each other for as long as the partition is busy.
func (r *Relay) Holds(p *replica.Partition) bool {
	l := r.lineOf(p)
	if l == nil {
		return false
	}
	r.mu.Lock()
	held := slices.ContainsFunc(l.turns, func(t *turn) bool { return !t.direct })
	r.mu.Unlock()
	return held || r.Wants(p)
}

// Follow waits for the turn of direct appends to distinct partitions. The earlier batches stop waiting for the store at the
// deadline, or immediately if one of the partitions is no longer relayed. The caller must call done after its appends.
// overtakes reports that a blocked connection, which may be the caller's, still has earlier batches.
func (r *Relay) Follow(partitions []*replica.Partition, deadline time.Time) (done func(), overtakes bool) {
	q := &Queue{} // the caller's queue continues meanwhile
	places, o := r.enterDirect(partitions, q)
	if slices.ContainsFunc(partitions, func(p *replica.Partition) bool { return !r.Wants(p) }) || !r.awaitObject(o, deadline) {
		r.abandon(o)
	}
	due := time.Now().Add(turnWait)
	for i, at := range places {
		if at.before != nil {
			at.before.await(due)
		}
		overtakes = overtakes || !r.isOldest(partitions[i], at.own)
	}
	q.setAppending(time.Now())
	return func() {
		for i, at := range places {
			r.leave(partitions[i], at.own)
		}
	}, overtakes
}

// enterDirect takes a turn in each partition, and returns the newest object for which they wait, or nil.
func (r *Relay) enterDirect(partitions []*replica.Partition, q *Queue) (places []place, newest *object) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range partitions {
		own, before := r.enterLocked(p, q, nil)
		places = append(places, place{own: own, before: before})
		if slices.Index(r.unready, own.object) > slices.Index(r.unready, newest) {
			newest = own.object
		}
	}
	for _, at := range places {
		at.own.object, at.own.direct = newest, true
	}
	return places, newest
}

func (r *Relay) isOldest(p *replica.Partition, t *turn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lineOf(p).turns[0] == t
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
