package cluster

import (
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// logView is the log that Raft uses. It adds two rules that raft 1.7.3 does not follow when a snapshot from the
// leader is installed over a log that ends before the snapshot.
//
// First, all entries from before the snapshot are discarded. Raft would keep them, leave a gap, and continue
// after the snapshot. But they may be the uncommitted tail of a deposed leader. If this node became leader, it
// would send them to a lagging follower, and two nodes would apply different entries at the same index. Rule 7
// of InstallSnapshot in the Raft paper therefore discards the entire log.
//
// Second, the log keeps an entry with the snapshot's index and term. If all later entries conflict with the
// next leader's, this entry is where the two logs match, and Raft looks for it only in the log. Without it,
// Raft would reject the leader's entries and receive the same snapshot forever.
//
// When the log was discarded, the entry at the snapshot's index is a synthetic no-op. It is never applied,
// because the snapshot includes that index. It is never sent either: the preceding entries are missing, so a
// follower that needs it gets the snapshot.
type logView struct {
	raft.LogStore
	snapshots raft.SnapshotStore
	behind    *atomic.Bool            // all entries predate an installed snapshot
	mayDelete func(from uint64) error // if not nil, can veto the deletion of a suffix
}

func newLogView(log raft.LogStore, snapshots raft.SnapshotStore) logView {
	return logView{LogStore: log, snapshots: snapshots, behind: new(atomic.Bool)}
}

// restored is called after Raft has restored its newest snapshot. It sets v.behind if the log ends before that
// snapshot.
func (v logView) restored() {
	last, err := v.LastIndex()
	if list, failed := v.snapshots.List(); err == nil && failed == nil && len(list) > 0 {
		v.behind.Store(last < list[0].Index)
	}
}

// GetLog implements raft.LogStore. It hides entries that predate an installed snapshot: they are only deleted
// when the next entry is stored, and a new leader could send them before that.
func (v logView) GetLog(index uint64, l *raft.Log) error {
	if v.behind.Load() {
		return raft.ErrLogNotFound
	}
	return v.LogStore.GetLog(index, l)
}

// StoreLog implements raft.LogStore.
func (v logView) StoreLog(l *raft.Log) error { return v.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. Raft appends beyond the end of the log only after it has installed a
// snapshot. In that case StoreLogs discards the old log, and stores a no-op at the snapshot's index before the
// new entries.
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

// DeleteRange implements raft.LogStore. When it deletes a prefix that ends at a snapshot's index, it keeps the
// entry at that index, unless the whole log is deleted. v.mayDelete can veto the deletion of a suffix.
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

// base returns a no-op entry with the index and term of the snapshot that ends at index. It returns nil if no
// snapshot ends there.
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
