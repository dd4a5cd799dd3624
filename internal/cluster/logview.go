package cluster

import (
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// logView is the log that raft works on. It adds two rules that raft 1.7.3 does not follow
// when a snapshot from the leader is installed over a log that ends before the snapshot.
//
// First, no entry from before the snapshot stays. Raft keeps the old entries, leaves a hole
// after them, and continues after the snapshot. But the old entries may be the uncommitted
// tail of a deposed leader. As a leader, this node would send them to a follower that lags,
// and two nodes would apply different entries at one index. Rule 7 of InstallSnapshot in the
// Raft paper therefore says: discard the entire log.
//
// Second, an entry with the snapshot's index and term stays. If all entries after the
// snapshot conflict with those of the next leader, this entry is where the two logs match.
// Raft looks for it only in the log. Without it, raft would refuse the leader's entries and
// get the same snapshot again, for ever. In a log that was discarded, this entry is a no-op.
// It is never applied, because the snapshot covers it. It is never sent either, because the
// entries before it are missing, so that a follower which needs it gets the snapshot.
type logView struct {
	raft.LogStore
	snapshots raft.SnapshotStore
	behind    *atomic.Bool            // all entries are from before a snapshot that was installed
	mayDelete func(from uint64) error // asked before the end of the log is deleted; nil: always
}

func newLogView(log raft.LogStore, snapshots raft.SnapshotStore) logView {
	return logView{LogStore: log, snapshots: snapshots, behind: new(atomic.Bool)}
}

// restored is called when raft has gone to its newest snapshot.
func (v logView) restored() {
	last, err := v.LastIndex()
	if list, failed := v.snapshots.List(); err == nil && failed == nil && len(list) > 0 {
		v.behind.Store(last < list[0].Index)
	}
}

// GetLog implements raft.LogStore. The old entries are deleted when the next one is stored. A new leader sends entries before that.
func (v logView) GetLog(index uint64, l *raft.Log) error {
	if v.behind.Load() {
		return raft.ErrLogNotFound
	}
	return v.LogStore.GetLog(index, l)
}

// StoreLog implements raft.LogStore.
func (v logView) StoreLog(l *raft.Log) error { return v.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. Raft leaves a gap only behind a snapshot
// that it has installed.
func (v logView) StoreLogs(logs []*raft.Log) error {
	last, err := v.LastIndex()
	if err != nil {
		return err
	}
	if len(logs) == 0 || logs[0].Index <= last+1 {
		return v.LogStore.StoreLogs(logs)
	}
	base, err := v.base(logs[0].Index - 1)
	if err != nil {
		return err
	}
	if base == nil {
		return fmt.Errorf("the log ends at %d and no snapshot ends at %d, so entry %d cannot be appended", last, logs[0].Index-1, logs[0].Index)
	}
	if last > 0 {
		first, err := v.FirstIndex()
		if err != nil {
			return err
		}
		if err := v.LogStore.DeleteRange(first, last); err != nil {
			return err
		}
	}
	err = v.LogStore.StoreLogs(append([]*raft.Log{base}, logs...))
	if err == nil {
		v.behind.Store(false)
	}
	return err
}

// DeleteRange implements raft.LogStore. When it deletes a prefix, it keeps the entry at which
// a snapshot ends.
func (v logView) DeleteRange(low, high uint64) error {
	first, err := v.FirstIndex()
	if err != nil {
		return err
	}
	if low <= first {
		last, err := v.LastIndex()
		if err != nil {
			return err
		}
		if base, err := v.base(high); err != nil {
			return err
		} else if base != nil && last > high {
			high--
		}
	}
	if high < low {
		return nil
	}
	if low > first && v.mayDelete != nil {
		if err := v.mayDelete(low); err != nil {
			return err
		}
	}
	return v.LogStore.DeleteRange(low, high)
}

// base returns a no-op with the term of the entry at index if a snapshot ends there; nil if
// none does.
func (v logView) base(index uint64) (*raft.Log, error) {
	list, err := v.snapshots.List()
	if err != nil {
		return nil, fmt.Errorf("list the snapshots of the metadata log: %w", err)
	}
	for _, s := range list {
		if s.Index == index {
			return &raft.Log{Index: index, Term: s.Term, Type: raft.LogNoop}, nil
		}
	}
	return nil, nil
}
