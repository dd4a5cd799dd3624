package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
)

// This file lets consumers read from a nearby replica (KIP-392): the leader selects a follower, which then
// serves them.

// Nearest returns an in-sync follower in a consumer's rack that has the records from offset on. It returns -1
// if there is none, or if this leader is in that rack itself.
func (p *Partition) Nearest(rack string, offset int64) int32 {
	img := p.manager.img.Load()
	if self := img.Broker(p.manager.opts.NodeID); self == nil || self.Rack == rack {
		return metadata.NoLeader
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lead == nil {
		return metadata.NoLeader
	}
	remote := p.log.Start() <= offset && offset < p.log.TieredEnd() // f.start covers only local records, but followers also serve uploaded ones
	var best *follower
	for i := range p.lead.followers {
		f := &p.lead.followers[i]
		b := img.Broker(f.id)
		if b == nil || b.Fenced || b.Rack != rack || !slices.Contains(p.lead.isr, f.id) || offset < f.start && !remote || offset > f.end {
			continue
		}
		if p.manager.silent(f.id) || !slices.ContainsFunc(p.tails, func(s *Subscription) bool { return s.broker == f.id }) {
			continue // the follower is not fetching, and would send the consumer back to the leader
		}
		if best == nil || f.end > best.end {
			best = f
		}
	}
	if best == nil {
		return metadata.NoLeader
	}
	return best.id
}

// ReadReplica is ReadLeader for a follower. It returns records below the high watermark that this broker knows,
// and none between that and its log end. For an offset that it lacks, and for a reader whose log diverges, it
// returns storage.ErrOutOfRange, which sends clients back to the leader. A replica that is not in the ISR, is
// stalled, or has lost contact with its leader returns ErrNotLeader.
func (p *Partition) ReadReplica(q ReadRequest) (ReadResult, error) {
	v := p.view.Load()
	res := ReadResult{HighWatermark: -1, LastStable: -1, LogStart: -1, DivergingEpoch: -1, DivergingEnd: -1}
	switch err := v.check(q.LeaderEpoch); {
	case v.err != ErrNotLeader || v.log == nil || v.removed || !v.access.ServesReads() || v.leader == metadata.NoLeader:
		return res, ErrNotLeader
	case err != ErrNotLeader:
		return res, err // the epochs differ
	case !v.inISR || p.stalled.Load() || p.manager.silent(v.leader):
		return res, ErrNotLeader
	}
	res.LogStart = v.log.Start()
	res.HighWatermark, res.LastStable = p.watermarks(v.log)
	if q.Offset < res.LogStart {
		p.refreshLeader()
	}
	if _, _, diverges, err := diverging(v.log, q.LastFetchedEpoch, q.Offset); diverges || err != nil {
		return res, storage.ErrOutOfRange
	}
	err := res.read(p, v.log, &q)
	if errors.Is(err, storage.ErrCorrupt) {
		err = storage.ErrOutOfRange // the leader may have an intact copy
	}
	return res, err
}

// SetStalled records whether this replica fails to store what its leader sends, for example on a full disk.
// While it is stalled, it serves no consumers.
func (p *Partition) SetStalled(stalled bool) {
	if p.stalled.CompareAndSwap(!stalled, stalled) && stalled {
		p.wakeReaders()
	}
}

// redirectReaders wakes the consumers of the followers whose leaders are silent (see links.go), so that their
// next read returns ErrNotLeader.
func (m *Manager) redirectReaders() {
	for _, p := range m.all() {
		if leader, _ := p.LeaderEpoch(); m.silent(leader) {
			p.wakeReaders()
		}
	}
}

// wakeReaders makes the fetch sessions read the partition again. They skip a partition that has not moved, and
// would otherwise never see an error.
func (p *Partition) wakeReaders() {
	n := new(Notifications)
	p.mu.Lock()
	n.moved(p.subs, Everything)
	p.mu.Unlock()
	n.Send()
}

// watchedFor is how long a follower keeps reporting to the leader that it has consumers (FollowerFetch.Watched)
// after the last one has unsubscribed. Clients without a fetch session subscribe and unsubscribe with each
// request.
const watchedFor = 10 * time.Second

// OnReader registers f, which is called when this follower should send the leader a fresh fetch:
//   - A consumer starts waiting for records here, and none has recently.
//   - A consumer requests records that this replica's own retention has deleted.
//   - The log start offset has been raised to the leader's.
//
// f is called with no lock held, and must not block.
func (p *Partition) OnReader(f func()) {
	p.mu.Lock()
	p.onReader = f
	p.mu.Unlock()
}

// refreshLeader triggers a fetch that reports this log's start offset. Until the leader knows that offset, it
// keeps sending consumers here.
func (p *Partition) refreshLeader() {
	p.mu.Lock()
	f := p.onReader
	p.mu.Unlock()
	if f != nil {
		f()
	}
}

// watchedLocked reports whether consumers are waiting for records of this replica, or were recently.
func (p *Partition) watchedLocked() bool {
	return len(p.subs) > 0 || !p.lastConsumerLeft.IsZero() && time.Since(p.lastConsumerLeft) < watchedFor
}
