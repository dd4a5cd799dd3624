package replica

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// A backup needs the high watermarks of all partitions at one instant. Each broker therefore stops its watermarks, and
// reports them once all brokers have done so. Appends and replication continue; only acknowledgements wait.
//
// A watermark may still rise just after Hold, if its update began earlier. That is harmless: whatever caused those
// records was committed before the hold, and is reported too.

// MaxHold is how long a broker holds its high watermarks without a Release.
const MaxHold = 100 * time.Millisecond

var (
	// ErrHoldEnded means that the high watermarks moved before they were reported.
	ErrHoldEnded = errors.New("the hold of the high watermarks timed out")
	// ErrWatermarkLags means that a new leader does not know yet which of its records are committed.
	ErrWatermarkLags = errors.New("the new leader's high watermark has not reached the start of its epoch")
)

// hold is the identifier of the cut for which the watermarks stand still, or 0.
type hold struct{ cut atomic.Uint64 }

func (h *hold) active() bool { return h.cut.Load() != 0 }

// Committed describes the committed records of a partition on its leader.
type Committed struct {
	TopicID            metadata.ID
	Index, LeaderEpoch int32
	// Start is the log start offset, and End the high watermark.
	Start, End int64
	// CompactedTo is how far compaction may go without removing a record in favor of one that is uncommitted now, or
	// belongs to an open transaction. See storage.Log.CompactionReach.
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
	if hw < p.lead.epochStart {
		return Committed{}, ErrWatermarkLags
	}
	return Committed{
		TopicID: p.TopicID, Index: p.Index, LeaderEpoch: v.epoch,
		Start: min(v.log.Start(), hw), End: hw, CompactedTo: max(stable, v.log.CompactionReach()),
	}, nil
}

// Hold stops the high watermarks until Release, or for MaxHold. cut is not 0. Hold does nothing during another hold, so
// that a series of calls cannot prolong it.
func (m *Manager) Hold(cut uint64) {
	if m.hold.cut.CompareAndSwap(0, cut) {
		time.AfterFunc(MaxHold, func() { m.endHold(cut) })
	}
}

// Release ends a hold, and returns the state in which it has kept the partitions that this broker leads. It omits those
// for which Partition.Committed fails.
func (m *Manager) Release(cut uint64) (held []Committed, err error) {
	for _, p := range m.all() {
		if c, err := p.Committed(-1); err == nil {
			held = append(held, c)
		}
	}
	if !m.endHold(cut) {
		return nil, ErrHoldEnded
	}
	return held, nil
}

func (m *Manager) endHold(cut uint64) bool {
	if cut == 0 || !m.hold.cut.CompareAndSwap(cut, 0) {
		return false
	}
	var n Notifications
	for _, p := range m.all() {
		p.advance(&n)
	}
	n.Send()
	return true
}
