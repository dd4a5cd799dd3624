package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

var errNoStore = fmt.Errorf("%w: the topic is tiered, but this node has no object store; set remote.storage.url", storage.ErrStorage)

// Tier is what leaders need from tiered storage.
type Tier interface {
	// RaiseStart commits a log start offset to the partition's tier pointer, and returns when this node's image
	// has the new offset. It sends no request to the object store.
	RaiseStart(ctx context.Context, p *Partition, leaderEpoch int32, offset int64) error
	// EndState reads the partition's TieredState from the object store.
	EndState(ctx context.Context, p *Partition) (TieredState, error)
	// CheckDiscard returns nil if the store was just found to have the log's uploaded records. Otherwise it starts
	// to verify them, and continues while the calls are repeated. It does not block.
	CheckDiscard(log *storage.Log) error
	// Rescue uploads the records of a new leader's log that the store has lost, before that log is discarded.
	Rescue(ctx context.Context, log *storage.Log) error
	// NeedsStray reports whether the files of a log that was set aside may have records that the store has lost. It does
	// not block.
	NeedsStray(s storage.StrayLog) bool
}

// TieredState is the state of a log at its tiered end, which is the offset after its last uploaded record.
type TieredState struct {
	End       int64
	Epochs    []storage.Epoch
	Producers []byte              // in the format of a .snapshot file
	Aborted   []record.AbortedTxn // the transactions that are open at End and were aborted later
}

// SetTier connects the manager to tiered storage. It must precede Run.
func (m *Manager) SetTier(t Tier) { m.tier = t }

// LeaderLog returns the log and its last stable offset, if this broker leads the partition in a leader epoch.
func (p *Partition) LeaderLog(leaderEpoch int32) (log *storage.Log, lastStable int64, err error) {
	v := p.view.Load()
	if err := v.check(leaderEpoch); err != nil {
		return nil, 0, err
	}
	_, lastStable = p.watermarks(v.log)
	return v.log, lastStable, nil
}

// followPointerLocked passes the range of uploaded offsets from the partition's metadata.TierPointer to the log.
//
// The pointer is the only authority on the log start of remote records. A replica's own log start offset may be
// too high, for example after the loss of its recovery point, and would delete history if that replica became
// the leader.
func (p *Partition) followPointerLocked() {
	if p.log == nil {
		return
	}
	// A follower ignores an image in which nothing was uploaded yet (version 0). That image may be stale: the
	// leader may already have sent the leader epochs of uploaded records, and an empty range would make the log
	// discard those epochs.
	if t := p.want.state.Tier(); t.Version > 0 || p.want.leader == p.manager.opts.NodeID {
		p.log.SetTiered(t.Start, t.End)
	}
	p.matchUntieredStartLocked() // an idle follower sends no further fetch
}

// matchUntieredStartLocked deletes the formerly uploaded records that an in-sync follower lacks, after tiering was disabled. The
// leader would otherwise serve them until that follower leads, and they would disappear long after the operator's decision.
func (p *Partition) matchUntieredStartLocked() {
	if p.lead == nil || p.want.leader != p.manager.opts.NodeID {
		return
	}
	end := p.want.state.Tier().DisabledEnd
	if end == 0 || p.want.topic == nil || p.want.topic.RemoteStorageEnable {
		return
	}
	var start int64
	for i := range p.lead.followers {
		if f := &p.lead.followers[i]; slices.Contains(p.want.state.ISR, f.id) {
			start = max(start, min(f.start, end))
		}
	}
	if start > p.log.DurableStart() {
		p.manager.followStart(p, leaderStart{p.want.leader, start})
	}
}

// raiseTieredStart commits the new log start of a tiered partition, before its local records are deleted.
func (p *Partition) raiseTieredStart(ctx context.Context, leaderEpoch int32, offset int64) error {
	if p.manager.tier == nil {
		return errNoStore
	}
	switch err := p.manager.tier.RaiseStart(ctx, p, leaderEpoch, offset); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ErrTimedOut
	default:
		return fmt.Errorf("%w: cannot commit the log start offset: %s", ErrNotLeader, err.Error())
	}
}

// restartOffset reports whether a follower of a tiered log must discard its log, and the offset at which it then
// continues. That applies if its next records are only in the object store. It also applies to an empty follower
// that cannot be elected, if it is at another offset or lacks the state of the earlier records.
func (p *Partition) restartOffset(log *storage.Log, q *FollowerFetch) (offset int64, restarts bool) {
	start, local := log.Start(), log.LocalStart()
	if log.TieredEnd() == 0 || q.End >= local && q.LastEpoch >= 0 {
		return 0, false
	}
	offset = local
	if q.SkipsTiered {
		offset = log.SegmentStart(log.TieredEnd())
	}
	if q.End < local {
		return offset, true
	}
	// The follower's log is empty. Without epochs it has no producer state either: it is new, has discarded its
	// log, or has crashed while resetting its log to a Prefix.
	lacksState := offset > start && log.EpochAt(offset-1) >= 0
	return offset, (q.End != offset || lacksState) && !p.electable(q.Broker)
}

// electable reports whether a replica can win a clean election, so that its log end must not fall.
func (p *Partition) electable(broker int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lead == nil || slices.Contains(slices.Concat(p.lead.isr, p.lead.proposed, p.lead.elr), broker)
}

// Prefix returns the leader epochs and the producer state that a follower needs to continue at the offset end
// without the earlier records. It reads from the disk, not from the object store.
func (p *Partition) Prefix(leaderEpoch int32, end int64) (*storage.Prefix, error) {
	v := p.view.Load()
	if err := v.leads(leaderEpoch); err != nil {
		return nil, err
	}
	prefix, err := v.log.Prefix(end)
	return prefix, cmp.Or(err, p.view.Load().leads(leaderEpoch)) // check again: the log may have changed if the leadership was lost
}
