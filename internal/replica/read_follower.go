package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
)

// This file lets consumers read from a replica near them (KIP-392): the leader names one, and it serves them as a follower.

// Nearest returns a follower in the rack of a consumer that has the records from offset on, and is in sync. It returns -1 if there is none, or this
// leader is in the rack too.
func (p *Partition) Nearest(rack string, offset int64) int32 {
	img := p.m.img.Load()
	if self := img.Broker(p.m.o.NodeID); self == nil || self.Rack == rack {
		return metadata.NoLeader
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lead == nil {
		return metadata.NoLeader
	}
	remote := p.log.Start() <= offset && offset < p.log.TieredEnd() // followers report their local starts
	var best *follower
	for i := range p.lead.followers {
		f := &p.lead.followers[i]
		b := img.Broker(f.id)
		if b == nil || b.Fenced || b.Rack != rack || !slices.Contains(p.lead.isr, f.id) || offset < f.start && !remote || offset > f.end {
			continue
		}
		if p.m.silent(f.id) || !slices.ContainsFunc(p.tails, func(s *Subscription) bool { return s.broker == f.id }) {
			continue // it is not fetching, and would send the consumer back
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

// ReadReplica is ReadLeader where this broker follows the partition. It returns records below the high watermark that this broker knows, and none
// between that and the end of its log. What it does not have, the leader may have: the error is storage.ErrOutOfRange then, also where the
// reader's records differ from these, and with it clients go back to the leader. A replica that has stopped following returns ErrNotLeader.
func (p *Partition) ReadReplica(q ReadRequest) (ReadResult, error) {
	v := p.view.Load()
	res := ReadResult{HighWatermark: -1, LastStable: -1, LogStart: -1, DivergingEpoch: -1, DivergingEnd: -1}
	switch err := v.check(q.LeaderEpoch); {
	case v.err != ErrNotLeader || v.log == nil || v.removed || v.restoring || v.leader == metadata.NoLeader:
		return res, ErrNotLeader
	case err != ErrNotLeader:
		return res, err // the epochs differ
	case !v.inISR || p.stalled.Load() || p.m.silent(v.leader):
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
		err = storage.ErrOutOfRange // the leader may have whole ones
	}
	return res, err
}

// SetStalled records whether this replica fails to store what its leader sends, for example on a full disk.
// While it does, it serves no consumers.
func (p *Partition) SetStalled(stalled bool) {
	if p.stalled.CompareAndSwap(!stalled, stalled) && stalled {
		p.wakeReaders()
	}
}

// redirectReaders wakes the consumers of the replicas whose leaders are silent.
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

// watchedFor is how long a follower counts as read from after a consumer has left: clients without a fetch session come and go with each request.
const watchedFor = 10 * time.Second

// OnReader has f called when the leader has to know more of this replica: a consumer begins to wait for records here and none has lately, one asks for records
// that were deleted here, as retention does at each replica by itself, or this log begins where the leader's does. f is called with no lock held, and must not
// block.
func (p *Partition) OnReader(f func()) {
	p.mu.Lock()
	p.onReader = f
	p.mu.Unlock()
}

// refreshLeader has the leader told where this log begins. Until it knows that, it sends consumers back here.
func (p *Partition) refreshLeader() {
	p.mu.Lock()
	f := p.onReader
	p.mu.Unlock()
	if f != nil {
		f()
	}
}

// watchedLocked reports whether consumers wait for records of this replica, or did lately.
func (p *Partition) watchedLocked() bool {
	return len(p.subs) > 0 || !p.read.IsZero() && time.Since(p.read) < watchedFor
}
