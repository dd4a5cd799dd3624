package replica

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/storage"
)

// mark queues a partition for Run.
func (m *Manager) mark(p *Partition) {
	m.mu.Lock()
	m.dirty[p] = struct{}{}
	m.markBusyLocked()
	m.mu.Unlock()
}

func (m *Manager) markBusyLocked() {
	if m.done == nil {
		m.done = make(chan struct{})
		m.busy.Store(true)
	}
}

// Run reconciles the partitions with the images until ctx ends. Open must have been called. Only Run's own
// goroutine creates, opens and deletes logs and passes leader epochs to them. Work that waits for the controller
// or the object store runs on other goroutines, so that it does not delay new partitions. Those goroutines have
// all exited when Run returns.
func (m *Manager) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { m.reporter(ctx) })
	wg.Go(func() { m.changeISRs(ctx) })
	wg.Go(func() { m.reportFailed(ctx) })
	wg.Go(func() { m.followStarts(ctx) })
	wg.Go(func() { m.commitSourceStarts(ctx) })
	wg.Go(func() { m.watchLinks(ctx) })
	wg.Go(func() { m.alignLogs(ctx) })
	var again retry
	defer again.stop()
	var release <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.wake:
		case <-release:
		case <-again.due:
			again.due = nil
			m.tryUnopened()
		}
		m.retryTruncations()
		for m.pass(ctx) && ctx.Err() == nil {
		}
		again.arm(len(m.unopened) > 0)
		release = nil
		if m.releaseRetained() || len(m.untruncated) > 0 {
			release = time.After(releaseInterval)
		}
	}
}

// pass handles the queued partitions. It returns false if there were none, or if ctx has ended. Partitions with
// open logs come first: after a broker failure, clients are waiting for the new leaders, and the leaders for
// their followers. Deletions come before new logs, because a recreated topic has the same directory names.
func (m *Manager) pass(ctx context.Context) bool {
	m.mu.Lock()
	gone, dirty := m.gone, m.dirty
	if len(gone) == 0 && len(dirty) == 0 {
		if m.done != nil {
			close(m.done)
			m.done = nil
			m.busy.Store(false)
		}
		m.mu.Unlock()
		return false
	}
	m.gone, m.dirty = nil, map[*Partition]struct{}{}
	m.mu.Unlock()
	closed := m.reconcileOpen(dirty)
	for _, p := range gone {
		m.hurry()
		m.delete(p)
	}
	m.releaseRetained() // a recreated topic needs their names
	var there, missing []*Partition
	for _, p := range closed {
		if p.LocalLog() == nil && m.dir.Log(p.Topic, p.Index) != nil {
			there = append(there, p)
		} else {
			missing = append(missing, p) // the log must be created, or has failed and must be recovered or replaced
		}
	}
	for i, p := range slices.Concat(there, missing) {
		if ctx.Err() != nil {
			return false
		}
		if i >= len(there) {
			m.hurry()
		}
		m.reconcile(p)
	}
	return true
}

// reconcileOpen reconciles the partitions whose logs are open, and returns the others.
func (m *Manager) reconcileOpen(dirty map[*Partition]struct{}) (closed []*Partition) {
	sorted := slices.SortedFunc(maps.Keys(dirty), comparePartitions)
	m.truncateForFailback(sorted...) // in one call, because each call rewrites the checkpoints of all logs
	for _, p := range sorted {
		if p.hasLog() {
			m.reconcile(p)
		} else {
			closed = append(closed, p)
		}
	}
	return closed
}

// hurry reconciles the partitions that clients are waiting for, if any, so that they are not delayed by the
// creation or deletion of thousands of other logs.
func (m *Manager) hurry() {
	if !m.urgent.Swap(false) {
		return
	}
	m.mu.Lock()
	dirty := m.dirty
	m.dirty = map[*Partition]struct{}{}
	m.mu.Unlock()
	for _, p := range m.reconcileOpen(dirty) {
		m.mark(p)
	}
}

func comparePartitions(a, b *Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

// delete deletes the log of a partition that was removed.
func (m *Manager) delete(p *Partition) {
	delete(m.unopened, p)
	delete(m.renewals, p)
	m.opts.Follow(p, metadata.NoLeader, 0)
	p.mu.Lock()
	log := p.log
	p.mu.Unlock()
	if log == nil {
		// The partition was removed before its log was opened. An earlier run of the broker may have left the log.
		if log = m.dir.Log(p.Topic, p.Index); log == nil || log.ID().Known() && log.ID().TopicID != p.TopicID {
			return
		}
	}
	m.forget(log)
	if !m.retain(m.img.Load(), log) {
		m.deleteLog(log)
	}
}

func (m *Manager) deleteLog(log *storage.Log) {
	id, remove := log.ID(), m.dir.Delete
	if state := m.img.Load().Partition(id.TopicID, id.Partition); state != nil && !state.Tier().Empty() && log.Err() != nil {
		remove = m.dir.Stray // tiered storage verifies a failed log only there
	}
	if err := remove(log); err != nil {
		m.opts.Logger.Error("cannot delete partition log", "topic", id.Topic, "partition", id.Partition, "error", err)
		return
	}
	m.metrics.deleted.Inc()
	m.opts.Logger.Info("deleted partition log", "topic", id.Topic, "partition", id.Partition)
}

// reconcile brings one partition to its state in the newest image.
func (m *Manager) reconcile(p *Partition) {
	p.mu.Lock()
	w, log, failed, renew := p.want, p.log, p.failed != nil, p.renewableLocked()
	p.mu.Unlock()
	_, again := m.unopened[p]
	repairing, restored := m.repairState(p)
	switch {
	case w.deleted, failed && repairing:
		return
	case restored:
		if !m.reopenRestored(p) {
			p.fail(fmt.Errorf("%w: %s-%d cannot be recovered after a repair", storage.ErrStorage, p.Topic, p.Index))
			return
		}
		log = nil
	case failed && !renew && (!again || log != nil):
		return
	case renew && !m.renewalDue(p):
		if !again {
			m.unopened[p] = "" // Run retries it together with the unopened logs
		}
		return
	}
	if r := m.renewals[p]; r != nil && slices.Contains(w.state.ISR, m.opts.NodeID) {
		r.behind = false
	}
	if log == nil || renew {
		var err error
		if log, again, err = m.open(p, &w, renew, restored); err != nil {
			m.notOpened(p, again, err)
			return
		}
		m.opened(p, log, renew)
		p.restored = restored && !renew
		m.enqueueNew(p, &w)
	} else {
		log.SetOptions(m.logOptions(p.Topic, &w))
		// An open log must be reported again in two cases: the replica was removed and added while this broker
		// was down, or a repair finished before the report of the log's failure took effect. The first report of
		// an imported log may also be outstanding.
		if w.directory == (metadata.ID{}) || w.directory == metadata.ImportedDirectory || p.restored {
			m.enqueueNew(p, &w)
		}
	}
	log.SetReplicated(len(w.state.Replicas) > 1)
	log.SetProducerBarrier(storage.ProducerBarrier(w.state.Barrier))
	log.SetOwnEpoch(w.state.Mirror().GetOwnEpoch())
	if w.leader != m.opts.NodeID || w.state.Access().KeepsForeignEpochs() { // copied batches keep their epochs, like a follower's
		log.Follow(w.epoch)
	} else if err := beginEpoch(log, &w); err != nil {
		m.opts.Logger.Error("cannot become partition leader: the log rejected the leader epoch",
			"topic", p.Topic, "partition", p.Index, "epoch", w.epoch, "error", err)
		p.fail(err)
		return
	}
	if w.state.Access() == metadata.AccessTruncating {
		m.truncateForFailback(p)
		if p.Truncated(w.epoch) == NotTruncated {
			return // the truncation waits or has failed, or a newer image has queued the partition again
		}
	}
	if p.aligned(log, &w) {
		p.publish(&w, log)
	}
	if replicated := len(w.state.Replicas) > 1; replicated || p.wasReplicated {
		p.wasReplicated = replicated
		leader := w.leader
		if leader == m.opts.NodeID {
			leader = metadata.NoLeader
		}
		m.opts.Follow(p, leader, w.epoch)
	}
}

// beginEpoch starts the leader epoch in the log. A corrupt epoch in the log's last batch can prevent that. A
// sole replica repairs that epoch first; with several replicas, the error takes this one offline and another one
// leads.
func beginEpoch(log *storage.Log, w *want) error {
	if len(w.state.Replicas) == 1 {
		if err := log.RepairLastEpoch(w.epoch); err != nil {
			return err
		}
	}
	return log.BeginEpoch(w.epoch)
}

// publish lets requests see the state that reconcile has prepared. If a newer image has changed the leadership, it does
// nothing: the partition is queued again.
func (p *Partition) publish(w *want, log *storage.Log) {
	if w.leader == p.manager.opts.NodeID && w.state.Recovering {
		log.LostTail()
	}
	n := new(Notifications)
	p.mu.Lock()
	if p.want.leader != w.leader || p.want.epoch != w.epoch || p.want.deleted || p.failed != nil {
		p.mu.Unlock()
		return
	}
	v := *p.view.Load()
	v.log, v.topic, v.caching = log, w.topic, w.topic.Caches()
	v.inSync = p.want.inSync()
	if p.lead == nil && w.leader == p.manager.opts.NodeID {
		// The log may just have been truncated below the old high watermark.
		p.hw.Store(max(log.LocalStart(), min(max(p.hw.Load(), w.state.Tier().End), log.End())))
		log.SetRetentionBound(p.hw.Load())
		epochStart := log.End()
		if epochs := log.Epochs(); !w.state.Access().KeepsForeignEpochs() { // the last epoch is this leader's
			epochStart = epochs[len(epochs)-1].Start
		}
		p.lead = lead(w.leader, p.want.state, p.want.minISR, epochStart, time.Now())
		invariant.Sometimes(len(p.lead.followers) > 0 && p.hw.Load() < log.End(), "a leader begins with records above its high watermark")
	}
	if p.lead != nil {
		v.inSync = p.lead.enough()
		if start := min(w.state.Tier().Start, log.End()); start > log.DurableStart() {
			p.manager.followStart(p, leaderStart{w.leader, start})
		}
	}
	if v.err == ErrOpening {
		v.err = nil
		if w.leader != p.manager.opts.NodeID {
			v.err = ErrNotLeader
		}
	}
	p.showLocked(&v)
	p.advanceLocked(n)
	n.moved(p.subs, Everything) // the watermark may have moved while no reader was notified
	p.mu.Unlock()
	n.Send()
}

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
	log = m.dir.Log(p.Topic, p.Index)
	if log != nil && log.ID().Known() && log.ID().TopicID != p.TopicID {
		if !renew && created(w.directory) {
			return nil, false, fmt.Errorf("%w: partition.metadata of %s has topic id %s instead of %s; correct that file or restore the log, and restart this node",
				storage.ErrStorage, id, metadata.FormatID(log.ID().TopicID), metadata.FormatID(p.TopicID))
		}
		m.opts.Logger.Warn("moving aside log of an earlier topic with the same name",
			"topic", p.Topic, "partition", p.Index, "log_topic_id", metadata.FormatID(log.ID().TopicID))
		if err := m.dir.Stray(log); err != nil {
			return nil, true, fmt.Errorf("move the log of an earlier %s-%d aside: %w", p.Topic, p.Index, err)
		}
		log = nil
	}
	outdated := !renew && m.outdatesLog(w.state, w.directory)
	if log != nil && outdated {
		m.opts.Logger.Warn("moving aside log that predates a truncation of the mirrored topic", "topic", p.Topic, "partition", p.Index)
		if err := m.dir.Stray(log); err != nil {
			return nil, true, fmt.Errorf("move the outdated log of %s-%d aside: %w", p.Topic, p.Index, err)
		}
		log = nil
	}
	if log == nil {
		// The log is lost if it existed before: either the metadata has its directory, or it was never reported
		// but had records at the last checkpoint.
		there := w.directory != metadata.ID{} || !outdated && slices.Contains(m.dir.Missing(), id)
		if there && !renew {
			return nil, false, m.lost(p, w)
		}
		if log, err = m.dir.Create(id, m.logOptions(p.Topic, w)); err != nil {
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
	log.LimitPurges(p.purgeLimit)
	m.table.Lock()
	m.byLog[log] = p
	m.table.Unlock()
	p.mu.Lock()
	p.log = log
	p.followPointerLocked()
	if renew {
		p.hw.Store(min(p.hw.Load(), log.End()))
	}
	known := log.Flushed()
	if len(w.state.Replicas) > 1 {
		known = log.RetentionBound() // the checkpointed high watermark; raising it requires the other replicas
	}
	p.hw.Store(max(p.hw.Load(), known))
	log.SetRetentionBound(p.hw.Load())
	p.mu.Unlock()
	return log, false, nil
}

// created reports whether the metadata has a directory for a replica, which shows that this broker has created
// the log. The broker removed any earlier log of that name before it did so. If the log now has a different
// topic id, it is therefore not a leftover of a deleted topic, and must not be moved aside.
func created(directory metadata.ID) bool { return directory != metadata.ID{} }

// enqueueNew queues a report of the log's directory, if the controller does not know it. Any earlier failure of
// the partition must be cleared first. Otherwise, the image with the new directory would trigger another
// failure report for a healthy log.
func (m *Manager) enqueueNew(p *Partition, w *want) {
	if w.directory != (metadata.ID{}) && w.directory != metadata.LostDirectory && w.directory != metadata.ImportedDirectory {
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
	attrs := []any{"topic", p.Topic, "partition", p.Index, "directory", metadata.FormatID(w.directory), "this_directory", metadata.FormatID(m.opts.DirectoryID)}
	if len(w.state.Replicas) > 1 {
		m.opts.Logger.Error("partition log is missing; another replica takes over while the log is copied again", attrs...)
	} else {
		name := fmt.Sprintf("%s:%d", p.Topic, p.Index)
		advice := fmt.Sprintf("restore the log's files and restart this node; the log is not recreated, because an empty log would hide the loss. "+
			"To accept the loss, stop this node and run 'chronik-server partition move %s --from %d', then "+
			"'chronik-server partition elect --unclean %s' on another node. If there is no other node, delete the topic", name, m.opts.NodeID, name)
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
	for _, log := range m.dir.Logs() {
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
		if err := m.dir.Stray(log); err != nil {
			return fmt.Errorf("move log %s aside: %w", id, err)
		}
	}
	return nil
}
