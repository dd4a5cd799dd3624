package replica

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// A backup needs the high watermarks of all partitions at one instant. Each broker therefore freezes its
// watermarks, and reports them once all brokers have done so. Appends and replication continue; only
// acknowledgements wait.
//
// A watermark may still rise just after Hold, if its update started earlier. The backup remains consistent: any
// record that the newly committed records depend on was committed before the hold, so the backup includes it
// too.

var (
	// ErrHoldEnded means that the hold is no longer active, so the high watermarks may have moved.
	ErrHoldEnded = errors.New("the hold of the high watermarks timed out")
	// ErrWatermarkLags means that a new leader does not know yet which of its records are committed.
	ErrWatermarkLags = errors.New("the new leader's high watermark has not reached the start of its epoch")
)

// hold is the current freeze of the high watermarks for a backup. Its pointer is nil if they are not frozen.
type hold struct{ cut atomic.Pointer[heldCut] }

type heldCut struct {
	id uint64
	// before has the state, just before the hold, of the partitions that this broker leads. Release reports
	// these earlier log start offsets, because a hold does not freeze them. By the time of Release, a client may
	// have committed an offset on a broker that was released earlier and then called DeleteRecords here. The
	// backup would contain that deletion but not the commit.
	before map[*Partition]Committed
}

func (h *hold) active() bool { return h.cut.Load() != nil }

// Committed describes the committed records of a partition on its leader.
type Committed struct {
	TopicID            metadata.ID
	Index, LeaderEpoch int32
	// Start is the log start offset, and End the high watermark.
	Start, End int64
	// CompactedTo is the greater of the last stable offset and storage.Log.CompactionReach. While the log's
	// CompactionReach stays at or below it, compaction has removed no record in favor of one that is uncommitted
	// now or belongs to an open transaction.
	CompactedTo int64
}

// Committed returns the state of a partition that this broker leads in a leader epoch; -1 stands for any epoch.
func (p *Partition) Committed(leaderEpoch int32) (Committed, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.view.Load()
	if err := v.check(leaderEpoch); err != nil {
		return Committed{}, err
	}
	if p.lead == nil {
		return Committed{}, ErrNotLeader
	}
	hw, stable := p.watermarks(v.log)
	if p.watermarkLagsLocked() {
		return Committed{}, ErrWatermarkLags
	}
	return Committed{
		TopicID: p.TopicID, Index: p.Index, LeaderEpoch: v.epoch,
		Start: min(v.log.Start(), hw), End: hw, CompactedTo: max(stable, v.log.CompactionReach()),
	}, nil
}

// Hold freezes the high watermarks until Release is called with the same cut id, or until the timeout. Hold does
// nothing during another hold, so that a series of calls cannot prolong it.
func (m *Manager) Hold(cut uint64, timeout time.Duration) {
	h := &heldCut{id: cut, before: map[*Partition]Committed{}}
	for _, p := range m.all() {
		if c, err := p.Committed(-1); err == nil {
			h.before[p] = c
		}
	}
	if m.hold.cut.CompareAndSwap(nil, h) {
		time.AfterFunc(timeout, func() { m.endHold(h) })
	}
}

// Release ends a hold, and returns the frozen state of the partitions that this broker leads. It omits those
// for which Partition.Committed fails, and those whose leader epoch has changed since Hold.
func (m *Manager) Release(cut uint64) (held []Committed, err error) {
	h := m.hold.cut.Load()
	if h == nil || h.id != cut {
		return nil, ErrHoldEnded
	}
	for p, before := range h.before {
		if c, err := p.Committed(before.LeaderEpoch); err == nil {
			c.Start = min(c.Start, before.Start)
			held = append(held, c)
		}
	}
	if !m.endHold(h) {
		return nil, ErrHoldEnded
	}
	return held, nil
}

func (m *Manager) endHold(h *heldCut) bool {
	if !m.hold.cut.CompareAndSwap(h, nil) {
		return false
	}
	var n Notifications
	for _, p := range m.all() {
		p.advance(&n)
	}
	n.Send()
	return true
}
