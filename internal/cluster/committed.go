package cluster

import (
	"context"
	"path/filepath"
	"strconv"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// A leader never lacks an entry that was committed, unless the disk of a voter was replaced by an older copy of itself: with that voter, nodes that have
// missed the same entries are a majority. Raft would then have the others delete theirs. So each node notes from time to time up to where its log is committed,
// and ends rather than delete what is below. Then people decide what counts.

const (
	committedName = "committed"
	// noteCommitted is how often it is noted, if there are new entries. An older copy of a disk lacks more than what is committed in between.
	noteCommitted = 5 * time.Second
)

// loadCommitted reads the note. Without one, or if it cannot be read, nothing is protected.
func (m *member) loadCommitted() {
	text, err := vfs.ReadFile(m.o.FS, filepath.Join(m.o.Path, committedName))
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
	m.committed.Store(min(index, last)) // the file has no checksum, and must not protect entries that are yet to come
}

// keepCommitted notes up to where the log of an instance is committed, until ctx ends.
func (m *member) keepCommitted(ctx context.Context, inst *instance) {
	for clock.Sleep(ctx, noteCommitted) == nil {
		index := inst.raft.AppliedIndex()
		if index <= m.committed.Load() {
			continue
		}
		if err := vfs.ReplaceFileDurable(m.o.FS, filepath.Join(m.o.Path, committedName), strconv.AppendUint(nil, index, 10)); err != nil {
			m.log.Debug("cannot record the commit index of the metadata log", "error", err) // the store tells of a disk that fails
			continue
		}
		m.committed.Store(index)
	}
}

// mayDelete returns an error, and ends the node, if entries from an index on were committed.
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
