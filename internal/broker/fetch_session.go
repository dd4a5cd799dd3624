package broker

import (
	"errors"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
)

// In a fetch session (KIP-227), the broker remembers which partitions a client reads, and a request lists only
// those that have changed since the last one. A session has an id, and an epoch that increases with each
// request. Epoch 0 starts a session, and epoch -1 requests a fetch without one.

const (
	// evictAfter controls eviction from a full cache. Any new session may evict a session that has been idle
	// for this long. A new session may also evict a smaller session that is older than this. As in Kafka,
	// larger sessions win, because a fetch without a session costs time for every partition that it lists.
	evictAfter = 2 * time.Minute
	// evictionBackoff applies after the cache has found nothing to evict for a new session. For this long, it
	// rejects new sessions of the same or a smaller size without searching again.
	evictionBackoff = time.Second
	// endAfter is the idle time after which a session expires. An unused session slows down every append to its
	// partitions. The time must exceed max.poll.interval.ms, five minutes by default, for which a busy consumer
	// may send nothing.
	endAfter = 10 * time.Minute
	// sweepEvery is the interval between checks for expired sessions.
	sweepEvery = time.Minute
	// maxSessionParts bounds the total number of partitions in all sessions. A new session that would exceed it
	// is not created, unless an eviction makes room. A session that grows past it is closed.
	maxSessionParts = 250_000
)

// fetchSessions is the cache of sessions.
type fetchSessions struct {
	broker *Broker
	slots  int
	newID  func() int32 // returns random ids, so that an id from before a restart is unlikely to match a new session

	mu      sync.Mutex
	byID    map[int32]*fetchSet
	parts   int
	sweeper *time.Timer // runs sweep; nil once a sweep has left the cache empty
	full    time.Time   // until this time, a full cache evicts nothing for sessions of up to fullFor partitions
	fullFor int
}

// open returns the set on which a request is served, and marks it busy. The code is the top-level error of the
// response.
func (c *fetchSessions) open(s *session, q *wire.Fetch) (*fetchSet, int16) {
	if q.ReplicaID >= 0 {
		return c.reject(s, q), codeNone
	}
	if q.SessionEpoch > 0 {
		return c.resume(s, q)
	}
	if q.SessionID != 0 {
		c.remove(q.SessionID)
	}
	if q.SessionEpoch == 0 && len(q.Partitions) > 0 {
		if set := c.begin(s, q); set != nil {
			return set, codeNone
		}
	}
	return c.plain(s, q), codeNone
}

// plain returns the set of a request without a session.
func (c *fetchSessions) plain(s *session, q *wire.Fetch) *fetchSet {
	set := s.plain
	if set == nil || !set.claim() {
		set = &fetchSet{broker: c.broker, busy: true}
		s.plain = set
	}
	set.fill(s, q)
	return set
}

// errReplicaFetch rejects a fetch with a replica id. Brokers never replicate through the client port, so the
// sender is not a broker.
var errReplicaFetch = errors.New("only brokers of the cluster fetch as replicas")

// reject returns a set whose partitions all have errReplicaFetch. It neither creates nor changes a session.
func (c *fetchSessions) reject(s *session, q *wire.Fetch) *fetchSet {
	s.rejected(acl.ClusterAction, acl.Cluster, acl.ClusterName, errReplicaFetch.Error())
	set := c.plain(s, q)
	for _, f := range set.parts {
		f.partition, f.err = nil, errReplicaFetch
	}
	return set
}

// claim marks an idle set as busy. It returns false if the set is in use, or if its session has ended.
func (set *fetchSet) claim() bool {
	set.mu.Lock()
	defer set.mu.Unlock()
	if set.busy || set.wait != nil || set.ended {
		return false
	}
	set.busy = true
	return true
}

// begin creates a fetch session. It returns nil if the cache has no room.
func (c *fetchSessions) begin(s *session, q *wire.Fetch) *fetchSet {
	c.mu.Lock()
	evicted, ok := c.roomLocked(len(q.Partitions), s.read)
	var set *fetchSet
	if ok {
		set = &fetchSet{broker: c.broker, subject: s.subject, byID: q.Version >= 13, busy: true, epoch: 1, begun: s.read, used: s.read, size: len(q.Partitions)}
		for set.id == 0 || c.byID[set.id] != nil {
			set.id = c.newID()
		}
		c.byID[set.id] = set
		c.parts += set.size
		if c.sweeper == nil {
			c.sweeper = time.AfterFunc(sweepEvery, c.sweep)
		}
	}
	c.mu.Unlock()
	if evicted != nil {
		evicted.end()
	}
	if !ok {
		return nil
	}
	set.fetchParts, set.index = new(fetchParts), make(map[sessionPartition]*fetchPart, len(q.Partitions))
	set.update(q)
	c.resize(set) // correct the size, since the request may have named a partition twice
	return set
}

// roomLocked makes room for a session of n partitions. The caller must call end on the evicted session, if any.
func (c *fetchSessions) roomLocked(n int, now time.Time) (evicted *fetchSet, ok bool) {
	if len(c.byID) < c.slots && c.parts+n <= maxSessionParts {
		return nil, true
	}
	if now.Before(c.full) && n <= c.fullFor {
		return nil, false
	}
	var unused, smallest *fetchSet
	for _, set := range c.byID {
		if unused == nil || set.used.Before(unused.used) {
			unused = set
		}
		if now.Sub(set.begun) > evictAfter && (smallest == nil || set.size < smallest.size) {
			smallest = set
		}
	}
	switch {
	case unused != nil && now.Sub(unused.used) > evictAfter:
		evicted = unused
	case smallest != nil && smallest.size < n && c.parts-smallest.size+n <= maxSessionParts:
		evicted = smallest
	default:
		c.full, c.fullFor = now.Add(evictionBackoff), n
		return nil, false
	}
	c.dropLocked(evicted)
	return evicted, c.parts+n <= maxSessionParts
}

// sweep removes the expired sessions.
func (c *fetchSessions) sweep() {
	var unused []*fetchSet
	c.mu.Lock()
	for _, set := range c.byID {
		if time.Since(set.used) > endAfter && !set.waits() {
			c.dropLocked(set)
			unused = append(unused, set)
		}
	}
	c.sweeper = nil
	if len(c.byID) > 0 && c.broker.ctx.Err() == nil {
		c.sweeper = time.AfterFunc(sweepEvery, c.sweep)
	}
	c.mu.Unlock()
	for _, set := range unused {
		set.end()
	}
}

func (c *fetchSessions) dropLocked(set *fetchSet) {
	delete(c.byID, set.id)
	c.parts -= set.size
}

// resize corrects the number of partitions that the cache counts for a session. It reports false if the
// session has grown, and all sessions together now exceed maxSessionParts.
func (c *fetchSessions) resize(set *fetchSet) (fits bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID[set.id] != set {
		return true
	}
	growth := len(set.index) - set.size
	c.parts += growth
	set.size += growth
	return growth <= 0 || c.parts <= maxSessionParts
}

// remove closes the session with this id, if it exists.
func (c *fetchSessions) remove(id int32) {
	c.mu.Lock()
	set := c.byID[id]
	if set != nil {
		c.dropLocked(set)
	}
	c.mu.Unlock()
	if set != nil {
		set.end()
	}
}

// resume finds the session of an incremental request and brings it up to date.
func (c *fetchSessions) resume(s *session, q *wire.Fetch) (*fetchSet, int16) {
	c.mu.Lock()
	set := c.byID[q.SessionID]
	if set != nil {
		set.used = s.read
	}
	c.mu.Unlock()
	if set == nil {
		return nil, codeFetchSessionIDNotFound
	}
	if set.byID != (q.Version >= 13) {
		return nil, codeFetchSessionTopicIDError
	}
	set.force(dedicatedRunner) // the client has abandoned any request that is still waiting on the set
	if !set.claim() {
		return nil, codeInvalidFetchSessionEpoch
	}
	if set.epoch != q.SessionEpoch {
		set.idle()
		return nil, codeInvalidFetchSessionEpoch
	}
	set.epoch++
	if set.epoch < 0 {
		set.epoch = 1
	}
	if set.subject != s.subject { // a different user or address now uses the session, so authorize it again
		set.subject, set.decided = s.subject, nil
		for _, f := range set.index {
			f.decided = nil
		}
	}
	set.retryLookups()
	set.forget(q)
	set.update(q)
	if !c.resize(set) { // the client continues with full fetch requests
		c.remove(set.id)
		set.idle()
		return nil, codeFetchSessionIDNotFound
	}
	return set, codeNone
}

// update stores the offsets and limits of a request, and subscribes to the partitions that are new to the
// session.
func (set *fetchSet) update(q *wire.Fetch) {
	for i := range q.Topics {
		t := &q.Topics[i]
		name := ""
		for j := t.From; j < t.To; j++ {
			want := q.Partitions[j]
			f := set.index[sessionPartition{string(t.Name), t.ID, want.Index}]
			if f == nil {
				f = &fetchPart{id: t.ID, index: want.Index}
				f.find(set.broker, t, set.byID, &name)
				f.sub = replica.Subscription{Reader: set, Tag: f}
				set.index[sessionPartition{f.topic, f.id, f.index}] = f
				if f.partition != nil {
					f.partition.Subscribe(&f.sub)
				}
			}
			f.want = want
			set.listToRead(f)
		}
	}
}

// listToRead adds a part to those that the next request reads.
func (set *fetchSet) listToRead(f *fetchPart) {
	if !f.listed && !f.forgotten {
		f.listed = true
		set.toRead = append(set.toRead, f)
	}
}

// forget removes the request's forgotten partitions from the session.
func (set *fetchSet) forget(q *wire.Fetch) {
	for i := range q.Forgotten {
		t := &q.Forgotten[i]
		for _, index := range q.ForgottenIdx[t.From:t.To] {
			f := set.index[sessionPartition{string(t.Name), t.ID, index}]
			if f != nil {
				f.sub.Unsubscribe()
				f.forgotten = true
				delete(set.index, sessionPartition{f.topic, f.id, f.index})
			}
		}
	}
}

// retryLookups repeats the lookup of the partitions that had an error last time. The topic may have been
// created since, or re-created under the same name.
func (set *fetchSet) retryLookups() {
	for _, f := range set.toRead {
		if f.result.Code == codeNone {
			continue
		}
		t := wire.FetchTopic{Name: []byte(f.topic), ID: f.id}
		before := f.partition
		f.find(set.broker, &t, set.byID, &f.topic)
		if f.partition == before {
			continue
		}
		f.sub.Unsubscribe()
		f.sub = replica.Subscription{Reader: set, Tag: f}
		if f.partition != nil {
			f.partition.Subscribe(&f.sub)
		}
	}
}

// listMarked adds the parts that have advanced since their last read to toRead. It does nothing for a fetch
// without a session.
func (set *fetchSet) listMarked(marks []*fetchPart) {
	if set.id == 0 {
		return
	}
	for _, f := range marks {
		set.listToRead(f)
	}
}

// settleSession records the offsets that the response reports, and keeps in toRead the parts that may have more
// records. Parts that returned records move behind those that did not, so that none starves.
func (set *fetchSet) settleSession() {
	if set.id == 0 {
		return
	}
	for _, f := range set.chosen {
		f.sentHW, f.sentStable, f.sentStart, f.sent = f.result.HighWatermark, f.result.LastStable, f.result.LogStart, true
	}
	kept := set.scratch[:0]
	for _, gave := range []bool{false, true} {
		for _, f := range set.toRead {
			if f.forgotten || (f.bytes > 0) != gave {
				continue
			}
			if f.bytes > 0 || f.result.Code != codeNone || f.want.Offset < f.result.HighWatermark {
				kept = append(kept, f)
			} else {
				f.listed = false
			}
		}
	}
	set.toRead, set.scratch = kept, set.toRead
	clear(set.scratch)
}

// waits reports whether a request is being served on the set.
func (set *fetchSet) waits() bool {
	set.mu.Lock()
	defer set.mu.Unlock()
	return set.busy || set.wait != nil
}

// end unsubscribes a session that was removed from the cache. If a request is being served on the session, end
// forces its response, and the partitions are unsubscribed when it completes.
func (set *fetchSet) end() {
	set.mu.Lock()
	set.removed = true
	set.mu.Unlock()
	set.force(sharedRunner) // must not block: the caller may be serving another client, which evicted the session
	if set.claim() {
		set.idle()
	}
}

func (set *fetchSet) unsubscribeAll() {
	for _, f := range set.index {
		f.sub.Unsubscribe()
	}
}
