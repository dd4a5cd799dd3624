package replica

import (
	"errors"
	"slices"

	"github.com/chronik-stream/chronik/internal/storage"
)

// This file is the leader's side of replication: it serves the followers' fetches and tracks their progress.

// errOtherStream rejects a late fetch on a stream that the follower has since replaced for the partition.
var errOtherStream = errors.New("replica: the follower has another stream for the partition")

// FollowerFetch is a follower's fetch request for one partition. It also describes the follower's log.
type FollowerFetch struct {
	Via         *Subscription // the subscription of the stream that carried the fetch; see Partition.Follow
	Broker      int32
	BrokerEpoch int64 // identifies the follower's process
	LeaderEpoch int32
	End         int64 // log end offset, from which the follower wants records
	Flushed     int64
	Start       int64 // durable log start offset
	LastEpoch   int32 // leader epoch of the last record, or -1
	Watched     bool  // consumers are reading from the follower
	Corrupt     bool  // the records that the follower last received at End were corrupt
	SkipsTiered bool  // the follower need not copy uploaded records (follower.fetch.last.tiered.offset.enable)
}

// Fetched records a follower's fetch, which may raise the high watermark or let the follower join the ISR. If
// the follower must first truncate or reset its log, the fetch does not count as progress.
func (p *Partition) Fetched(q *FollowerFetch, n *Notifications) (LeaderLog, error) {
	v := p.view.Load()
	if err := v.leads(q.LeaderEpoch); err != nil {
		return LeaderLog{}, err
	}
	l := compare(v.log, q)
	if at, restarts := p.restartOffset(v.log, q); restarts {
		return LeaderLog{Start: l.Start, End: l.End, OutOfRange: true, Prefix: &storage.Prefix{End: at}}, nil
	}
	if l.Diverges || l.OutOfRange {
		return l, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lead == nil || p.want.epoch != q.LeaderEpoch {
		return l, ErrNotLeader
	}
	if q.Via != nil && !slices.Contains(p.tails, q.Via) {
		return l, errOtherStream
	}
	if at, found := p.lead.foreignTail(q, p.hw.Load()); found {
		l.Diverges, l.Epoch, l.EpochEnd = true, q.LastEpoch, at
		return l, nil
	}
	m := p.momentLocked(v)
	p.lead.noteRepairs(v.log.PurgingRepairs())
	switch missed, err := p.lead.missedPurge(q, v.log.PurgeOffset(), &m); {
	case err != nil:
		return l, err
	case missed && v.log.NeedsRepair(): // the follower may have the last intact copy, so it keeps its log
		return LeaderLog{}, storage.ErrCorrupt
	case missed:
		return recopy(l), nil
	case q.End > l.Start && v.log.TieredEnd() == 0 && p.lead.unverified(q, v.log): // restartOffset covers a tiered log
		// The offsets that the follower has deleted may have other records here, which its claim would commit.
		return LeaderLog{Start: l.Start, End: l.Start, OutOfRange: true}, nil
	}
	if err := p.lead.note(q, &m); err != nil {
		return l, err
	}
	if q.Corrupt {
		v.log.Suspect(q.End)
	}
	p.matchUntieredStartLocked()
	p.manager.starts.signal()
	p.advanceLocked(n)
	p.changeISRLocked(&m, true)
	l.Watermark = p.hw.Load()
	return l, nil
}

// unverified reports whether nothing shows that a follower has had this log's records: it has none left to compare,
// cannot win a clean election, and has not followed in this leader epoch. Without the last condition, a follower
// whose retention keeps up with its copying would start over forever.
func (l *leadership) unverified(q *FollowerFetch, log history) bool {
	// The durable start of an empty log may lag, so a missing epoch suffices unless this log's record has none either.
	empty := q.LastEpoch < 0 && (q.Start == q.End || log.EpochAt(q.End-1) >= 0)
	f := l.find(q.Broker)
	return empty && f != nil && f.brokerEpoch != q.BrokerEpoch &&
		!slices.Contains(l.isr, q.Broker) && !slices.Contains(l.proposed, q.Broker) && !slices.Contains(l.elr, q.Broker)
}

// WaitsFor reports whether the high watermark waits for a broker's replica, which is in the ISR or about to
// join it.
func (p *Partition) WaitsFor(broker int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Contains(p.want.state.ISR, broker) {
		return true
	}
	if p.lead == nil {
		return false
	}
	f, m := p.lead.find(broker), p.momentLocked(p.view.Load())
	return f != nil && p.lead.waitsFor(f, &m)
}

// End returns the end of the log that this broker leads, 0 if it does not lead the partition.
func (p *Partition) End() int64 {
	if v := p.view.Load(); v.err == nil {
		return v.log.End()
	}
	return 0
}

// Sparse reports whether the log may have offset gaps; see storage.Log.Sparse.
func (p *Partition) Sparse() bool {
	log := p.view.Load().log
	return log != nil && log.Sparse()
}

// Empty reports whether the local log is open and has no records.
func (p *Partition) Empty() bool {
	log := p.view.Load().log
	return log != nil && log.Start() == log.End()
}

// ReadFollower returns records for a follower, up to the end of the log.
func (p *Partition) ReadFollower(broker, leaderEpoch int32, from int64, maxBytes int, minOne bool) (storage.Slice, error) {
	v := p.view.Load()
	if err := v.leads(leaderEpoch); err != nil {
		return storage.Slice{}, err
	}
	read := v.log.Read
	if from < p.hw.Load() { // a follower cannot detect every corrupt header; verifying committed records delays no write
		read = v.log.ReadVerified
	}
	s, err := read(from, v.log.End(), maxBytes, minOne)
	if errors.Is(err, storage.ErrClosed) {
		err = ErrNotLeader
	}
	// Check the purge offset after the read, because the cleaner may have purged tombstones or markers since the
	// follower's fetch was accepted.
	if err == nil && from < v.log.PurgeOffset() && !p.mayReadPurged(v.log, broker, leaderEpoch) {
		s.Release()
		return storage.Slice{}, errPurged
	}
	return s, err
}

// Follow subscribes s to every append, even above the high watermark, and to every rise of the high watermark.
// It replaces and returns an earlier subscription of the same broker, if any. Fetches through the earlier
// subscription are rejected from then on: they may arrive after those of the new stream, yet describe an older
// state of the log.
func (p *Partition) Follow(s *Subscription, broker int32) (earlier *Subscription) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.Partition, s.broker, s.at = p, broker, -1
	if i := slices.IndexFunc(p.tails, func(t *Subscription) bool { return t.broker == broker }); i >= 0 {
		earlier, p.tails[i] = p.tails[i], s
		return earlier
	}
	p.tails = append(p.tails, s)
	return nil
}

// Unfollow removes s. After it returns, Reader.Moved is not called for s.
func (p *Partition) Unfollow(s *Subscription) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tails = slices.DeleteFunc(p.tails, func(t *Subscription) bool { return t == s })
}
