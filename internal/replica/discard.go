package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/storage"
)

// The object store may have lost records of which a replica has the last copy. So a follower that must restart
// at the leader's local start, a replica that a reassignment has removed, and a replica that a failback empties keep
// their logs until tiered storage has found their uploaded records in the store.

// releaseInterval is the interval between the attempts to delete or empty such logs.
const releaseInterval = time.Second

var errPointerUnknown = errors.New("this broker's metadata does not have the uploads of the leader yet")

// checkDiscard returns nil if a log may be discarded. Otherwise the caller must try again later. It does not block.
func (m *Manager) checkDiscard(img *metadata.Image, log *storage.Log) error {
	switch {
	case !hasTiered(img, log):
		return nil
	case m.tier == nil:
		return errNoStore
	}
	return m.tier.CheckDiscard(log)
}

// hasTiered reports whether a log has records of a partition that has uploads. No replica repairs another cluster's
// objects, so those do not count.
func hasTiered(img *metadata.Image, log *storage.Log) bool {
	state := img.Partition(log.ID().TopicID, log.ID().Partition)
	if state == nil || log.Err() != nil || img.TopicByID(log.ID().TopicID).Name != log.ID().Topic {
		return false
	}
	pointer := state.Tier()
	return !pointer.Empty() && max(pointer.Start, log.LocalStart()) < log.End() && pointer.Manifest.Cluster == img.ClusterID()
}

// TieredLogs returns the logs of partitions with uploads, including those of removed replicas that await their verification.
func (m *Manager) TieredLogs() []*storage.Log {
	img := m.img.Load()
	return slices.DeleteFunc(slices.Clone(m.dirs.Logs()), func(log *storage.Log) bool { return !hasTiered(img, log) })
}

// UnverifiedStrayBytes returns the size of the stray logs that may have records that the object store has lost.
func (m *Manager) UnverifiedStrayBytes() (bytes int64) {
	for _, s := range m.dirs.Strays() {
		if m.tier != nil && m.tier.NeedsStray(s) {
			bytes += s.Bytes
		}
	}
	return bytes
}

// NeededLogs returns the TieredLogs of a directory, and its stray logs that must be kept. No move takes a stray log or the
// log of a removed replica to another directory.
func (m *Manager) NeededLogs(dir *storage.Directory) (ids []storage.LogID) {
	for _, log := range m.TieredLogs() {
		if log.Directory() == dir {
			ids = append(ids, log.ID())
		}
	}
	for _, s := range dir.Strays() {
		if m.Needed(s, false) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// checkRestart is checkDiscard for a follower that its leader has told to continue at an offset.
func (p *Partition) checkRestart(log *storage.Log, offset int64) error {
	if log.LocalStart() < log.End() && p.TierPointer().End < min(log.End(), offset) {
		return errPointerUnknown
	}
	return p.manager.checkDiscard(p.manager.img.Load(), log)
}

// mayTruncate reports whether a failback may proceed with a log. If it cuts uploaded records, it empties the log, and the
// mirror does not copy the remaining objects again. The cut comes first, so that no dropped object is repaired.
func (m *Manager) mayTruncate(log *storage.Log, w *want) bool {
	switch {
	case w.state.Mirror().TierLimit == nil:
		return true
	case w.state.CutsTier():
		return false
	}
	return w.state.Tier().Adopting || m.checkDiscard(m.img.Load(), log) == nil // an adoption needs an open log
}

// retryPostponed queues the partitions in m.postponed.
func (m *Manager) retryPostponed() {
	for p := range m.postponed {
		m.mark(p)
	}
	clear(m.postponed)
}

// retain reports whether the log of a removed replica must remain for now. If so, Run deletes it later.
func (m *Manager) retain(img *metadata.Image, log *storage.Log) bool {
	if m.checkDiscard(img, log) == nil {
		return false
	}
	m.opts.Logger.Info("keeping the log of a removed replica until its records are verified in the object store", "log", log.ID().String())
	m.retained.Store(log, nil)
	chans.Signal(m.wake)
	return true
}

// releaseRetained deletes the logs of removed replicas that are no longer needed, and reports whether any remain.
func (m *Manager) releaseRetained() (remain bool) {
	img := m.img.Load()
	for key := range m.retained.Range {
		log := key.(*storage.Log)
		switch {
		case m.assigned(img, log.ID()): // the replica has returned, and continues with this log
			m.retained.Delete(log)
		case log.Directory().Err() != nil: // DirectoryAdded finds the log if its disk returns
			m.retained.Delete(log)
			m.recordMissedDeletion(log.Directory().ID(), log.ID())
		case !log.RemovalWaits() && m.checkDiscard(img, log) == nil:
			m.retained.Delete(log)
			m.deleteLog(log)
		default:
			remain = true
		}
	}
	return remain
}

// assigned reports whether an image has a replica of a log on this broker.
func (m *Manager) assigned(img *metadata.Image, id storage.LogID) bool {
	state := img.Partition(id.TopicID, id.Partition)
	if state == nil {
		return false
	}
	_, here := state.Directory(m.opts.NodeID)
	return here
}
