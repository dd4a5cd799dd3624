package broker

import (
	"math"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
)

// fetchSet holds the partitions of one fetch without a session, or of a fetch session. One request at a time is
// served on a set. While it waits for records, several goroutines may try to complete it: the connection's
// reader, a goroutine that advances a high watermark, and the timer. The first one to find the set idle marks
// it busy, and owns the parts until the set is idle again. Partitions that advance in the meantime are marked,
// and the owner reads them again. No goroutine therefore waits for another, and mu is held only briefly.
//
// A session subscribes to a partition when the partition is added. It reads the partition only if the request
// lists it, the ACLs have changed, it is marked, or its last read failed or left records, so the cost of a poll
// depends on what has changed and not on the size of the session. A fetch without a session subscribes when it
// starts to wait.
type fetchSet struct {
	broker *Broker
	id     int32 // 0 without a session
	byID   bool  // topics are identified by id

	// Only the goroutine that marked the set busy may use the following fields.
	*fetchParts
	subject acl.Subject                     // session only: the client for which the parts were authorized
	index   map[sessionPartition]*fetchPart // session only
	toRead  []*fetchPart                    // session only: the parts that the request reads
	decided *acl.Edition                    // session only: the ACL edition of the last read
	epoch   int32                           // session only: the epoch that the next request must have
	timer   *time.Timer                     // expires the waiting request; created on first use
	scratch []*fetchPart

	background func() // the function that respondInBackground runs; cached to avoid an allocation

	mu         sync.Mutex
	busy       bool
	marks      []*fetchPart // parts that have advanced since they were read
	wait       *fetchWait
	forced     bool // respond with whatever records are available
	subscribed bool // without a session: the parts are subscribed
	removed    bool // the session was removed from the cache
	ended      bool // the removed session's parts were unsubscribed

	begun       time.Time // session only: time of the first request
	used        time.Time // time of the last request; guarded by the cache's mu
	size        int       // this session's share of fetchSessions.parts; guarded by the cache's mu
	waitStorage fetchWait // the storage that wait points to
}

// fetchParts holds the slices of a set. Without a session they come from a pool and are returned with the
// response, so that idle connections hold none.
type fetchParts struct {
	parts  []*fetchPart // without a session: all parts, in request order
	arena  []fetchPart  // the storage that parts points to
	chosen []*fetchPart // the parts that the response will have
}

var fetchPartsPool = sync.Pool{New: func() any { return new(fetchParts) }}

// maxKeptParts is the largest capacity of slices that are returned to the pool.
const maxKeptParts = 1024

// sessionPartition names a partition in a session.
type sessionPartition struct {
	topic string
	id    [16]byte
	index int32
}

// fetchWait is the request that is being served on a set.
type fetchWait struct {
	fetchCall
	session *session
	slot    *listener.Slot
	until   time.Time
	cold    bool  // a partition of this request has needed records from the object store
	timed   bool  // the set's timer is running for this request
	need    int64 // bytes that must be appended before the next attempt to respond; guarded by the set's mu
	woken   bool  // a goroutine is about to make that attempt; guarded by the set's mu
}

// runner is the kind of goroutine that tries to respond to a fetch.
type runner int8

const (
	// readerRunner is the connection's reader while it serves the request. It flushes the connection afterward.
	readerRunner runner = iota
	// dedicatedRunner works only for this client, so it may block.
	dedicatedRunner
	// sharedRunner also works for other clients, like the goroutine that advances a high watermark. It responds
	// only from memory. If a read needs I/O, it passes the busy set to a new goroutine.
	sharedRunner
)

// serve responds to a request, or leaves it waiting for enough records. Only the reader of the slot's
// connection calls it, after it has marked the set busy.
func (set *fetchSet) serve(s *session, slot *listener.Slot, fc fetchCall, wait time.Duration) {
	set.waitStorage = fetchWait{fetchCall: fc, session: s, slot: slot, until: fc.start.Add(wait)}
	set.mu.Lock()
	set.wait = &set.waitStorage
	set.forced = wait <= 0 || fc.minBytes <= 0
	set.mu.Unlock()
	set.answer(readerRunner)
}

// Moved implements replica.Reader.
func (set *fetchSet) Moved(sub *replica.Subscription, bytes int64) bool {
	set.mu.Lock()
	defer set.mu.Unlock()
	f := sub.Tag.(*fetchPart)
	if !f.marked {
		f.marked = true
		set.marks = append(set.marks, f)
	}
	f.bytesSince = min(f.bytesSince, math.MaxInt32) + bytes // cap the old value, so that the sum cannot overflow
	w := set.wait
	if w == nil || set.busy || w.woken {
		return false
	}
	w.need -= bytes
	w.woken = w.need <= 0 || f.full(&w.fetchCall, f.bytesSince)
	if w.committed && bytes < replica.Everything {
		// For read_committed, new bytes become readable only when the last stable offset advances. The same is
		// true of bytes that were above the last stable offset at the last read.
		heldBack := f.result.LastStable < f.result.HighWatermark
		w.woken = (w.woken || heldBack) && sub.Partition.LastStable() != f.result.LastStable
	}
	return w.woken
}

// Wake implements replica.Reader.
func (set *fetchSet) Wake() { set.tryRespond(sharedRunner) }

// force completes the waiting request, if any, with whatever records are available.
func (set *fetchSet) force(r runner) {
	set.mu.Lock()
	set.forced = true
	set.mu.Unlock()
	set.tryRespond(r)
}

// expire is the timer's version of force. If the timer could not be stopped in time, the set may already hold
// the next request, whose deadline has not passed. The deadline is therefore checked under the same lock that
// sets forced.
func (set *fetchSet) expire() {
	set.mu.Lock()
	up := set.wait != nil && !time.Now().Before(set.wait.until)
	set.forced = set.forced || up
	set.mu.Unlock()
	if up {
		set.tryRespond(dedicatedRunner)
	}
}

// tryRespond completes the waiting request if there are enough records. It does nothing if the set is busy.
func (set *fetchSet) tryRespond(r runner) {
	set.mu.Lock()
	if set.wait == nil || set.busy {
		set.mu.Unlock()
		return
	}
	set.busy = true
	set.mu.Unlock()
	set.answer(r)
}

// answer reads the parts, and then responds or leaves the request waiting. The caller has marked the set busy.
func (set *fetchSet) answer(r runner) {
	w := &set.waitStorage
	w.runner = r
	for {
		set.mu.Lock()
		marks, forced := set.marks, set.forced
		for _, f := range marks {
			f.marked, f.bytesSince = false, 0
		}
		set.marks, w.woken = nil, false
		set.mu.Unlock()
		set.listMarked(marks)
		total, enough, pending := set.readParts(w)
		if pending {
			set.respondInBackground()
			return
		}
		if w.cold && total == 0 && !w.timed && set.extendWait(w) {
			continue
		}
		if enough || forced {
			set.respond(w)
			return
		}
		again := set.beginWait(w)
		set.mu.Lock()
		if !again && len(set.marks) == 0 && !set.forced {
			w.need = int64(w.minBytes - total)
			set.busy = false
			set.mu.Unlock()
			return
		}
		set.mu.Unlock()
	}
}

// extendWait applies to a request that has no records because they are in the object store. As in Kafka, the
// request may wait for remote.fetch.max.wait.ms, even if its own maximum wait is shorter. Otherwise the client
// would poll the download, or its error, in a tight loop. extendWait reports whether it has changed the
// request's deadline.
func (set *fetchSet) extendWait(w *fetchWait) bool {
	until := w.start.Add(set.broker.opts.Configs.Config().Tiering.FetchMaxWait)
	if w.runner != readerRunner || w.session.overdrawn || w.minBytes > 0 && !w.until.Before(until) {
		return false
	}
	set.mu.Lock()
	defer set.mu.Unlock()
	w.until, w.minBytes, set.forced = until, 1, set.removed
	return true
}

// respondInBackground continues answer on a new goroutine, which exits when the set is no longer busy.
func (set *fetchSet) respondInBackground() {
	if set.background == nil {
		set.background = func() { set.answer(dedicatedRunner) }
	}
	go set.background()
}

// respond completes the response with the parts that readParts has chosen. The set is idle before the client can read the
// response, so that its next request finds the set idle.
func (set *fetchSet) respond(w *fetchWait) {
	if w.session.authExpired() || set.throttle(w) {
		set.respondEmpty(w)
	} else {
		encodeFetch(set.broker, w.slot, &w.fetchCall, set.chosen)
		set.settleSession()
	}
	slot, client, r := w.slot, w.session.client, w.runner
	if w.timed {
		set.timer.Stop()
		w.session.endWait(set)
	}
	set.unsubscribeParts()
	if set.id == 0 {
		if cap(set.arena) <= maxKeptParts {
			clear(set.arena) // the pool must not keep closed partitions alive
			fetchPartsPool.Put(set.fetchParts)
		}
		set.fetchParts = nil
	}
	took := w.memoryTaken
	set.idle()
	slot.Done()
	set.broker.opts.Memory.Give(took)
	switch r {
	case readerRunner:
	case dedicatedRunner:
		client.FlushFiles()
	case sharedRunner:
		client.Flush()
	}
}

// idle marks a busy set as idle. If its session was removed meanwhile, it unsubscribes the parts first.
func (set *fetchSet) idle() {
	set.mu.Lock()
	for set.removed && !set.ended {
		set.ended = true
		set.mu.Unlock()
		set.unsubscribeAll()
		set.mu.Lock()
	}
	set.wait, set.busy, set.forced = nil, false, false
	set.waitStorage = fetchWait{} // under mu, because a timer that could not be stopped may read it
	set.mu.Unlock()
}

// readParts reads records for the request, and chooses the parts of its response.
//
// enough reports that the request need not wait: there are enough bytes, or the client must learn of an error.
// A partition that has more records than fit into the response is enough too, regardless of the client's
// minimum, because waiting would not add any of them. If a part needs I/O that this goroutine must not wait
// for, readParts returns pending and must be called again on another goroutine.
func (set *fetchSet) readParts(w *fetchWait) (total int, enough, pending bool) {
	unknown := false
	set.chosen = set.chosen[:0]
	authorizer := set.broker.authorizer()
	edition := authorizer.Edition()
	if set.id != 0 && set.decided != edition { // report revoked permissions even for partitions without new records
		set.decided = edition
		for _, f := range set.index {
			set.listToRead(f)
		}
	}
	parts := set.parts
	if set.id != 0 {
		parts = set.toRead
	}
	var before *fetchPart
	for _, f := range parts {
		if f.forgotten {
			continue
		}
		if edition != f.decided {
			f.decide(authorizer, w.session, before)
		}
		before = f
		n := f.read(set.broker, &w.fetchCall, w.maxBytes-total, total == 0)
		if f.pending {
			return 0, false, true
		}
		total += n
		switch {
		case f.unknown(): // delay this error, or the client would retry in a tight loop
			unknown = true
		case f.cold: // delay a download error too, so that the client does not retry in a tight loop
			w.cold = true
		case f.result.Code != codeNone || f.result.DivergingEpoch >= 0 || f.result.Preferred >= 0 || f.more:
			enough = true
		}
		if set.id == 0 || n > 0 || f.changed() {
			set.chosen = append(set.chosen, f)
		}
	}
	return total, enough || total >= w.minBytes || set.empty() || unknown && set.allUnknown(), false
}

// allUnknown reports whether every partition is unknown or hidden from the client, so that there is nothing to
// wait for.
func (set *fetchSet) allUnknown() bool {
	for _, f := range set.parts {
		if !f.unknown() {
			return false
		}
	}
	for _, f := range set.index {
		if !f.unknown() {
			return false
		}
	}
	return true
}

// changed reports whether an incremental response must include the part even if it has no records.
func (f *fetchPart) changed() bool {
	r := &f.result
	return !f.sent || r.Code != codeNone || r.DivergingEpoch >= 0 || r.Preferred >= 0 ||
		r.HighWatermark != f.sentHW || r.LastStable != f.sentStable || r.LogStart != f.sentStart
}

// empty reports whether the fetch has no partition, so that there is nothing to wait for.
func (set *fetchSet) empty() bool { return len(set.parts) == 0 && len(set.index) == 0 }

// beginWait starts the timer and subscribes to the parts. It returns true if the parts must be read again,
// because one may have advanced before the subscription.
func (set *fetchSet) beginWait(w *fetchWait) (again bool) {
	for _, f := range set.chosen {
		f.release()
	}
	if !w.timed {
		w.timed = true
		w.session.beginWait(set)
		now := time.Now()
		w.local = now.Sub(w.start) - w.queue
		set.startTimer(max(w.until.Sub(now), 0))
	}
	if set.id != 0 || set.subscribed {
		return false
	}
	set.subscribed = true
	for _, f := range set.parts {
		if f.partition != nil {
			f.sub = replica.Subscription{Reader: set, Tag: f}
			f.partition.Subscribe(&f.sub)
		}
	}
	return true
}

// startTimer starts the set's only timer.
func (set *fetchSet) startTimer(d time.Duration) {
	if set.timer == nil {
		set.timer = time.AfterFunc(d, set.expire)
		return
	}
	set.timer.Reset(d)
}

func (set *fetchSet) unsubscribeParts() {
	if !set.subscribed {
		return
	}
	set.subscribed = false
	for _, f := range set.parts {
		f.sub.Unsubscribe()
	}
	set.mu.Lock()
	for _, f := range set.marks {
		f.marked = false
	}
	set.marks = nil
	set.mu.Unlock()
}

// fill loads the partitions of a request without a session into the set. As in Kafka, a repeated partition is
// read once, with its last offset and limit.
func (set *fetchSet) fill(s *session, q *wire.Fetch) {
	set.fetchParts = fetchPartsPool.Get().(*fetchParts)
	if cap(set.arena) < len(q.Partitions) {
		set.arena = make([]fetchPart, len(q.Partitions))
	}
	set.arena = set.arena[:len(q.Partitions)]
	set.parts = set.parts[:0]
	var named map[*replica.Partition]*fetchPart
	if len(q.Partitions) > fewParts {
		named = make(map[*replica.Partition]*fetchPart, len(q.Partitions))
	}
	authorizer := set.broker.authorizer()
	for i := range q.Topics {
		t := &q.Topics[i]
		name := ""
		decided, forbidden := authorizer.Edition(), false
		if authorizer != nil {
			switch code(s.authorizeTopic(authorizer, acl.Read, &s.reads, q.Version >= 13, t.Name, t.ID)) {
			case codeNone:
			case codeTopicAuthorizationFailed:
				forbidden = true
			default: // the image may not have the topic id yet, so readParts authorizes the topic later
				decided = nil
			}
		}
		for j := t.From; j < t.To; j++ {
			f := &set.arena[j]
			*f = fetchPart{id: t.ID, index: q.Partitions[j].Index, want: q.Partitions[j], decided: decided, forbidden: forbidden}
			f.find(set.broker, t, q.Version >= 13, &name)
			// Merge a repeated partition, unless the topic is forbidden: the merge would reveal that it exists.
			if before := set.named(f.partition, named); before != nil && !forbidden {
				before.want = f.want
				continue
			}
			set.parts = append(set.parts, f)
			if named != nil && f.partition != nil {
				named[f.partition] = f
			}
		}
	}
}

// fewParts is the number of partitions up to which repeated ones are found without a map.
const fewParts = 16

// named returns the part for p if the request has already listed that partition, and nil otherwise.
func (set *fetchSet) named(p *replica.Partition, named map[*replica.Partition]*fetchPart) *fetchPart {
	if p == nil || named != nil {
		return named[p]
	}
	for _, f := range set.parts {
		if f.partition == p {
			return f
		}
	}
	return nil
}

// find looks up the partition of a part. It takes the topic name from the partition, so that the part does not
// alias the frame. If the topic does not exist, its name is copied into *name once for all its parts.
func (f *fetchPart) find(b *Broker, t *wire.FetchTopic, byID bool, name *string) {
	if byID {
		f.partition, f.err = b.opts.Replicas.ByID(t.ID, f.index)
		return
	}
	f.partition, f.err = b.opts.Replicas.ByName(t.Name, f.index)
	if f.partition != nil {
		f.topic = f.partition.Topic
		return
	}
	if *name == "" {
		*name = string(t.Name)
	}
	f.topic = *name
}
