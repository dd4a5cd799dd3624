package replica

import (
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// leadership is a partition leader's knowledge of the other replicas. It determines the high watermark and the
// ISR changes to propose to the controller.
//
// It has no clock and reads no log: the owning partition passes both in as a moment. The broker and the model
// test of the protocol therefore run the same code.
type leadership struct {
	self       int32
	epochStart int64 // the log end offset when the leader epoch started

	// The next four fields come from the newest image, never from the controller's responses. minISR and isr
	// must be from the same image: a replica that leaves an ISR smaller than minISR can still be elected, as one
	// of the eligible leader replicas (elr, KIP-966).
	partitionEpoch int32
	isr, elr       []int32
	minISR         int // min.insync.replicas, capped at the number of replicas that are not being added
	// recovering is set from an unclean election until the controller accepts an ISR proposal that ends the
	// recovery. The leader sends that proposal even if the ISR is unchanged, because a reassignment may be
	// waiting for the recovery to end.
	recovering bool
	// inherited is set if the partition is recovering and a transaction from an earlier leader epoch is open.
	// That transaction may have lost its marker, so the leader asks the controller to keep the partition in the
	// recovering state. Later leaders then also know that markers may be missing.
	inherited bool
	// restamped is set if the controller has yet to adopt the log's stamp; see Manager.checkStamp. The leader proposes
	// its ISR for that, even if it is unchanged.
	restamped bool
	// confirmed is set once the controller has accepted a proposal in this partition epoch that changed nothing.
	// It keeps the leader from repeating that proposal while inherited is set.
	confirmed bool

	// durable means that every ISR member has flushed all acknowledged records, so that a member that loses
	// power can stay in the ISR. While it is set, only flushed records advance the high watermark, even with
	// write.caching. cached is the highest offset that the high watermark may have reached through unflushed
	// records.
	durable bool
	cached  int64

	// sourcePurges is the purge offset that the log reaches when it has copied a mirror's source; see Copy.ExpectPurges.
	sourcePurges   int64
	purgingRepairs int64 // the counter that noteRepairs has last seen

	// proposed is the ISR of the pending request to the controller, or nil. Until the outcome is known, the high
	// watermark waits for the members of both isr and proposed, because the controller may elect any of them
	// (KIP-497). proposedDurable is that request's value for durable.
	proposed        []int32
	proposedDurable bool
	// proposedOn is the image on which the pending proposal is based, and rejectedOn the image of the last
	// rejected one. A rejection means that the controller had a newer image, so the leader waits for another
	// image before it proposes again.
	proposedOn, rejectedOn *metadata.Image

	followers []follower
}

// follower is the state of another replica, as reported by its fetches.
type follower struct {
	id          int32
	directory   metadata.ID // where the follower has its log
	brokerEpoch int64       // identifies the follower's process whose fetches the other fields describe
	end         int64       // log end offset; -1 until the first fetch in this leader epoch
	synced      int64       // flushed offset
	start       int64       // durable log start offset

	// caughtUp is the last time at which the follower had all of the leader's records. endAtFetch is the
	// leader's log end offset at an earlier fetch, and fetched is the time of that fetch. A fetch that reaches
	// endAtFetch proves that the follower was caught up as of that time.
	caughtUp, fetched time.Time
	endAtFetch        int64
	keptUp            time.Time // when a fetch last showed the follower caught up, or only slightly behind
	heard             time.Time // time of the last fetch

	// copier is the follower's broker epoch while it copies the log from the beginning and has not yet flushed
	// up to the leader's purge offset. Otherwise it is 0. See purges.go.
	copier int64

	early *FollowerFetch // the last fetch with a broker epoch that is newer than the image; see noteEarly
}

// moment is the input to a leadership's decisions: the state of the leader's log, the time, and the newest
// image.
type moment struct {
	start, end, synced int64 // of the leader's log
	caching            bool  // write.caching
	markerEnd          int64 // with write.caching: the offset after the last transaction marker; must be read after the field end
	now                time.Time
	lag                time.Duration // replica.lag.time.max.ms
	img                *metadata.Image
	slow               bool    // the leader's own disk is slow
	silent             []int32 // brokers from which the leader receives no messages; see links.go
}

// claim returns the offset up to which a replica acknowledges records, given its log end offset (end) and its
// flushed offset (synced). That is normally the flushed offset. With write.caching it is the log end offset,
// unless the partition has followers and is durable or proposed as durable. A replica that has not flushed the
// last transaction marker always acknowledges only its flushed offset, so that the high watermark never passes a
// marker that a power failure could erase.
func (l *leadership) claim(m *moment, end, synced int64) int64 {
	if m.caching && synced >= m.markerEnd && (len(l.followers) == 0 || !l.durable && (l.proposed == nil || !l.proposedDurable)) {
		return end
	}
	return synced
}

// member is a member of a proposed ISR. brokerEpoch identifies the process that has caught up, or is 0 if the
// member has not fetched in this leader epoch.
type member struct {
	id          int32
	brokerEpoch int64
}

// lead starts the leadership for a leader epoch. Each ISR member has replica.lag.time.max.ms to catch up before
// it can be removed for lagging.
func lead(self int32, p *metadata.Partition, minISR int, end int64, now time.Time) *leadership {
	l := &leadership{self: self, epochStart: end, cached: end, partitionEpoch: -1}
	l.follow(p, minISR)
	for i := range l.followers {
		if f := &l.followers[i]; slices.Contains(l.isr, f.id) {
			f.caughtUp = now
		}
	}
	return l
}

// follow adopts the partition's state from an image. A higher partition epoch settles the pending proposal: the
// controller accepts a proposal only for the partition epoch that it names, and then increments that epoch.
func (l *leadership) follow(p *metadata.Partition, minISR int) {
	l.minISR = minISR
	if p.PartitionEpoch <= l.partitionEpoch {
		return
	}
	before, known := l.isr, l.followers
	l.partitionEpoch, l.isr, l.elr, l.durable, l.proposed = p.PartitionEpoch, p.ISR, p.ELR, p.Durable, nil
	l.recovering, l.confirmed = p.Recovering, false
	l.followers = make([]follower, 0, max(0, len(p.Replicas)-1))
	for _, id := range p.Replicas {
		if id == l.self {
			continue
		}
		f := follower{id: id, end: -1, synced: -1, start: -1, endAtFetch: -1}
		if i := slices.IndexFunc(known, func(f follower) bool { return f.id == id }); i >= 0 {
			f = known[i]
		}
		f.directory, _ = p.Directory(id)
		if slices.Contains(before, id) && !slices.Contains(l.isr, id) {
			f.outOfSync()
		}
		l.followers = append(l.followers, f)
	}
}

// outOfSync forgets that the follower had caught up. It must prove that again, so that the high watermark does
// not wait for a follower that returns with fewer records.
func (f *follower) outOfSync() {
	f.caughtUp, f.keptUp, f.fetched, f.endAtFetch = time.Time{}, time.Time{}, time.Time{}, -1
}

func (l *leadership) find(id int32) *follower {
	for i := range l.followers {
		if l.followers[i].id == id {
			return &l.followers[i]
		}
	}
	return nil
}

// note records a fetch from a follower whose log matches the leader's. It must not be called if the response is
// a truncation.
//
// It returns ErrStaleBroker for a process that a newer one has replaced, and ErrNotReplica for a broker without
// a replica. If the image does not have the follower's broker epoch yet, note saves the fetch for noteEarly and
// returns nil.
func (l *leadership) note(q *FollowerFetch, m *moment) error {
	f := l.find(q.Broker)
	if f == nil {
		return ErrNotReplica
	}
	b := m.img.Broker(q.Broker)
	switch {
	case b == nil || q.BrokerEpoch > b.Epoch:
		early := *q
		early.Via = nil
		f.early = &early
		return nil
	case q.BrokerEpoch < b.Epoch:
		return ErrStaleBroker
	}
	if q.BrokerEpoch != f.brokerEpoch {
		f.fetched, f.endAtFetch = time.Time{}, -1 // the previous process's progress says nothing about this one
		if !slices.Contains(l.isr, f.id) {
			f.caughtUp, f.keptUp = time.Time{}, time.Time{}
		}
	}
	claim := l.claim(m, q.End, q.Flushed)
	reached := f.endAtFetch >= 0 && claim >= f.endAtFetch
	switch {
	case claim >= m.end:
		f.caughtUp, f.keptUp = m.now, m.now
	case reached && f.fetched.After(f.caughtUp):
		f.caughtUp = f.fetched
		if m.now.Sub(f.fetched) <= m.lag/10 { // a follower that is always seconds behind does not keep up
			f.keptUp = m.now
		}
	}
	// A follower fetches several times while it flushes. endAtFetch stays fixed until the follower reaches it,
	// because under constant writes the follower might never reach a target that moves with each fetch.
	if reached || f.endAtFetch < 0 {
		f.fetched, f.endAtFetch = m.now, m.end
	}
	f.brokerEpoch, f.end, f.synced, f.start, f.early, f.heard = q.BrokerEpoch, q.End, q.Flushed, q.Start, nil, m.now
	return nil
}

// noteEarly records the saved fetches whose broker epochs the image has now caught up with. Waiting for the next
// fetch could take long, because a follower that has all records fetches again only when there are more.
func (l *leadership) noteEarly(m *moment) {
	for i := range l.followers {
		f := &l.followers[i]
		if f.early == nil {
			continue
		}
		if b := m.img.Broker(f.id); b != nil && b.Epoch >= f.early.BrokerEpoch {
			q := f.early
			f.early = nil
			_ = l.note(q, m) // fails only for a process that has since been replaced
		}
	}
}

// inSync reports whether the follower is caught up now, or was caught up within the last
// replica.lag.time.max.ms.
func (l *leadership) inSync(f *follower, m *moment) bool {
	return f.end >= 0 && l.claim(m, f.end, f.synced) >= m.end || !f.caughtUp.IsZero() && m.now.Sub(f.caughtUp) <= m.lag
}

// keepsUp reports whether an in-sync follower can be expected to stay in sync. A follower whose disk or network
// is too slow for the write rate may have been caught up within the maximum lag, yet be falling behind. It
// would join the ISR, delay all writes, and drop out again. A fetch must therefore have shown it caught up
// within a third of the maximum lag, which a slow but sufficient disk achieves. Below the minimum ISR, any
// in-sync follower qualifies.
func (l *leadership) keepsUp(f *follower, m *moment) bool {
	return l.inSync(f, m) && (l.claim(m, f.end, f.synced) >= m.end || m.now.Sub(f.keptUp) <= m.lag/3 || len(l.isr) < l.minISR)
}

// eligible reports whether the controller would admit the follower to the ISR, and whether the recorded
// progress belongs to its current process. A follower with a slow disk is admitted only below the minimum ISR.
func (l *leadership) eligible(f *follower, m *moment) bool {
	b := m.img.Broker(f.id)
	return b != nil && b.Active() && b.Epoch == f.brokerEpoch && !b.Offline(f.directory) && (b.KeepsUpAt(f.directory) || len(l.isr) < l.minISR) &&
		!slices.Contains(m.silent, f.id)
}

// forgetOffline drops the progress of followers whose directories have failed, because they may return with fewer
// records in the same broker epoch.
func (l *leadership) forgetOffline(m *moment) {
	for i := range l.followers {
		f := &l.followers[i]
		if b := m.img.Broker(f.id); b != nil && b.Offline(f.directory) {
			f.end, f.synced = -1, -1
			f.outOfSync()
		}
	}
}

// waitsFor reports whether the high watermark waits for a follower: it is in the ISR, is in the proposed ISR,
// or has caught up and is about to be proposed. Without the last case, the high watermark could stay ahead of a
// follower forever.
func (l *leadership) waitsFor(f *follower, m *moment) bool {
	if slices.Contains(l.isr, f.id) || slices.Contains(l.proposed, f.id) {
		return true
	}
	return f.end >= 0 && l.keepsUp(f, m) && l.eligible(f, m)
}

// watermark returns how far the high watermark may rise: to the lowest offset acknowledged (see claim) by the
// leader and by the followers for which waitsFor is true. moves is false if one of those followers has not
// fetched yet, or if the ISR is smaller than min.insync.replicas. A replica that leaves an ISR of that size
// stays eligible to lead (KIP-966), so it must have all committed records.
func (l *leadership) watermark(m *moment) (offset int64, moves bool) {
	if len(l.isr) < l.minISR {
		return 0, false
	}
	offset = l.claim(m, m.end, m.synced)
	for i := range l.followers {
		f := &l.followers[i]
		if !l.waitsFor(f, m) {
			continue
		}
		if f.end < 0 {
			return 0, false
		}
		offset = min(offset, l.claim(m, f.end, f.synced))
	}
	if m.caching {
		l.cached = max(l.cached, offset)
	}
	return offset, true
}

// enough reports whether the ISR is large enough for acks=all.
func (l *leadership) enough() bool { return len(l.isr) >= l.minISR }

// stillEnough reports whether the ISR is still large enough for acks=all after an append. Proposed members
// count too, because the high watermark has waited for them.
func (l *leadership) stillEnough() bool {
	n := len(l.isr)
	for _, id := range l.proposed {
		if !slices.Contains(l.isr, id) {
			n++
		}
	}
	return n >= l.minISR
}

// change returns the ISR to propose to the controller, or nil if no change is needed or possible now. hw is the
// high watermark.
//
// A follower joins when it has caught up, the offset that it acknowledges has reached both the high watermark
// and the start of the leader epoch, it has deleted the records that the leader has deleted, and the controller
// would accept it. Reaching the high watermark alone proves nothing, because the high watermark stalls below the
// minimum ISR.
//
// Unless keep is set, a follower is removed when it has not caught up for the maximum lag. A leader with a slow
// disk may be the cause of the lag itself, so it removes only followers that have not even fetched for that
// long. A follower behind a broken link is removed sooner (cutOff).
func (l *leadership) change(hw int64, m *moment, keep bool) []member {
	for i := range l.followers { // caught-up followers of an idle log do not fetch, so refresh their timestamps here
		if f := &l.followers[i]; f.end >= 0 && l.claim(m, f.end, f.synced) >= m.end {
			f.caughtUp, f.keptUp = m.now, m.now
		}
	}
	if l.proposed != nil || l.rejectedOn == m.img {
		return nil
	}
	extended := l.inherited && l.confirmed
	changes := l.recovering && !extended || l.restamped || l.durableWith(l.isr, m) != l.durable
	for i := range l.followers {
		f := &l.followers[i]
		changes = changes || l.belongs(f, hw, m, keep) != slices.Contains(l.isr, f.id)
	}
	if !changes {
		return nil
	}
	members := []member{{id: l.self}}
	l.proposed, l.proposedOn = []int32{l.self}, m.img
	for i := range l.followers {
		if f := &l.followers[i]; l.belongs(f, hw, m, keep) {
			members = append(members, member{f.id, f.brokerEpoch})
			l.proposed = append(l.proposed, f.id)
		}
	}
	l.proposedDurable = l.durableWith(l.proposed, m)
	return members
}

// durableWith reports whether the partition is durable with the given ISR: write.caching is off, and each member
// has flushed the records that were acknowledged while it was on. A partition that is already durable stays so
// until write.caching is turned on. A partition with a single replica is never proposed as durable, because no
// other broker could lead it.
func (l *leadership) durableWith(isr []int32, m *moment) bool {
	if m.caching || l.durable || len(l.followers) == 0 || len(isr) < l.minISR { // below the minimum ISR, electable replicas outside it may not have flushed
		return !m.caching && l.durable
	}
	return m.synced >= l.cached && !slices.ContainsFunc(l.followers, func(f follower) bool {
		return f.synced < l.cached && slices.Contains(isr, f.id)
	})
}

// belongs reports whether a follower should be in the ISR.
func (l *leadership) belongs(f *follower, hw int64, m *moment, keep bool) bool {
	if slices.Contains(l.isr, f.id) {
		return !l.cutOff(f, m) && (keep || l.inSync(f, m) || m.slow && m.now.Sub(f.heard) <= m.lag)
	}
	claim, begins := l.claim(m, f.end, f.synced), f.start >= m.start
	return f.end >= 0 && claim >= hw && claim >= l.epochStart && begins && l.keepsUp(f, m) && l.eligible(f, m)
}

// lowWatermark returns the lowest log start offset of the live replicas. A fenced or offline replica counts too if it
// could be elected on its return, because the deleted records would then reappear. start is the leader's log
// start offset.
func (l *leadership) lowWatermark(start int64, img *metadata.Image) int64 {
	for i := range l.followers {
		f := &l.followers[i]
		if img.Live(f.id, f.directory) || slices.Contains(l.isr, f.id) || slices.Contains(l.proposed, f.id) || slices.Contains(l.elr, f.id) {
			start = min(start, f.start)
		}
	}
	return start
}

// handleResponse handles the controller's response to a proposal for a partition epoch. The arguments before
// and after are the partition epochs of the proposal and of the response. handleResponse reports whether to
// send the same proposal again, because the controller was overloaded or is no longer the controller. If a
// member was ineligible, a different ISR may be proposed. Any other proposal that changes the ISR stays pending
// until an image shows its outcome.
func (l *leadership) handleResponse(before, after int32, code int16) (again bool) {
	switch {
	case code == metadata.CodeRequestTimedOut, code == metadata.CodeNotController:
		return true
	case before != l.partitionEpoch:
	case code == metadata.CodeNone && after == before: // there was nothing to change
		l.proposed, l.confirmed = nil, true
	case code == metadata.CodeIneligibleReplica:
		l.proposed, l.rejectedOn = nil, l.proposedOn
	}
	return false
}
