package replica

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/storage"
)

// open finds or creates the log of a partition. If renew is set, it recovers a failed log or replaces it with an
// empty one. If restored is set, the log has already been reopened after a repair. After an error, again reports
// that a retry may succeed: the log does not exist yet, so creating it later loses nothing.
func (m *Manager) open(p *Partition, w *want, renew, restored bool) (log *storage.Log, again bool, err error) {
	id := storage.LogID{Topic: p.Topic, Partition: p.Index, TopicID: p.TopicID}
	if renew && !restored && !m.reopen(p) {
		if err := m.setAside(p); err != nil {
			return nil, true, err
		}
	}
	log = m.current(p, w)
	if log != nil && log.ID().Known() && log.ID().TopicID != p.TopicID {
		if !renew && created(w.directory) {
			return nil, false, fmt.Errorf("%w: partition.metadata of %s has topic id %s instead of %s; correct that file or restore the log, and restart this node",
				storage.ErrStorage, id, metadata.FormatID(log.ID().TopicID), metadata.FormatID(p.TopicID))
		}
		m.opts.Logger.Warn("moving aside log of an earlier topic with the same name",
			"topic", p.Topic, "partition", p.Index, "log_topic_id", metadata.FormatID(log.ID().TopicID))
		if err := log.Directory().Stray(log); err != nil {
			return nil, true, fmt.Errorf("move the log of an earlier %s-%d aside: %w", p.Topic, p.Index, err)
		}
		log = nil
	}
	outdated := !renew && m.outdatesLog(w.state, w.directory)
	if log != nil && outdated {
		m.opts.Logger.Warn("moving aside log that predates a truncation of the mirrored topic", "topic", p.Topic, "partition", p.Index)
		if err := log.Directory().Stray(log); err != nil {
			return nil, true, fmt.Errorf("move the outdated log of %s-%d aside: %w", p.Topic, p.Index, err)
		}
		log = nil
	}
	if log == nil {
		// The log is lost if it existed before: either the metadata has its directory, or it was never reported
		// but had records at the last checkpoint.
		there := w.directory != metadata.ID{} || !outdated && m.dirs.Missing(id)
		if there && !renew {
			return nil, false, m.lost(p, w)
		}
		if log, err = m.create(id, w); err != nil {
			return nil, true, err
		}
		if !renew && w.state.Mirror() == nil { // a recopied or mirrored log may get records of producers that wrote before it was created
			log.SetNewProducers(m.img.Load().NextProducerID())
		}
		m.metrics.created.Inc()
	} else {
		if err := log.Err(); err != nil {
			return nil, false, err
		}
		log.SetOptions(m.logOptions(p.Topic, w))
	}
	m.attach(p, w, log)
	return log, false, nil
}

// create creates a log in the directory with the most room, among those that the controller knows.
func (m *Manager) create(id storage.LogID, w *want) (*storage.Log, error) {
	self := m.img.Load().Broker(m.opts.NodeID)
	dir, err := m.dirs.Place(id, func(d *storage.Directory) bool { return self != nil && self.Online(d.ID()) })
	if err != nil {
		return nil, fmt.Errorf("%w: create log %s: %w", storage.ErrStorage, id, err)
	}
	return dir.Create(id, m.logOptions(id.Topic, w))
}

// attach makes an open log that of a partition.
func (m *Manager) attach(p *Partition, w *want, log *storage.Log) {
	log.LimitPurges(p.purgeLimit)
	m.table.Lock()
	m.byLog[log] = p
	m.table.Unlock()
	p.mu.Lock()
	p.log, p.released, p.strandedIn = log, false, metadata.ID{}
	p.followPointerLocked()
	p.hw.Store(min(p.hw.Load(), log.End())) // the partition may have had a longer log
	known := log.Flushed()
	if len(w.state.Replicas) > 1 {
		known = log.RetentionBound() // the checkpointed high watermark; raising it requires the other replicas
	}
	p.hw.Store(max(p.hw.Load(), known))
	log.SetRetentionBound(p.hw.Load())
	p.mu.Unlock()
}

// created reports whether the metadata has a directory for a replica, which shows that this broker has created
// the log. The broker removed any earlier log of that name before it did so. If the log now has a different
// topic id, it is therefore not a leftover of a deleted topic, and must not be moved aside.
func created(directory metadata.ID) bool { return directory != metadata.ID{} }

// enqueueNew queues a report of the log's directory, if the controller does not know it. Any earlier failure of
// the partition must be cleared first. Otherwise, the image with the new directory would trigger another
// failure report for a healthy log.
func (m *Manager) enqueueNew(p *Partition, w *want, log *storage.Log) {
	if !metadata.ReservedID(w.directory) && (w.directory == log.Directory().ID() || !m.dirs.Several()) {
		return
	}
	if w.directory == metadata.ImportedDirectory && w.state.Leader == metadata.NoLeader {
		return // the report would allow an unclean election while this broker may still be fenced
	}
	m.mu.Lock()
	m.unreported[p] = struct{}{}
	m.mu.Unlock()
	chans.Signal(m.reportWake)
}

// lost logs that the log of a partition is missing, and returns the error for it.
func (m *Manager) lost(p *Partition, w *want) error {
	m.metrics.lost.Inc()
	attrs := []any{"topic", p.Topic, "partition", p.Index, "directory", metadata.FormatID(w.directory)}
	if len(w.state.Replicas) > 1 {
		m.opts.Logger.Error("partition log is missing; another replica takes over while the log is copied again", attrs...)
	} else {
		if m.dirs.Online(w.directory) == nil {
			p.mu.Lock()
			p.strandedIn = w.directory
			p.mu.Unlock()
		}
		name := fmt.Sprintf("%s:%d", p.Topic, p.Index)
		recovery := "restore the log's files and restart this node"
		if w.directory == metadata.ImportedDirectory { // Kafka keeps the log start outside the log's directory
			recovery = "if you have Kafka's log, undo the import and repeat it with that log, because copying it now would bring back deleted records"
		}
		if home, other := m.dirs.Online(w.directory), m.dirs.Log(p.Topic, p.Index); home != nil && other != nil && other.ID().TopicID == p.TopicID {
			// For example, the node was restored from a backup that precedes a move.
			recovery = fmt.Sprintf("%s has a copy, which may lack records or contain deleted ones; unless you have the current disk or files, "+
				"stop this node and move %s from there to %s", other.Directory().Path(), other, home.Path())
		}
		alone := "delete the topic"
		if p.Topic == metadata.SchemaRegistryTopic { // records do not decode without the lost schemas
			alone = `follow "Recover lost schemas" in docs/applications/schemas.md`
		}
		advice := fmt.Sprintf("%s; the log is not recreated, because an empty log would hide the loss. "+
			"To accept the loss, stop this node and run 'chronik-server partition move %s --from %d', then "+
			"'chronik-server partition elect --unclean %s' on another node. If there is no other node, %s", recovery, name, m.opts.NodeID, name, alone)
		if m.dirs.Several() && m.dirs.Online(w.directory) == nil {
			remedy := "mount its old disk at a path in log.dirs"
			if w.directory == metadata.ImportedDirectory {
				remedy += " (if that disk was left out of the import from Kafka, undo the import first)"
			}
			advice = fmt.Sprintf("%s, or accept the loss with 'chronik-server node replace-disk %d PATH --accept-loss'", remedy, m.opts.NodeID)
		}
		m.opts.Logger.Error("partition log is missing; the partition is offline", append(attrs, "advice", advice)...)
	}
	return fmt.Errorf("%w: the log of %s-%d is missing from its data directory", storage.ErrStorage, p.Topic, p.Index)
}

// SetStraysAside sets aside the logs that img does not assign to this broker, such as those of topics that were
// deleted while it was down. img must be at least as new as this broker's registration. Three kinds of logs stay
// in place: a log without a topic id, an operator's copy of a log under another name, and a log with the wrong
// topic id that has the name of a replica that this broker has created (see created). A log with
// uploaded records is deleted later; see discard.go.
func (m *Manager) SetStraysAside(img *metadata.Image) error {
	return m.setStraysAside(img, m.dirs.Logs())
}

func (m *Manager) setStraysAside(img *metadata.Image, logs []*storage.Log) error {
	for _, log := range logs {
		id := log.ID()
		if !id.Known() {
			continue
		}
		if t := img.TopicByID(id.TopicID); t != nil && t.Name != id.Topic {
			m.opts.Logger.Warn("ignoring log that is a copy of another topic's log", "log", id.String(), "topic", t.Name)
			continue
		}
		if m.assigned(img, id) || m.retain(img, log) {
			continue
		}
		if t := img.TopicByName(id.Topic); t != nil {
			if namesake := img.Partition(t.ID, id.Partition); namesake != nil {
				if directory, here := namesake.Directory(m.opts.NodeID); here && created(directory) {
					continue
				}
			}
		}
		m.opts.Logger.Warn("log is not assigned to this broker; moving it aside for later deletion", "log", id.String(), "topic_id", metadata.FormatID(id.TopicID))
		if err := log.Directory().Stray(log); err != nil && log.Directory().Err() == nil {
			return fmt.Errorf("move log %s aside: %w", id, err)
		}
	}
	return nil
}
