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
		case task := <-m.tasks:
			task()
		case <-again.due:
			again.due = nil
			m.tryUnopened()
		}
		m.retryPostponed()
		for m.pass(ctx) && ctx.Err() == nil {
		}
		again.arm(len(m.unopened) > 0)
		release = nil
		if m.releaseRetained() || len(m.postponed) > 0 {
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
		if p.LocalLog() == nil && m.dirs.Log(p.Topic, p.Index) != nil {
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
	if log := p.LocalLog(); log != nil {
		m.forget(log)
	}
	p.mu.Lock()
	dir := p.want.directory
	p.mu.Unlock()
	m.recordMissedDeletion(dir, storage.LogID{Topic: p.Topic, Partition: p.Index, TopicID: p.TopicID})
	// An earlier run of the broker may have left a log that this one has not opened.
	for _, log := range m.dirs.Copies(p.Topic, p.Index) {
		switch {
		case log.ID().Known() && log.ID().TopicID != p.TopicID:
		case log.RemovalWaits(): // the partitions on other disks must not wait for this one
			m.retained.Store(log, nil)
		case !m.retain(m.img.Load(), log):
			m.deleteLog(log)
		}
	}
}

func (m *Manager) deleteLog(log *storage.Log) {
	id, remove := log.ID(), log.Directory().Delete
	if state := m.img.Load().Partition(id.TopicID, id.Partition); state != nil && !state.Tier().Empty() && log.Err() != nil {
		remove = log.Directory().Stray // tiered storage verifies a failed log only there
	}
	if err := remove(log); err != nil {
		m.recordMissedDeletion(log.Directory().ID(), id)
		m.opts.Logger.Error("cannot delete partition log", "topic", id.Topic, "partition", id.Partition, "error", err)
		return
	}
	m.metrics.deleted.Inc()
	m.opts.Logger.Info("deleted partition log", "topic", id.Topic, "partition", id.Partition)
}

// reconcile brings one partition to its state in the newest image.
func (m *Manager) reconcile(p *Partition) {
	if !m.dirs.Several() {
		p.forgetAbandoned()
	} else if !m.locate(p) {
		return
	}
	p.mu.Lock()
	w, log, failed, renew := p.want, p.log, p.failed != nil, p.renewableLocked()
	if p.released {
		log = nil
	}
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
		m.enqueueNew(p, &w, log)
	} else {
		log.SetOptions(m.logOptions(p.Topic, &w))
		// An open log must be reported again in two cases: the replica was removed and added while this broker
		// was down, or a repair finished before the report of the log's failure took effect. The first report of
		// an imported log may also be outstanding.
		if w.directory != metadata.LostDirectory || p.restored {
			m.enqueueNew(p, &w, log)
		}
	}
	// With several directories, a log gets records only once the metadata says where it is. Otherwise the failure of
	// its directory would leave a replica that looks new, and could lead with an empty log.
	if created(w.directory) || !m.dirs.Several() {
		m.serve(p, w, log)
	}
}

// serve makes a partition whose log is open lead or follow.
func (m *Manager) serve(p *Partition, w want, log *storage.Log) {
	if err := m.checkStamp(log, &w); err != nil {
		m.opts.Logger.Error("partition is offline", "topic", p.Topic, "partition", p.Index, "error", err)
		p.fail(err)
		return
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
		if w.state.UnknownStamp(log.Stamp()) {
			p.lead.restamped = true
			p.manager.rescan.Store(true)
			chans.Signal(p.manager.isrWake)
		}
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
