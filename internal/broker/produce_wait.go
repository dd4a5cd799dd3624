package broker

import (
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/wire"
)

// leastWait is the minimum time that a Produce waits for its acknowledgment. In Kafka the client's timeout does
// not apply to the write to the leader's own log, so some clients send 0, or less than a disk may need.
const leastWait = time.Second

// timeout returns how long the request may wait for its acknowledgment.
func (r *produceRequest) timeout() time.Duration {
	return max(time.Duration(r.body.TimeoutMillis)*time.Millisecond, leastWait)
}

// produceTimes has the pendingProduce fields of the same names.
type produceTimes struct {
	start        time.Time
	queue, local time.Duration
}

func (p *pendingProduce) times() produceTimes { return produceTimes{p.start, p.queue, p.local} }

// respondToProduce responds to the pending requests in order, either immediately or through a deferred slot.
// Consecutive requests to the same partitions with the same acks and timeout share a slot and a wait.
func (s *session) respondToProduce(requests []produceRequest) {
	silent := 0
	for i := 0; i < len(requests); {
		r := &requests[i]
		switch {
		case r.body.Acks == acksNone:
			silent++
			if r.rejected != nil {
				s.client.Close(r.rejected) // the only way to notify the client, because there is no response
			}
			i++
		case s.acknowledged(r):
			out := s.client.Out()
			n := len(out)
			out = r.encode(out)
			s.client.SetOut(out)
			s.pending.responded++
			s.pending.out += len(out) - n
			i++
		default:
			n := 1
			for i+n < len(requests) && requests[i+n].waitsLike(r) {
				n++
			}
			s.timeProduce()
			s.deferResponses(requests[i : i+n])
			i += n
		}
	}
	s.timeProduce()
	if silent > 0 {
		p := s.pending
		s.broker.Responded(&listener.Timing{Key: produceKey, Requests: silent, Queue: p.queue, Local: p.local}, p.queue+p.local)
	}
}

// timeProduce records the timing of the requests that got an immediate response.
func (s *session) timeProduce() {
	p := s.pending
	if p.responded == 0 {
		return
	}
	s.client.Time(listener.Timing{Key: produceKey, Requests: p.responded, Bytes: p.out, Read: p.start, Queue: p.queue, Local: p.local, Remote: p.remote})
	p.responded, p.out = 0, 0
}

func (r *produceRequest) encode(dst []byte) []byte {
	start := len(dst)
	dst = wire.BeginResponse(dst, produceKey, r.body.Version, r.correlationID)
	dst = wire.AppendProduceResponse(dst, &r.body, r.results, r.throttle, r.endpoints)
	wire.EndResponse(dst, start, 0)
	return dst
}

// acknowledged reports whether all records of the request already satisfy its acks setting.
func (s *session) acknowledged(r *produceRequest) bool {
	all := r.body.Acks == acksAll
	for i := range r.targets {
		t := &r.targets[i]
		if !t.tenure.Acknowledged(t.offset, all) || all && !t.partition.StillInSync() {
			return false
		}
	}
	return true
}

// waitsLike reports whether two requests can share a wait. They need the same partitions, so that neither waits
// for a partition that it did not write to.
func (r *produceRequest) waitsLike(o *produceRequest) bool {
	return r.body.Acks == o.body.Acks && r.body.TimeoutMillis == o.body.TimeoutMillis &&
		slices.EqualFunc(r.targets, o.targets, func(a, b target) bool { return a.partition == b.partition })
}

// produceWait holds the responses of requests that arrived together and are waiting for their partitions. The
// responses are encoded into a slot as successes, and the result of a partition that fails is patched
// afterward. While mu is held, no other lock is acquired and no I/O is done.
type produceWait struct {
	session *session
	slot    *listener.Slot
	produceTimes
	numRequests int  // the number of requests whose responses are in slot
	all         bool // the requests have acks=all
	timer       *time.Timer
	reserved    int64 // see produceRequest

	mu      sync.Mutex
	left    int // undecided entries, plus one while the reader is registering them
	ended   bool
	entries []waitEntry
	patches []patch
}

// waitEntry is a partition for which a response waits.
type waitEntry struct {
	partition *replica.Partition
	tenure    replica.Tenure
	offset    int64
	decided   bool
	code      int16
}

// patch locates a partition's result in the slot's buffer.
type patch struct {
	entry    int
	at       int
	position int // index among the results of its response
	version  int16
}

// wait returns a produceWait, reusing a finished one if possible.
func (s *session) wait() *produceWait {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.freeWaits); n > 0 {
		w := s.freeWaits[n-1]
		s.freeWaits = s.freeWaits[:n-1]
		return w
	}
	w := &produceWait{session: s}
	w.timer = time.AfterFunc(time.Hour, w.expire)
	return w
}

// deferResponses puts the responses in a slot, which is complete when all their partitions are acknowledged.
func (s *session) deferResponses(requests []produceRequest) {
	s.linger(&requests[0])
	s.pending.awaited = len(requests) == 1 && s.cadence.synchronous()
	s.awaitAcks(requests, s.client.Defer(), s.pending.times(), requests[0].timeout()) // the reader flushes the connection next
}

// awaitAcks completes a slot when all partitions of the requests are acknowledged, or after the timeout. If they
// already are, it returns the connection, which the caller must flush.
func (s *session) awaitAcks(requests []produceRequest, slot *listener.Slot, times produceTimes, timeout time.Duration) replica.Flusher {
	w := s.wait()
	w.slot, w.numRequests, w.all, w.ended = slot, len(requests), requests[0].body.Acks == acksAll, false
	w.produceTimes, w.reserved = times, requests[0].reserved
	for i := range requests {
		r := &requests[i]
		w.slot.Buf = r.encode(w.slot.Buf)
		for _, t := range r.targets {
			// Each request has separate entries, because one request may succeed while the next fails.
			w.patches = append(w.patches, patch{len(w.entries), r.results[t.position].At, t.position, r.body.Version})
			w.entries = append(w.entries, waitEntry{partition: t.partition, tenure: t.tenure, offset: t.offset})
		}
	}
	w.left = len(w.entries) + 1
	for i := range w.entries {
		e := &w.entries[i]
		p, offset := e.partition, e.offset
		if e.tenure.Await(offset, w.all, w) {
			w.Reached(p, offset, nil)
		}
	}
	// Start the timer only after all entries are registered. If the timer fired earlier, expire could not
	// cancel the later registrations, and they would leak.
	w.timer.Reset(timeout)
	w.mu.Lock()
	return w.countDownLocked()
}

// Reached implements replica.Waiter.
func (w *produceWait) Reached(p *replica.Partition, offset int64, err error) replica.Flusher {
	if err == nil && w.all && !p.StillInSync() {
		err = replica.ErrNotEnoughReplicasAfter
	}
	w.mu.Lock()
	for i := range w.entries {
		if w.ended {
			break // the timer is completing the responses, and reads the entries without mu
		}
		e := &w.entries[i]
		if e.partition == p && e.offset == offset && !e.decided {
			e.decided, e.code = true, code(err)
			break
		}
	}
	return w.countDownLocked()
}

// countDownLocked counts one partition as decided, and after the last completes the responses. It releases mu.
func (w *produceWait) countDownLocked() replica.Flusher {
	w.left--
	if w.left > 0 || w.ended {
		w.mu.Unlock()
		return nil
	}
	w.ended = true
	w.mu.Unlock()
	stopped := w.timer.Stop()
	c := w.complete()
	if stopped {
		w.reuse()
	}
	return c
}

// complete patches the results that failed and marks the slot as complete. Only the goroutine that has set ended calls it.
func (w *produceWait) complete() replica.Flusher {
	for _, p := range w.patches {
		if c := w.entries[p.entry].code; c != codeNone {
			wire.FailProduceResult(w.slot.Buf[p.at:], p.version, c)
			w.session.broker.metrics.error(produceKey, c)
		}
	}
	w.nameLeaders()
	w.session.unreserve(w.reserved)
	now := time.Now()
	w.session.cadence.response(now)
	w.slot.Time(listener.Timing{
		Key: produceKey, Requests: w.numRequests, Bytes: len(w.slot.Buf), Read: w.start,
		Queue: w.queue, Local: w.local, Remote: now.Sub(w.start) - w.queue - w.local,
	})
	c := w.slot.Client()
	w.slot.Done()
	return c
}

// A session keeps a few waits for reuse: as many as an order-preserving client has requests in flight, with a
// few partitions each.
const (
	maxKeptWaits   = 5
	maxKeptEntries = 32
)

// reuse returns a wait to its session's free list. It must not be called if the timer could not be stopped,
// because the timer or a partition may still use the wait.
func (w *produceWait) reuse() {
	if cap(w.entries) > maxKeptEntries || cap(w.patches) > maxKeptEntries {
		return
	}
	clear(w.entries)
	w.slot, w.entries, w.patches = nil, w.entries[:0], w.patches[:0]
	w.session.mu.Lock()
	if len(w.session.freeWaits) < maxKeptWaits {
		w.session.freeWaits = append(w.session.freeWaits, w)
	}
	w.session.mu.Unlock()
}

// expire reports REQUEST_TIMED_OUT for the undecided partitions. Their records are in the log and may still be
// committed, so no other error would be accurate.
func (w *produceWait) expire() {
	w.mu.Lock()
	if w.ended {
		w.mu.Unlock()
		return
	}
	w.ended = true
	var waiting []*replica.Partition
	for i := range w.entries {
		if e := &w.entries[i]; !e.decided {
			e.code = codeRequestTimedOut
			waiting = append(waiting, e.partition)
		}
	}
	w.mu.Unlock()
	for _, p := range waiting {
		p.Cancel(w)
	}
	w.complete().Flush()
}
