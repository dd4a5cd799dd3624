package replica

import (
	"context"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// Tier is what leaders need from tiered storage.
type Tier interface {
	// RaiseStart commits a log start offset to the partition's tier pointer, and returns when this node's image has
	// it. It sends no request to the store.
	RaiseStart(ctx context.Context, p *Partition, leaderEpoch int32, offset int64) error
	// EndState reads the state at the tiered end from the store.
	EndState(ctx context.Context, p *Partition) (TieredState, error)
}

// TieredState is the state of a log at its tiered end.
type TieredState struct {
	End       int64
	Epochs    []storage.Epoch
	Producers []byte              // in the format of a .snapshot file
	Aborted   []record.AbortedTxn // includes all that have their markers at or above End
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
