package replica

import (
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// leadership is what the leader of a partition knows of the other replicas. From it follow the high watermark and the changes of the in-sync
// set (ISR) that the controller is asked for.
//
// It has no clock and reads no log: the partition, which owns it, hands it both as a moment. So the broker and the model of the protocol run the
// same code.
type leadership struct {
	self       int32
	epochStart int64 // where the log ended when the leader epoch began

	// By the newest image. The controller's answers do not count: the min ISR must be that of the image which has the ISR, because replicas that have
	// left an ISR below it may still be elected.
	partitionEpoch int32
	isr, elr       []int32
	minISR         int // min.insync.replicas, at most the number of replicas that are not being added
	// recovering: after an unclean election, until the leader has asked for an ISR. That may be what a reassignment waits for.
	recovering bool
	// inherited: the partition is recovering, and a transaction of an earlier leader epoch is open. It may have lost
	// its marker, so the leader extends the recovery, from which later leaders learn of the risk.
	inherited bool
	// confirmed: the controller has found nothing to change in this partition epoch.
	confirmed bool

	// durable: every member of the ISR has flushed all that was acknowledged, so that one that loses power stays in it. Then a record counts only when
	// it is flushed, also with write.caching. cached is how far the watermark may have gone without that.
	durable bool
	cached  int64

	// asked is the ISR that the controller has been asked for, nil if there is no such request. Until its outcome is certain, the high watermark
	// waits for the members of both sets (KIP-497): the controller may elect any of them. askedDurable is the rest of that request.
	asked        []int32
	askedDurable bool
	// askedOn is the image by which that ISR was chosen, and refusedOn the one by which the last refused one was: the controller knew a newer image,
	// so that only another one is a reason to ask again.
	askedOn, refusedOn *metadata.Image

	followers []follower
}

// follower is another replica of the partition, as its fetches show it.
type follower struct {
	id          int32
	brokerEpoch int64 // of the process that the rest is about
	end         int64 // of its log, -1 until it has fetched in this leader epoch
	synced      int64 // up to where its log is on its disk
	start       int64 // of its log, durable

	// caughtUp is when the follower last had all that the leader's log held at that time. A fetch that reaches the end that the log had at the
	// fetch before (endThen) shows that it was caught up at that earlier time (fetched).
	caughtUp, fetched time.Time
	endThen           int64
	kept              time.Time // when a fetch last showed that
	heard             time.Time // its last fetch

	// copier is the broker epoch of the process that is copying the log from empty and has not flushed up to
	// the purge offset yet; 0 if there is none. See purges.go.
	copier int64

	early *FollowerFetch // the last one of a process that the image did not know yet
}

// moment is what a leadership is judged by: the leader's own log, the time, and the newest image.
type moment struct {
	start, end, synced int64 // of the leader's log
	caching            bool  // write.caching
	markerEnd          int64 // with write.caching: the offset after the last transaction marker, read after end
	now                time.Time
	lag                time.Duration // replica.lag.time.max.ms
	img                *metadata.Image
	slow               bool    // the leader's own disk is slow
	silent             []int32 // brokers that the leader does not hear; see links.go
}

// claim is the offset up to which a replica vouches for what it has: for what is on its disk, or with write.caching for what is in its log. The
// controller has to know of the latter first. A replica that has not flushed the last transaction marker vouches only for
// its disk, so that the high watermark never passes a marker that a power failure could take.
func (l *leadership) claim(m *moment, end, synced int64) int64 {
	if m.caching && synced >= m.markerEnd && (len(l.followers) == 0 || !l.durable && (l.asked == nil || !l.askedDurable)) {
		return end
	}
	return synced
}

// member is a replica that is to be in the ISR, and the process that was seen to have caught up; 0 where none was seen in this leader epoch.
type member struct {
	id          int32
	brokerEpoch int64
}

// lead begins the leadership of a leader epoch. A member of the ISR has the time of a lag to fetch before it can be taken out.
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

// follow takes over the state that the cluster has agreed on. A newer one settles what became of a request: the controller accepts a request
// only for the partition epoch that it names, and raises that epoch.
func (l *leadership) follow(p *metadata.Partition, minISR int) {
	l.minISR = minISR
	if p.PartitionEpoch <= l.partitionEpoch {
		return
	}
	before, known := l.isr, l.followers
	l.partitionEpoch, l.isr, l.elr, l.durable, l.asked = p.PartitionEpoch, p.ISR, p.ELR, p.Durable, nil
	l.recovering, l.confirmed = p.Recovering, false
	l.followers = make([]follower, 0, max(0, len(p.Replicas)-1))
	for _, id := range p.Replicas {
		if id == l.self {
			continue
		}
		f := follower{id: id, end: -1, synced: -1, start: -1, endThen: -1}
		if i := slices.IndexFunc(known, func(f follower) bool { return f.id == id }); i >= 0 {
			f = known[i]
		}
		if slices.Contains(before, id) && !slices.Contains(l.isr, id) {
			f.outOfSync()
		}
		l.followers = append(l.followers, f)
	}
}

// outOfSync forgets when the follower had caught up. It has to show that again, so that the high watermark does not wait for one that comes back with less.
func (f *follower) outOfSync() {
	f.caughtUp, f.kept, f.fetched, f.endThen = time.Time{}, time.Time{}, time.Time{}, -1
}

func (l *leadership) find(id int32) *follower {
	for i := range l.followers {
		if l.followers[i].id == id {
			return &l.followers[i]
		}
	}
	return nil
}

// note takes account of a fetch that continues the leader's log. It must not be called for one that the leader answers with a truncation.
//
// The error is ErrStaleBroker for a process that another one has replaced, and ErrNotReplica for a broker that has no replica. A process that
// the image does not know yet is served, and counts when the image knows it (noteEarly).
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
		f.fetched, f.endThen = time.Time{}, -1 // what another process had says nothing of this one
		if !slices.Contains(l.isr, f.id) {
			f.caughtUp, f.kept = time.Time{}, time.Time{}
		}
	}
	claim := l.claim(m, q.End, q.Flushed)
	reached := f.endThen >= 0 && claim >= f.endThen
	switch {
	case claim >= m.end:
		f.caughtUp, f.kept = m.now, m.now
	case reached && f.fetched.After(f.caughtUp):
		f.caughtUp = f.fetched
		if m.now.Sub(f.fetched) <= m.lag/10 { // one that is always seconds behind does not keep up
			f.kept = m.now
		}
	}
	if reached || f.endThen < 0 { // a follower fetches several times while it flushes: its claim is to reach the end of then, and not one that moves on
		f.fetched, f.endThen = m.now, m.end
	}
	f.brokerEpoch, f.end, f.synced, f.start, f.early, f.heard = q.BrokerEpoch, q.End, q.Flushed, q.Start, nil, m.now
	return nil
}

// noteEarly takes account of fetches that came before the image knew their processes. There may be no other for a long time: a follower that has all
// records fetches again when there are more.
func (l *leadership) noteEarly(m *moment) {
	for i := range l.followers {
		f := &l.followers[i]
		if f.early == nil {
			continue
		}
		if b := m.img.Broker(f.id); b != nil && b.Epoch >= f.early.BrokerEpoch {
			q := f.early
			f.early = nil
			_ = l.note(q, m) // a process that was replaced since does not count
		}
	}
}

// inSync reports whether the follower has all that the log has, or had it within the time of a lag.
func (l *leadership) inSync(f *follower, m *moment) bool {
	return f.end >= 0 && l.claim(m, f.end, f.synced) >= m.end || !f.caughtUp.IsZero() && m.now.Sub(f.caughtUp) <= m.lag
}

// keepsUp reports whether a follower that is in sync can be expected to stay so. One whose disk or network is too slow for what is written may have had
// everything within the time of a lag, but falls behind: it would enter the ISR, hold up all writes, and leave again. So a fetch must have shown within a
// third of that time that it had everything; a slow disk that keeps up does so. Below the minimum ISR any follower in sync is welcome.
func (l *leadership) keepsUp(f *follower, m *moment) bool {
	return l.inSync(f, m) && (l.claim(m, f.end, f.synced) >= m.end || m.now.Sub(f.kept) <= m.lag/3 || len(l.isr) < l.minISR)
}

// eligible reports whether the controller would let the follower into the ISR, and what is known of it is about the process that would enter. A follower whose
// disk does not keep up is needed only below the minimum ISR.
func (l *leadership) eligible(f *follower, m *moment) bool {
	b := m.img.Broker(f.id)
	return b != nil && b.Active() && b.Epoch == f.brokerEpoch && (b.KeepsUp() || len(l.isr) < l.minISR) && !slices.Contains(m.silent, f.id)
}

// waitsFor reports whether the high watermark waits for a follower: it is in the ISR, may be by now, or has caught up and is about to be. Without
// the last the watermark could run ahead of a follower for ever.
func (l *leadership) waitsFor(f *follower, m *moment) bool {
	if slices.Contains(l.isr, f.id) || slices.Contains(l.asked, f.id) {
		return true
	}
	return f.end >= 0 && l.keepsUp(f, m) && l.eligible(f, m)
}

// watermark returns how far the high watermark may rise: to the least offset that the leader and all whom it waits for vouch for. It stands still
// below the minimum ISR, because a replica that leaves the ISR there is still eligible to lead (KIP-966) and must lack nothing.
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

// stillEnough is enough after an append. A replica that may be in the ISR counts: the watermark has waited for it.
func (l *leadership) stillEnough() bool {
	n := len(l.isr)
	for _, id := range l.asked {
		if !slices.Contains(l.isr, id) {
			n++
		}
	}
	return n >= l.minISR
}

// change returns the ISR to ask the controller for, nil if the present one is right, or nothing can be asked now. hw is the high watermark.
//
// A follower enters when it has caught up, its claim has reached the watermark and the start of the leader epoch, its log begins where the leader's
// does, and the controller would accept it. To have reached the watermark alone proves nothing: below the minimum ISR that is old. A follower leaves that has
// not caught up for the time of a lag, unless keep is set. A leader whose own disk is slow cannot tell whose fault that is, and takes out only one that has
// not fetched for as long. A follower behind a broken link leaves sooner (cutOff).
func (l *leadership) change(hw int64, m *moment, keep bool) []member {
	for i := range l.followers { // no fetch tells it while the log does not grow
		if f := &l.followers[i]; f.end >= 0 && l.claim(m, f.end, f.synced) >= m.end {
			f.caughtUp, f.kept = m.now, m.now
		}
	}
	if l.asked != nil || l.refusedOn == m.img {
		return nil
	}
	extended := l.inherited && l.confirmed
	changes := l.recovering && !extended || l.durableWith(l.isr, m) != l.durable
	for i := range l.followers {
		f := &l.followers[i]
		changes = changes || l.belongs(f, hw, m, keep) != slices.Contains(l.isr, f.id)
	}
	if !changes {
		return nil
	}
	members := []member{{id: l.self}}
	l.asked, l.askedOn = []int32{l.self}, m.img
	for i := range l.followers {
		if f := &l.followers[i]; l.belongs(f, hw, m, keep) {
			members = append(members, member{f.id, f.brokerEpoch})
			l.asked = append(l.asked, f.id)
		}
	}
	l.askedDurable = l.durableWith(l.asked, m)
	return members
}

// durableWith reports whether the partition can be called durable with this ISR: records count only when they are flushed, and each member has
// flushed what counted without that. The only replica of a partition is not asked to become durable, because nobody else could lead.
func (l *leadership) durableWith(isr []int32, m *moment) bool {
	if m.caching || l.durable || len(l.followers) == 0 || len(isr) < l.minISR { // below that the ELR was not asked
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

// lowWatermark returns the least log start of the replicas that are alive. One that is not counts where it can be elected when it is back: records that
// were deleted would be there again. start is the leader's own.
func (l *leadership) lowWatermark(start int64, img *metadata.Image) int64 {
	for i := range l.followers {
		f := &l.followers[i]
		b := img.Broker(f.id)
		if b != nil && !b.Fenced || slices.Contains(l.isr, f.id) || slices.Contains(l.asked, f.id) || slices.Contains(l.elr, f.id) {
			start = min(start, f.start)
		}
	}
	return start
}

// answered looks at the controller's answer to a request that was for the partition epoch before, and is after if something has changed. It
// reports whether the same is to be asked for again: the controller had no room for it, or is one no longer. Where a member was refused, another ISR may
// be asked for. All other requests stay pending until an image tells what has become of them.
func (l *leadership) answered(before, after int32, code int16) (again bool) {
	switch {
	case code == metadata.CodeRequestTimedOut, code == metadata.CodeNotController:
		return true
	case before != l.partitionEpoch:
	case code == metadata.CodeNone && after == before: // there was nothing to change
		l.asked, l.confirmed = nil, true
	case code == metadata.CodeIneligibleReplica:
		l.asked, l.refusedOn = nil, l.askedOn
	}
	return false
}
