package group

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Options are the limits and the dependencies of the state machine.
type Options struct {
	// MinSessionTimeout and MaxSessionTimeout bound the session timeouts of members
	// (group.min.session.timeout.ms, group.max.session.timeout.ms).
	MinSessionTimeout, MaxSessionTimeout time.Duration
	// InitialRebalanceDelay is how long an empty group waits for more members
	// after the first (group.initial.rebalance.delay.ms).
	InitialRebalanceDelay time.Duration
	// NewMemberTimeout is how long the JoinGroup of a new member may wait. Then the member is removed, because its client may have
	// gone. 0: 5 minutes.
	NewMemberTimeout time.Duration
	// MaxSize is how many members a group may have (group.max.size). 0: no limit.
	MaxSize int
	// MaxMetadata is the longest metadata of a committed offset (offset.metadata.max.bytes).
	MaxMetadata int
	// Retention is how long the offsets of an empty group are kept (offsets.retention.minutes).
	Retention time.Duration
	// RetentionCheck is the time between two searches for expired offsets
	// (offsets.retention.check.interval.ms). 0: there are none.
	RetentionCheck time.Duration
	// MaxRecordBytes bounds the record of a group and the records of one commit: the runtime's MaxBatchBytes.
	MaxRecordBytes int
	// Account bounds the memory of members and offsets. nil: 10,000 ids given out and 256 MiB of each, for this machine alone.
	Account *Account
	// Deleted reports whether the topic of a committed offset was deleted. nil: that is not known.
	Deleted func(topicID [16]byte) bool
	// ImportedID returns the topic ID for an offset that Kafka has stored without one. nil: it stays unknown.
	ImportedID func(topic string) [16]byte
	// PausedUntil returns the time before which the committed offsets of a topic do not expire. nil: there is none.
	PausedUntil func(topic string) int64
	// Mirrored reports whether the cluster has mirrored another one, whose group members may arrive. nil: it has not.
	Mirrored func() bool
	// Mirroring reports whether a partition belongs to a mirror, and whether it is being copied. nil: none does.
	Mirroring func(topic string, partition int32) (mirrored, copying bool)
	// Truncation returns the state of a partition that a mirror is truncating, or nil. nil: none is.
	Truncation func(TopicPartition) *clusterv1.MirrorPartition
	// FailoverPoint returns where the copy of a partition ended when it was failed over. nil: none was.
	FailoverPoint func(TopicPartition) (_ FailoverPoint, found bool)
	// View returns the current topics, ACLs and settings. Classic groups do not use it.
	View func() View
	// ChangeShareState reaches the coordinators of share state. Only share groups use it.
	ChangeShareState ChangeShareState
	// EpochBound returns the leader epoch of a partition plus 1, or 0 if a ledger cannot store it. nil: none can.
	EpochBound func(topicID [16]byte, partition int32) int32
	// NewID returns a fresh unique string, the random part of a member id.
	NewID func() string
	// Logger; nil: discard.
	Logger *slog.Logger
	// Metrics; nil: none are kept.
	Metrics *Metrics
}

// Machine is the state of the groups of one partition of __consumer_offsets. It
// implements coordinator.Machine; nothing in it is safe for concurrent use.
type Machine struct {
	o                  Options
	groups             map[string]*group
	transactions       map[int64]map[pendingKey]struct{} // the pending offsets of each producer id
	journal            coordinator.Journal[string, undo] // by group id
	committed          coordinator.Position              // the last committed position
	loading            bool                              // until Loaded
	lastRetentionCheck coordinator.Now                   // the last search for expired offsets
	deleted            []DeletedTopic                    // that may still have offsets, until the deletionTimer
	stateEpoch         int32                             // the highest epoch of any share group's ledger so far
	failbacks          map[string]int32                  // by topic, the truncated epoch of the last failback that has removed members
	fences             map[fenceKey]fence
}

var _ coordinator.Machine = (*Machine)(nil)

// New returns the state of an empty partition.
func New(o Options) *Machine {
	o.setDefaults()
	return &Machine{
		o: o, groups: map[string]*group{}, transactions: map[int64]map[pendingKey]struct{}{}, failbacks: map[string]int32{}, loading: true,
	}
}

func (o *Options) setDefaults() {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.NewMemberTimeout == 0 {
		o.NewMemberTimeout = 5 * time.Minute
	}
	if o.Account == nil {
		o.Account = NewAccount(10_000, 256<<20, nil)
	}
	if o.Metrics == nil {
		o.Metrics = NewMetrics(nil)
	}
}

// timerID names a timer of the machine.
type timerID struct {
	kind   timerKind
	group  string
	member string
}

type timerKind uint8

const (
	sessionTimer   timerKind = iota // a member's session, a pending member id, the JoinGroup of a new member
	joinTimer                       // the end of a group's join phase
	syncTimer                       // the end of a group's wait for SyncGroups
	retentionTimer                  // the next search for expired offsets
	deletionTimer                   // more offsets of deleted topics
	modernTimer                     // a member of a modern group, or the group itself
)

// Apply implements coordinator.Machine.
func (m *Machine) Apply(r coordinator.Record) error {
	if r.Transaction != nil && r.Transaction.Marker != nil {
		m.applyMarker(r)
		return nil
	}
	if r.Key == nil {
		m.o.Logger.Warn("skipped record without a key", "topic", Topic)
		return nil
	}
	key, err := ParseKey(r.Key)
	if err != nil {
		return err
	}
	if key.Kind == KeyOther {
		return nil
	}
	if r.Transaction != nil && key.Kind == KeyOffset && r.Value != nil {
		return m.applyPending(key, r)
	}
	if r.Position != coordinator.Committed {
		m.remember(key, r)
	}
	switch key.Kind {
	case KeyOffset:
		return m.applyOffset(key, r.Value)
	case KeyModern:
		err = m.applyModern(key, r)
	default:
		err = m.applyGroup(key, r.Value)
	}
	if g := m.groups[key.Group]; g != nil {
		g.restored = r.Restored
	}
	return err
}

func (m *Machine) applyOffset(key Key, value []byte) error {
	tp := TopicPartition{key.Topic, key.Partition}
	if value == nil {
		if g := m.groups[key.Group]; g != nil {
			m.setOffset(g, tp, nil)
			m.dropPending(g, tp)
			m.dropIfUnused(g)
		}
		return nil
	}
	c, err := m.parseCommitted(key, value)
	if err != nil {
		return err
	}
	g := m.ensure(key.Group)
	m.setOffset(g, tp, &c)
	supersede(g.pending[tp])
	return nil
}

// parseCommitted returns the offset of a record.
func (m *Machine) parseCommitted(key Key, value []byte) (Committed, error) {
	c, err := ParseOffset(value)
	if err != nil {
		return c, fmt.Errorf("group %q, partition %s-%d: %w", key.Group, key.Topic, key.Partition, err)
	}
	c.TopicPartition = TopicPartition{key.Topic, key.Partition}
	if m.o.ImportedID != nil && c.NeedsImportedID() {
		c.TopicID = m.o.ImportedID(key.Topic)
	}
	return c, nil
}

func (m *Machine) applyGroup(key Key, value []byte) error {
	if value == nil {
		if g := m.groups[key.Group]; g != nil {
			m.save(g, nil)
			g.loaded = Metadata{}
			m.dropIfUnused(g)
		}
		return nil
	}
	if !m.loading {
		m.save(m.ensure(key.Group), value)
		return nil
	}
	value = bytes.Clone(value) // it is valid during the call only, and the metadata points into it
	md, err := ParseMetadata(value)
	if err != nil {
		return fmt.Errorf("group %q: %w", key.Group, err)
	}
	g := m.ensure(key.Group)
	m.save(g, value)
	g.loaded, g.lastType = md, Classic
	return nil
}

// Loaded implements coordinator.Machine. The sessions of all members begin again, and so do the waits for their SyncGroups.
func (m *Machine) Loaded(now coordinator.Now) coordinator.Result {
	m.loading = false
	var res coordinator.Result
	for _, id := range m.sorted() {
		g := m.groups[id]
		g.account.offsets.Add(int64(g.offsetBytes()))
		m.chargeMembers(len(g.saved))
		if m.restoreModern(g, &res) && g.saved != nil {
			m.restore(now, g, g.withoutRestoredMembers(now, &res), &res)
		}
		g.loaded = Metadata{}
	}
	if m.lastRetentionCheck = now; m.o.RetentionCheck > 0 {
		res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{kind: retentionTimer}, After: m.o.RetentionCheck})
	}
	m.o.Metrics.groups.Add(float64(len(m.groups)))
	return res
}

// restore sets the state of a group that is not in the log from its record.
func (m *Machine) restore(now coordinator.Now, g *group, md Metadata, res *coordinator.Result) {
	g.protocolType, g.generation, g.protocol, g.leader = md.ProtocolType, md.Generation, md.Protocol, md.Leader
	g.stateMillis = md.StateMillis
	for _, mm := range md.Members {
		mb := &member{
			id: mm.ID, instance: mm.InstanceID, client: mm.Client,
			session:    time.Duration(mm.SessionMillis) * time.Millisecond,
			rebalance:  time.Duration(mm.RebalanceMillis) * time.Millisecond,
			protocols:  []Protocol{{Name: md.Protocol, Metadata: mm.Subscription}},
			assignment: mm.Assignment,
		}
		if g.members[mb.id] != nil {
			continue // no coordinator writes a member twice
		}
		g.add(mb)
		g.renewSession(now, mb, mb.session, res)
	}
	g.leader = md.Leader
	if g.state = md.state(); g.state == CompletingRebalance {
		m.awaitSync(now, g, res)
	}
	switch {
	case m.o.MaxSize > 0 && len(g.members) > m.o.MaxSize:
		m.prepare(now, g, "the group exceeds group.max.size", res)
	case md.NeedsRebalance && len(g.members) > 0:
		m.prepare(now, g, "the group was downgraded from a consumer group", res)
	}
}

// state returns the state of the group that a metadata record describes.
func (md *Metadata) state() State {
	switch {
	case len(md.Members) == 0:
		return Empty
	case md.AwaitsSync:
		return CompletingRebalance
	default:
		return Stable
	}
}

// Expire implements coordinator.Machine.
func (m *Machine) Expire(now coordinator.Now, id any) coordinator.Result {
	t, _ := id.(timerID)
	var res coordinator.Result
	switch t.kind {
	case retentionTimer:
		m.expireOffsets(now, &res)
		return res
	case deletionTimer:
		m.forget(m.deleted, &res)
		return res
	}
	res.Key = t.group
	g := m.groups[t.group]
	if g == nil {
		return res
	}
	switch t.kind {
	case sessionTimer:
		m.expireSession(now, g, t.member, &res)
	case joinTimer:
		m.expireJoin(now, g, &res)
	case syncTimer:
		m.expireSync(now, g, &res)
	case modernTimer:
		if state := g.modern(); state != nil {
			return state.expire(now, t.member)
		}
	}
	m.dropIfUnused(g)
	return res
}

// Unload implements coordinator.Machine.
func (m *Machine) Unload() []coordinator.Reply {
	var replies []coordinator.Reply
	for _, id := range m.sorted() {
		g := m.groups[id]
		m.save(g, nil)
		if !m.loading {
			g.account.offsets.Add(-int64(g.offsetBytes()))
		}
		for _, state := range g.types {
			if state != nil {
				m.chargeMembers(-state.bytes())
				replies = append(replies, state.close()...)
			}
		}
		g.account.pending.Add(-int64(len(g.pendingJoin)))
		for _, mb := range g.order {
			g.account.bytes.Add(-int64(mb.bytes()))
			if join := mb.join; join != nil {
				replies = append(replies, failJoin(mb.id, join))
			}
			if sync := mb.sync; sync != nil {
				replies = append(replies, func(err error) { sync(SyncAnswer{Err: err}) })
			}
		}
	}
	if !m.loading {
		m.o.Metrics.groups.Sub(float64(len(m.groups)))
	}
	m.groups = nil
	return replies
}

// ensure returns the group, and makes it if it does not exist.
func (m *Machine) ensure(id string) *group {
	g := m.groups[id]
	if g == nil {
		g = newGroup(id, m.o.Account)
		m.groups[id] = g
		if !m.loading {
			m.o.Metrics.groups.Inc()
		}
	}
	return g
}

// dropIfUnused removes a group that has nothing left, neither in the log nor in memory.
func (m *Machine) dropIfUnused(g *group) {
	if g.hasRecords() || len(g.members) > 0 || len(g.pendingJoin) > 0 || m.groups[g.id] != g {
		return
	}
	delete(m.groups, g.id)
	if !m.loading {
		m.o.Metrics.groups.Dec()
	}
}

// sorted returns the ids of all groups in order, so that a machine is deterministic.
func (m *Machine) sorted() []string {
	ids := make([]string, 0, len(m.groups))
	for id := range m.groups {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// Dump returns the part of the state that is in the log as text, to compare two machines and to read it. Each group, member and
// offset has a line.
func (m *Machine) Dump() string {
	var b strings.Builder
	for _, id := range m.sorted() {
		g := m.groups[id]
		if !g.hasRecords() {
			continue
		}
		fmt.Fprintf(&b, "group %q", id)
		if g.saved != nil {
			md, err := ParseMetadata(g.saved)
			if err != nil {
				fmt.Fprintf(&b, " unreadable: %v", err)
			}
			fmt.Fprintf(&b, " type=%q generation=%d protocol=%q leader=%q awaits-sync=%t since=%d",
				md.ProtocolType, md.Generation, md.Protocol, md.Leader, md.AwaitsSync, md.StateMillis)
			for _, mb := range md.Members {
				fmt.Fprintf(&b, "\n  member %s instance=%q client=%q host=%q session=%d rebalance=%d subscription=%q assignment=%q",
					mb.ID, orEmpty(mb.InstanceID), mb.Client.ID, mb.Client.Host, mb.SessionMillis, mb.RebalanceMillis, mb.Subscription, mb.Assignment)
			}
		}
		b.WriteByte('\n')
		for _, state := range g.types {
			if state != nil {
				state.dump(&b)
			}
		}
		for _, c := range g.sortedOffsets(nil) {
			fmt.Fprintf(&b, "  offset %s-%d=%d epoch=%d metadata=%q at=%d expires=%d topic-id=%x\n",
				c.Topic, c.Partition, c.Offset, c.LeaderEpoch, c.Metadata, c.CommitMillis, c.ExpireMillis, c.TopicID)
		}
		g.dumpPending(&b)
	}
	return b.String()
}
