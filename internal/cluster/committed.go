package cluster

import (
	"context"
	"path/filepath"
	"strconv"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// A leader has every committed entry, unless a voter's disk was restored from an older copy. That voter can
// form a majority with nodes that missed the same entries, and Raft would then make the other nodes delete
// them. Each node therefore records its commit index periodically, and exits rather than delete entries up to
// it. The operator then decides which history to keep.

const (
	committedName = "committed"
	// committedInterval is how often the commit index is recorded, if it has advanced. Entries committed since
	// the last recording are not protected. That is acceptable, because a restored copy of a disk is usually
	// much older than one interval.
	committedInterval = 5 * time.Second
)

// loadCommitted reads the recorded commit index into m.committed. If the file is missing or unreadable, the
// index stays 0 and mayDelete allows every deletion.
func (m *member) loadCommitted() {
	text, err := vfs.ReadFile(m.opts.FS, filepath.Join(m.opts.Path, committedName))
	if err != nil {
		return
	}
	index, err := strconv.ParseUint(string(text), 10, 64)
	if err != nil {
		return
	}
	last, _ := m.stores.Log.LastIndex()
	if snapshots, _ := m.stores.Snapshots.List(); len(snapshots) > 0 {
		last = max(last, snapshots[0].Index)
	}
	m.committed.Store(min(index, last)) // the file has no checksum, so distrust an index beyond the end of the log
}

// keepCommitted periodically records the Raft instance's applied index, up to which all entries are committed.
// It runs until ctx is done.
func (m *member) keepCommitted(ctx context.Context, inst *instance) {
	for clock.Sleep(ctx, committedInterval) == nil {
		index := inst.raft.AppliedIndex()
		if index <= m.committed.Load() {
			continue
		}
		if err := vfs.ReplaceFileDurable(m.opts.FS, filepath.Join(m.opts.Path, committedName), strconv.AppendUint(nil, index, 10)); err != nil {
			m.log.Debug("cannot record the commit index of the metadata log", "error", err) // the store reports disk failures
			continue
		}
		m.committed.Store(index)
	}
}

// mayDelete returns an error, and stops the node, if deleting the log from an index on would delete committed
// entries.
func (m *member) mayDelete(from uint64) error {
	committed := m.committed.Load()
	if from > committed {
		return nil
	}
	err := fatalf(ReasonUnwanted, "the leader lacks metadata changes from entry %d on, but this node knows that entries up to %d are "+
		"committed: another node's disk was restored from an older copy, and nodes without these changes have formed a "+
		"majority. To keep the changes, stop those nodes and run 'chronik-server recover-cluster' on this node. "+
		"To discard them, start this node on an empty data directory with --replace-disk", from, committed)
	m.fatal(err)
	return err
}
