package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
)

// OnImage implements metadata.Subscriber. It does only the urgent work, under short locks: it adds partitions in
// the opening state, removes partitions, and ends lost leaderships. It leaves the disk work to Run.
func (m *Manager) OnImage(img *metadata.Image, d *metadata.Delta) {
	previous := m.img.Swap(img)
	if joinersChanged(previous, img) {
		m.rescan.Store(true)
		chans.Signal(m.isrWake)
		chans.Signal(m.failedWake) // another replica may now be able to take over from a failed log
	}
	n := new(Notifications)
	for _, td := range d.Topics() {
		t := img.TopicByID(td.ID)
		if t == nil {
			m.removeTopic(n, td.ID)
			continue
		}
		resolve := sync.OnceValue(func() *config.Topic { return m.resolve(t) }) // resolves the settings at most once for all new partitions
		var changed *config.Topic
		if td.Whole || td.Configs {
			changed = resolve()
			if !td.Whole {
				m.reconfigure(t, changed)
			}
		}
		for part := range td.Partitions(t) {
			m.updatePartition(n, t, part, td.LeaderStayed(part.Index), changed, resolve)
		}
	}
	n.Send()
	// The default of min.insync.replicas may have changed, or the pause of retention after a cluster restore.
	if d.HasResource(metadata.ResourceBroker, "") || previous.GroupsRestore() != img.GroupsRestore() {
		m.Reconfigure()
	}
	m.applied.Store(img.Index())
	m.starts.signal()
	chans.Signal(m.wake)
}

// resolve returns the settings of a topic.
func (m *Manager) resolve(t *metadata.Topic) *config.Topic {
	c := m.opts.Resolve(t.Configs)
	c.IndexThrottled()
	if t.Restore.Active() || t.ReadOnly() { // the ISR must flush the copied records before the partition accepts writes
		c.WriteCaching = false
	}
	if t.Name == metadata.SchemaRegistryTopic { // nothing would show a loss of acknowledged schemas, so their IDs would be assigned again
		c.WriteCaching = false
	}
	return &c
}

// updatePartition passes a partition its state in the image, and adds or removes the partition if it was
// reassigned. changed holds the topic's settings if they have changed, and is nil otherwise. The function
// resolve returns the topic's current settings in either case.
func (m *Manager) updatePartition(n *Notifications, t *metadata.Topic, part *metadata.Partition, leaderStayed bool,
	changed *config.Topic, resolve func() *config.Topic,
) {
	directory, here := part.Directory(m.opts.NodeID)
	m.table.RLock()
	p := m.ids[t.ID].at(part.Index)
	m.table.RUnlock()
	if !here {
		if p != nil {
			m.removePartition(n, p, ErrNotLeader, part.Leader, part.LeaderEpoch) // it has moved to other brokers
		}
		return
	}
	switch {
	case p == nil:
	case p.view.Load().epoch < part.Mirror().GetTruncatedEpoch() && m.outdatesLog(part, directory):
		m.removePartition(n, p, ErrNotLeader, part.Leader, part.LeaderEpoch)
	default:
		p.update(n, part, leaderStayed, directory, changed)
		return
	}
	p = &Partition{Topic: t.Name, TopicID: t.ID, Index: part.Index, manager: m, copyEpoch: noEpoch}
	p.view.Store(&view{err: ErrOpening, leader: metadata.NoLeader, epoch: -1, topic: resolve()})
	p.update(n, part, false, directory, resolve())
	m.enter(t, p)
}

// enter puts a new partition into the table.
func (m *Manager) enter(t *metadata.Topic, p *Partition) {
	index := p.Index
	m.table.Lock()
	defer m.table.Unlock()
	local := m.ids[t.ID]
	if local == nil {
		local = &topic{name: t.Name, id: t.ID}
		m.ids[t.ID] = local
		m.names[t.Name] = local
	}
	for int(index) >= len(local.partitions) {
		local.partitions = append(local.partitions, make([]*Partition, len(t.Partitions)-len(local.partitions))...)
	}
	local.partitions[index] = p
}

// update records the partition's state in the image, ends a lost leadership, and queues the partition for Run.
// Only Run starts a new leadership, because the log must start the epoch first.
func (p *Partition) update(n *Notifications, part *metadata.Partition, leaderStayed bool, directory metadata.ID, resolved *config.Topic) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.manager.mark(p) // before the view changes, so that Busy is true when a request sees the opening state
	if p.corrupt != nil && directory == metadata.LostDirectory {
		p.failLocked(n, p.corrupt) // another replica has taken over
	}
	if p.urgentLocked(part) {
		p.manager.urgent.Store(true)
	}
	w := want{leader: part.Leader, epoch: part.LeaderEpoch, state: part, directory: directory, topic: p.want.topic}
	if resolved != nil {
		w.topic = resolved
	}
	w.minISR = p.manager.minISR(p.TopicID, part, w.topic)
	p.want = w
	p.followPointerLocked()
	p.wasInSync = p.wasInSync || provesInSync(part, p.manager.opts.NodeID)
	v := *p.view.Load()
	v.inSync, v.shared, v.moving = w.inSync(), len(part.Replicas) > 1, len(part.Adding)+len(part.Removing) > 0
	wasInISR := v.inISR
	v.inISR = slices.Contains(part.ISR, p.manager.opts.NodeID)
	if wasInISR && !v.inISR {
		defer n.moved(p.subs, Everything) // sends waiting consumers back to the leader; deferred so that they see the new view
	}
	if p.failed != nil {
		p.manager.enqueueFailed(p)
	}
	if v.leader == w.leader && v.epoch == w.epoch {
		if p.lead != nil {
			invariant.Sometimes(len(part.ISR) == 1 && len(p.lead.isr) > 1 && slices.ContainsFunc(p.waiters, func(r registered) bool { return r.all }),
				"the in-sync set shrinks to the leader while a write with acks=all waits")
			p.lead.follow(part, w.minISR)
			v.inSync = p.lead.enough()
		}
		p.showLocked(&v)
		p.advanceLocked(n) // writes may have waited for a replica that has left the ISR
		if p.lead != nil && len(p.lead.followers) > 0 && v.err == nil {
			m := p.momentLocked(&v)
			p.changeISRLocked(&m, true) // a proposal that was rejected because of a stale image may succeed now
		}
		return
	}
	sameLeader := w.leader == v.leader && (leaderStayed || w.epoch == v.epoch+1) // otherwise another broker may have led in a skipped epoch
	p.keptWatermark = sameLeader && p.failed == nil && v.access == part.Access() && !p.watermarkLagsLocked()
	p.lead, p.copyBegun, p.truncated = nil, false, NotTruncated
	if !sameLeader {
		v.since = w.epoch
	}
	v.leader, v.epoch, v.access = w.leader, w.epoch, part.Access()
	switch {
	case p.failed != nil && v.shared && w.leader != metadata.NoLeader && w.leader != p.manager.opts.NodeID:
		v.err, v.log = ErrNotLeader, nil // redirects clients to the new leader
	case p.failed != nil:
		v.err = p.failed
	case w.leader == p.manager.opts.NodeID:
		if v.err == nil { // the leader stays, for example after the move of a follower
			p.pausedAt = time.Now()
		}
		v.err = ErrOpening
	default:
		v.err = ErrNotLeader
	}
	p.showLocked(&v)
	if v.err == ErrNotLeader || v.access == metadata.AccessTruncating {
		p.failWaitersLocked(n, ErrNotLeader)
	}
}

// urgentLocked reports whether clients are waiting for Run to apply the partition's new state. That is the case
// when a leader epoch starts, because the new leader needs both its own log and its followers. It is also the
// case when this replica has joined the ISR and must switch to the stream for in-sync replicas.
func (p *Partition) urgentLocked(part *metadata.Partition) bool {
	inSync := func(part *metadata.Partition) bool { return slices.Contains(part.ISR, p.manager.opts.NodeID) }
	return p.log != nil && p.failed == nil && part.Leader != metadata.NoLeader && (part.LeaderEpoch != p.want.epoch || inSync(part) && !inSync(p.want.state))
}

// reconfigure hands a topic's changed settings to its partitions.
func (m *Manager) reconfigure(t *metadata.Topic, resolved *config.Topic) {
	m.table.RLock()
	local := m.ids[t.ID]
	var parts []*Partition
	if local != nil {
		parts = slices.Clone(local.partitions)
	}
	m.table.RUnlock()
	for i, p := range parts {
		if p == nil {
			continue
		}
		part := t.Partitions[i]
		p.mu.Lock()
		p.want.topic = resolved
		p.want.minISR = m.minISR(t.ID, part, resolved)
		n := new(Notifications)
		if p.lead != nil && p.want.epoch == part.LeaderEpoch {
			p.lead.follow(part, p.want.minISR)
			p.advanceLocked(n) // a lower min.insync.replicas may unblock the high watermark
		}
		p.mu.Unlock()
		n.Send()
		m.mark(p)
	}
}

// removeTopic takes a deleted topic out of the table.
func (m *Manager) removeTopic(n *Notifications, id metadata.ID) {
	m.table.RLock()
	t := m.ids[id]
	m.table.RUnlock()
	if t == nil {
		return
	}
	for _, p := range t.partitions {
		if p != nil {
			m.removePartition(n, p, ErrUnknownPartition, metadata.NoLeader, -1)
		}
	}
}

// removePartition removes a partition from the table, fails its waiters with the error why, and leaves the
// deletion of its log to Run. leader is the new leader, or metadata.NoLeader.
func (m *Manager) removePartition(n *Notifications, p *Partition, why error, leader, epoch int32) {
	m.table.Lock()
	t := m.ids[p.TopicID]
	t.partitions[p.Index] = nil
	if !slices.ContainsFunc(t.partitions, func(p *Partition) bool { return p != nil }) {
		delete(m.ids, t.id)
		if m.names[t.name] == t {
			delete(m.names, t.name)
		}
	}
	m.table.Unlock()
	p.mu.Lock()
	p.want.deleted = true
	v := *p.view.Load()
	v.err, v.leader, v.epoch, v.removed = why, leader, epoch, true
	p.showLocked(&v)
	p.failWaitersLocked(n, why)
	p.mu.Unlock()
	m.mu.Lock()
	delete(m.dirty, p)
	delete(m.unreported, p)
	delete(m.failed, p)
	m.gone = append(m.gone, p)
	m.markBusyLocked()
	m.mu.Unlock()
}
