package group

import (
	"bytes"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// Account bounds the memory that the machines of a broker hold for clients. All machines share it: a client can make members of
// any number of groups, so a bound for each group would not bound the memory.
type Account struct {
	maxPending, maxBytes int64
	pending, bytes       atomic.Int64
	offsets              atomic.Int64 // bytes of committed offsets. They have a bound of their own, because they outlive members by days.
	refused              prometheus.Counter
	refusedOffsets       prometheus.Counter
	warnedOf             [warningKinds]atomic.Pointer[time.Time] // when each kind of refusal was logged last
}

// NewAccount returns an account for maxPending ids that were given out and not used yet, for maxBytes of members, and for as
// many bytes of committed offsets. Most bytes of members are their metadata and assignments, and the same again in the record
// of their group. Known members may exceed maxBytes by half. The metrics are registered with reg unless that is nil.
func NewAccount(maxPending, maxBytes int64, reg prometheus.Registerer) *Account {
	a := &Account{
		maxPending: maxPending, maxBytes: maxBytes,
		refused: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_group_refused_joins_total",
			Help: "Joins rejected because the broker reached its limit of pending member ids or of member memory.",
		}),
		refusedOffsets: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_group_refused_offsets_total",
			Help: "First commits of a group for a partition that were rejected because the broker reached its memory limit for committed offsets.",
		}),
	}
	gauge := func(name, help string, v *atomic.Int64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(v.Load()) })
	}
	if reg != nil {
		reg.MustRegister(a.refused, a.refusedOffsets,
			gauge("chronik_group_offset_bytes", "Estimated memory used by the committed offsets of all groups.", &a.offsets),
			gauge("chronik_group_pending_members", "Member ids that were assigned to clients that have not joined with them yet.", &a.pending),
			gauge("chronik_group_member_bytes", "Estimated memory used by the members of all groups, mostly for subscriptions and assignments.", &a.bytes))
	}
	return a
}

// allowsID reports whether one more member id may be given out.
func (a *Account) allowsID() bool {
	if a.pending.Load() < a.maxPending {
		return true
	}
	a.refused.Inc()
	return false
}

// allowsMembers reports whether members may take more bytes. Known members may exceed the limit by half: when it is reached and
// their group rebalances, or moves to this broker, they must be able to join again before new members take their place.
func (a *Account) allowsMembers(more int, known bool) bool {
	limit := a.maxBytes
	if known {
		limit += limit / 2
	}
	if more <= 0 || a.bytes.Load()+int64(more) <= limit {
		return true
	}
	a.refused.Inc()
	return false
}

// Memory for a committed offset, and for a group with any, without names and metadata.
const (
	offsetOverhead = 256
	groupOverhead  = 1024
)

func (c *Committed) bytes() int { return offsetOverhead + len(c.Topic) + len(c.Metadata) }

// allowsOffset reports whether the group, which may be nil, may commit an offset; before is how many bytes the request has
// added already. An offset may always replace one that is as large, so that a group can go on. As in allowsMembers, members and
// groups that have committed for the partition before may exceed the limit by half. A pending offset replaces nothing.
func (a *Account) allowsOffset(g *group, c Committed, before int, req *CommitRequest) bool {
	more, known := c.bytes(), req.Generation >= 0
	if g != nil {
		old, ok := g.offsets[c.TopicPartition]
		if known = known || ok; ok && req.Transaction == nil {
			more -= old.bytes()
		}
	}
	limit := a.maxBytes
	if known {
		limit += limit / 2
	}
	if more <= 0 || a.offsets.Load()+int64(before+more) <= limit {
		return true
	}
	a.refusedOffsets.Inc()
	return false
}

// overhead returns the memory that a group needs to have any committed offsets, and again to have any pending ones.
func (g *group) overhead() int { return groupOverhead + len(g.id) }

// offsetBytes returns the memory of the group's committed and pending offsets in the account.
func (g *group) offsetBytes() int {
	n := (min(len(g.offsets), 1) + min(len(g.pending), 1)) * g.overhead()
	for _, c := range g.offsets {
		n += c.bytes()
	}
	for _, pending := range g.pending {
		for i := range pending {
			n += pending[i].bytes()
		}
	}
	return n
}

// chargeOffsets adds bytes of offsets to the account. As in chargeMembers, a machine that is loading does not count yet.
func (m *Machine) chargeOffsets(bytes int) {
	if !m.loading {
		m.o.Account.offsets.Add(int64(bytes))
	}
}

// setOffset sets a committed offset, or with nil removes it.
func (m *Machine) setOffset(g *group, tp TopicPartition, c *Committed) {
	old, had := g.offsets[tp]
	more := 0
	if had {
		more -= old.bytes()
	}
	switch {
	case c != nil:
		if len(g.offsets) == 0 {
			g.offsets = map[TopicPartition]Committed{}
			more += g.overhead()
		}
		g.offsets[tp] = *c
		more += c.bytes()
	case had:
		if delete(g.offsets, tp); len(g.offsets) == 0 {
			more -= g.overhead()
		}
	}
	m.chargeOffsets(more)
}

// warnEvery is the least time between two warnings of a kind.
const warnEvery = time.Minute

// The kinds of refusals.
const (
	ofMembers = iota
	ofIDs
	ofOffsets
	ofAssignments
	ofShareState
	warningKinds
)

// warns reports whether a refusal is to be logged.
func (a *Account) warns(now coordinator.Now, kind int) bool {
	last := a.warnedOf[kind].Load()
	return (last == nil || now.Time.Sub(*last) >= warnEvery) && a.warnedOf[kind].CompareAndSwap(last, &now.Time)
}

// Rejecting reports whether members and committed offsets were recently rejected for lack of memory.
func (a *Account) Rejecting(now time.Time) (members, offsets bool) {
	recent := func(kind int) bool {
		last := a.warnedOf[kind].Load()
		return last != nil && now.Sub(*last) < 2*warnEvery // a further rejection renews the time only after warnEvery
	}
	return recent(ofMembers), recent(ofOffsets)
}

// refuseMember returns ErrNoRoom, and logs that at most every warnEvery.
func (m *Machine) refuseMember(now coordinator.Now, groupID string) error {
	if a := m.o.Account; a.warns(now, ofMembers) {
		m.o.Logger.Warn("rejecting group members: member memory limit reached",
			"group", groupID, "member_bytes", a.bytes.Load(), "limit", a.maxBytes, "advice", "raise memory.limit or subscribe to fewer topics")
	}
	return ErrNoRoom
}

// refuseID returns ErrNoRoom, and logs that at most every warnEvery.
func (m *Machine) refuseID(now coordinator.Now, groupID string) error {
	if a := m.o.Account; a.warns(now, ofIDs) {
		m.o.Logger.Warn("rejecting group members: too many pending member ids",
			"group", groupID, "unused_member_ids", a.pending.Load(), "limit", a.maxPending,
			"advice", "look for consumers that exit right after they connect")
	}
	return ErrNoRoom
}

// refuseOffset returns ErrNoRoomForOffsets, and logs that at most every warnEvery.
func (m *Machine) refuseOffset(now coordinator.Now, groupID string) error {
	if a := m.o.Account; a.warns(now, ofOffsets) {
		m.o.Logger.Warn("rejecting new committed offsets: memory limit reached",
			"group", groupID, "offset_bytes", a.offsets.Load(), "limit", a.maxBytes,
			"advice", "delete unused groups, lower offsets.retention.minutes or raise memory.limit")
	}
	return ErrNoRoomForOffsets
}

// addPending notes a member id that is given out.
func (g *group) addPending(id string) {
	g.pendingJoin[id] = struct{}{}
	g.account.pending.Add(1)
}

// removePending forgets a member id that was given out, and returns false if it was not.
func (g *group) removePending(id string) bool {
	if _, ok := g.pendingJoin[id]; !ok {
		return false
	}
	delete(g.pendingJoin, id)
	g.account.pending.Add(-1)
	return true
}

// chargeMembers adds bytes of members to the account. A machine that is loading does not count in the account, because it may be dropped
// without a call to Unload.
func (m *Machine) chargeMembers(bytes int) {
	if !m.loading {
		m.o.Account.bytes.Add(int64(bytes))
	}
}

// save keeps the value of a classic group's record.
func (m *Machine) save(g *group, value []byte) {
	m.chargeMembers(len(value) - len(g.saved))
	g.saved = value
}

// setAssignment sets the member's assignment.
func (g *group) setAssignment(mb *member, assignment []byte) {
	g.account.bytes.Add(int64(len(assignment) - len(mb.assignment)))
	mb.assignment = assignment
}

// assigned returns the bytes of those assignments that are for members of the group.
func (g *group) assigned(assignments map[string][]byte) (n int) {
	for id := range g.members {
		n += len(assignments[id])
	}
	return n
}

// Memory for a member, and for each of its protocols, without their bytes. It counts because a request of 1 MiB has room for
// 350,000 empty protocols.
const (
	memberOverhead   = 512
	protocolOverhead = 128
)

// bytes returns the memory of the member in the account. The member id does not count, because it changes when a static member
// restarts.
func (mb *member) bytes() int {
	return memberOverhead + len(orEmpty(mb.instance)) + len(mb.client.ID) + size(mb.protocols) + len(mb.assignment)
}

func size(protocols []Protocol) int {
	n := 0
	for _, p := range protocols {
		n += protocolOverhead + len(p.Name) + len(p.Metadata)
	}
	return n
}

// distinct returns the protocols without those that repeat a name. The group uses only the first of each name.
func distinct(protocols []Protocol) []Protocol {
	seen := make(map[string]struct{}, len(protocols))
	for _, p := range protocols {
		seen[p.Name] = struct{}{}
	}
	if len(seen) == len(protocols) {
		return protocols
	}
	clear(seen)
	return slices.DeleteFunc(slices.Clone(protocols), func(p Protocol) bool {
		_, again := seen[p.Name]
		seen[p.Name] = struct{}{}
		return again
	})
}

// cloned returns a deep copy. The metadata of a request is a part of its body, and to keep a part would keep the whole body.
func cloned(protocols []Protocol) []Protocol {
	list := slices.Clone(protocols)
	for i := range list {
		list[i].Metadata = bytes.Clone(list[i].Metadata)
	}
	return list
}
