package group

import (
	"cmp"
	"encoding/binary"
	"errors"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
)

const (
	// replacedBytes is the size of the tag with a Replaced.
	replacedBytes = 20
	// beforeAnyDrill replaces the time of a first commit that a failback has discarded.
	beforeAnyDrill = 1
)

var errLimitPending = errors.New("an open transaction commits an offset that the failover has lowered; " +
	"wait until it ends, or abort it with 'chronik-server txn abort'")

// Replaced is the offset that a mirror had copied when a client first committed the partition in this cluster. Later
// commits carry it along, so that the end of a drill can restore it without the source.
type Replaced struct {
	Offset      int64 // -1: the mirror had copied none
	LeaderEpoch int32
	Millis      int64 // of that first commit; negated or 0 if the offset is rewound
}

// firstCommit returns the time of the first commit, also of a rewound offset.
func (r *Replaced) firstCommit() int64 { return max(r.Millis, -r.Millis, beforeAnyDrill) }

// rewound reports whether an undo or a failback has left an offset that is not the source's, and no client has committed
// since. Unless the mirror replaces it, a later drill must not take it for a copy and return to it.
func (c *Committed) rewound() bool { return c.Replaced != nil && c.Replaced.Millis <= 0 }

func (r *Replaced) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, replacedBytes), uint64(r.Offset))
	b = binary.BigEndian.AppendUint32(b, uint32(r.LeaderEpoch))
	return binary.BigEndian.AppendUint64(b, uint64(r.Millis))
}

// parseReplaced returns nil if b is too short.
func parseReplaced(b []byte) *Replaced {
	if len(b) < replacedBytes {
		return nil
	}
	return &Replaced{
		Offset: int64(binary.BigEndian.Uint64(b)), LeaderEpoch: int32(binary.BigEndian.Uint32(b[8:])), Millis: int64(binary.BigEndian.Uint64(b[12:])),
	}
}

// markMirrored sets Local and Replaced of an offset that a client commits. A failover can still be undone after its mirror was
// deleted. That state can last forever, so the marks then do not displace an expiry time.
func (m *Machine) markMirrored(id string, c *Committed, expires bool) {
	if m.o.Mirroring == nil {
		return
	}
	mirrored, copying := m.o.Mirroring(c.Topic, c.Partition)
	if !mirrored && !expires && m.o.FailoverPoint != nil {
		_, mirrored = m.o.FailoverPoint(c.TopicPartition)
	}
	if !mirrored {
		return
	}
	c.Local = copying
	switch old, exists := m.latestOffsets(id)[c.TopicPartition]; {
	case !exists || old.TopicID != c.TopicID:
		c.Replaced = &Replaced{Offset: -1, LeaderEpoch: -1, Millis: c.CommitMillis}
	case old.rewound():
		c.Replaced = &Replaced{Offset: old.Replaced.Offset, LeaderEpoch: old.Replaced.LeaderEpoch, Millis: old.Replaced.firstCommit()}
	case old.Replaced != nil:
		c.Replaced = old.Replaced
	default:
		c.Replaced = &Replaced{Offset: old.Offset, LeaderEpoch: old.LeaderEpoch, Millis: c.CommitMillis}
	}
	*c = m.rewind(*c) // a truncating partition serves no records, so the client has read the discarded ones
}

// wasCopied reports whether an offset in a mirrored topic is the source's, or has replaced the source's.
func (c *Committed) wasCopied() bool { return c.Replaced == nil || c.Replaced.Offset >= 0 }

// mayRunAtSource reports whether a group may be idle here only because a failover is a drill. Its offset must not expire then,
// because the source can still be lost. The deletion of the mirror ends that doubt.
func (m *Machine) mayRunAtSource(c *Committed) bool {
	if m.o.Mirroring == nil || m.o.FailoverPoint == nil || !c.wasCopied() {
		return false
	}
	mirrored, _ := m.o.Mirroring(c.Topic, c.Partition)
	_, failedOver := m.o.FailoverPoint(c.TopicPartition)
	return mirrored && failedOver
}

// Drill describes the cutovers that are being undone.
type Drill struct {
	// Topics are those in which groups may have committed because of the cutovers.
	Topics map[string]DrillTopic
	// DiscardMillis is the time of the first cutover, which can also be a promotion.
	DiscardMillis int64
	// Decisions has the consumer groups that the operator has named.
	Decisions map[string]Decision
}

// DrillTopic is a topic of a Drill.
type DrillTopic struct {
	ID consumer.TopicID
	// Undone is set if the topic becomes a copy again. Any other topic may have been the drill's input.
	Undone        bool
	SinceMillis   int64 // the start of the drill
	CutoverMillis int64 // of an undone topic
	// UntilMillis is the time of a failover that is not undone, or 0. Groups that start after it belong to that failover.
	UntilMillis int64
	// Aborted has by partition the first offset of the transactions that the undone failover has aborted. The source
	// can commit them.
	Aborted map[int32]int64
}

// Decision is what an undo does with all offsets that a consumer group has committed here.
type Decision int

// An undecided group keeps its offsets, but prevents an undo that concerns it.
const (
	Undecided Decision = iota
	KeepCommits
	RevertCommits
)

// groupDrill is a Drill as it applies to one group.
type groupDrill struct {
	Drill
	decision Decision
}

// of reverts an unnamed group only if the drill explains all its offsets. Offsets do not show whether any other group runs
// here or at the source, and a wrong guess in either direction makes it skip records.
func (d Drill) of(id string, g *group) groupDrill {
	if decision := d.Decisions[id]; decision != Undecided {
		return groupDrill{d, decision}
	}
	for _, c := range g.offsets {
		if !d.explains(&c) {
			return groupDrill{d, Undecided}
		}
	}
	return groupDrill{d, RevertCommits}
}

// explains reports whether an offset is a copy, or was first committed during the drill. Without a copied offset, a commit in
// a topic that is not undone can also come from a new application.
func (d Drill) explains(c *Committed) bool {
	t, found := d.Topics[c.Topic]
	if !found || c.Replaced == nil {
		return found
	}
	return !c.rewound() && c.Replaced.firstCommit() >= t.SinceMillis && (t.Undone || c.wasCopied())
}

// covers reports whether an offset is a client's commit in a topic of the drill, and does not belong to another failover.
func (d Drill) covers(c *Committed) bool {
	t, found := d.Topics[c.Topic]
	return found && c.Replaced != nil && (t.UntilMillis == 0 || c.Replaced.firstCommit() < t.UntilMillis)
}

func (d groupDrill) reverts(c *Committed) bool { return d.decision == RevertCommits && d.covers(c) }

// used reports whether a client has committed an offset in an undone topic since the last truncation.
func (d Drill) used(c *Committed) bool {
	return d.Topics[c.Topic].Undone && c.Replaced != nil && !c.rewound()
}

// passedAborted reports whether a group may have skipped records that the undo revives. That includes the offsets that look
// like copies, because not all commits are marked while the mirror is deleted.
func (d Drill) passedAborted(c *Committed) bool {
	first, found := d.Topics[c.Topic].Aborted[c.Partition]
	return found && c.Offset > first
}

// keepsUnmarked reports whether a kept offset looks like a copy, but is too recent for one. The mirror would replace it.
func (d groupDrill) keepsUnmarked(c *Committed) bool {
	t := d.Topics[c.Topic]
	return d.decision == KeepCommits && t.Undone && c.Replaced == nil && c.CommitMillis > t.CutoverMillis
}

func (d groupDrill) changes(c *Committed) bool {
	return d.reverts(c) || d.used(c) || d.passedAborted(c) || d.keepsUnmarked(c)
}

// concerns reports whether an offset can cover input whose results the undo discards.
func (d Drill) concerns(c *Committed) bool {
	return d.used(c) || d.covers(c) && c.CommitMillis >= d.DiscardMillis
}

// Reversion names the groups that the end of a drill affects.
type Reversion struct {
	// Kept includes the groups that the operator wants to revert, if they have commits outside the drill's topics.
	Reverted, Kept, Undecided []string
	// Active are the groups that would commit the drill's progress again.
	Active []string
}

// PlanRevert answers what Revert would change, and which groups must stop before.
func (m *Machine) PlanRevert(drill Drill, answer func(Reversion, error)) coordinator.Result {
	var r Reversion
	for _, id := range m.sorted() {
		g := m.groups[id]
		d := drill.of(id, g)
		switch {
		case len(g.sortedOffsets(d.reverts)) > 0:
			r.Reverted = append(r.Reverted, id)
		case d.decision == KeepCommits && g.types[Share] == nil:
			r.Kept = append(r.Kept, id)
		case len(g.sortedOffsets(d.concerns)) > 0:
			r.Undecided = append(r.Undecided, id)
		}
		if drill.Decisions[id] == RevertCommits && m.hasUncoveredCommit(g, drill) {
			r.Kept = append(r.Kept, id)
		}
		if m.continuesDrill(id, d) {
			r.Active = append(r.Active, id)
		}
	}
	return coordinator.Result{Reads: true, Replies: []coordinator.Reply{func(err error) { answer(r, err) }}}
}

// hasUncoveredCommit reports whether a client has committed an offset that the undo cannot revert.
func (m *Machine) hasUncoveredCommit(g *group, d Drill) bool {
	for _, c := range g.offsets {
		mirrored := false
		if m.o.Mirroring != nil {
			mirrored, _ = m.o.Mirroring(c.Topic, c.Partition)
		}
		if !d.covers(&c) && (c.Replaced != nil || !mirrored) {
			return true
		}
	}
	return false
}

// continuesDrill reports whether a group has a member or an open transaction that can commit the drill's progress again.
// A running consumer does not notice an undo, because the source's records have earlier leader epochs than the drill's.
func (m *Machine) continuesDrill(id string, d groupDrill) bool {
	g := m.groups[id]
	subscribed, known := g.subscribedTopics()
	consumes := func(topic string) bool {
		_, found := subscribed[topic]
		return !g.empty() && (found || !known)
	}
	for tp, c := range g.offsets {
		affected := d.reverts(&c) || d.Topics[tp.Topic].Undone
		if affected && consumes(tp.Topic) {
			return true
		}
	}
	for tp, pending := range g.pending {
		if d.Topics[tp.Topic].Undone || d.reverts(&pending[0].Committed) {
			return true
		}
	}
	if s := m.shareGroup(id); s != nil {
		initialized := s.ledger.Initialized()
		for name, t := range d.Topics {
			if t.Undone && len(initialized[t.ID]) > 0 && consumes(name) {
				return true
			}
		}
	}
	return false
}

// Revert restores the offsets that the commits of a drill have replaced, without their metadata. It also stores the results
// of limitToFailover, because a topic loses its failover point when it becomes a copy again. It writes one batch, and answers
// whether it must be repeated. A failback passes no topics.
func (m *Machine) Revert(drill Drill, answer func(more bool, err error)) coordinator.Result {
	if len(drill.Topics) == 0 && m.limitsPending() { // after an undo, Rewind lowers such an offset to the same point
		return coordinator.Result{Replies: []coordinator.Reply{func(err error) { answer(false, cmp.Or(err, errLimitPending)) }}}
	}
	size := 0
	res := coordinator.Result{Replies: []coordinator.Reply{func(err error) { answer(m.full(size), err) }}}
	for _, id := range m.sorted() {
		g := m.groups[id]
		d := drill.of(id, g)
		changes := func(c *Committed) bool {
			_, limited := m.failoverLimit(c)
			return d.changes(c) || limited && !g.hasPending(c.TopicPartition) // the record would supersede a pending commit
		}
		for _, c := range g.sortedOffsets(changes) {
			m.limitToFailover(&c)
			if d.reverts(&c) {
				m.limitReplaced(&c)
			}
			rec := d.revertedRecord(id, c)
			size += coordinator.Size([]coordinator.Record{rec})
			if m.full(size) {
				return res
			}
			res.Records = append(res.Records, rec)
		}
	}
	return res
}

// limitReplaced is limitToFailover for the copy that a revert restores. The restored offset has the time of the last commit,
// so it would pass for one from after the failover.
func (m *Machine) limitReplaced(c *Committed) {
	point, limited := m.failoverLimit(&Committed{TopicPartition: c.TopicPartition, Offset: c.Replaced.Offset})
	if limited {
		c.Replaced = &Replaced{Offset: point.Offset, LeaderEpoch: LoweredEpoch(c.Replaced.LeaderEpoch, point.LeaderEpoch), Millis: c.Replaced.Millis}
	}
}

// limitsPending reports whether the abort of a transaction would leave an offset beyond its failover point.
func (m *Machine) limitsPending() bool {
	for _, g := range m.groups {
		for tp := range g.pending {
			c, committed := g.offsets[tp]
			if _, limited := m.failoverLimit(&c); committed && limited {
				return true
			}
		}
	}
	return false
}

func (d groupDrill) revertedRecord(id string, c Committed) coordinator.Record {
	switch {
	case !d.reverts(&c):
		return OffsetRecord(id, d.keep(c))
	case c.wasCopied():
		return OffsetRecord(id, Committed{
			TopicPartition: c.TopicPartition, TopicID: c.TopicID, Offset: c.Replaced.Offset, LeaderEpoch: c.Replaced.LeaderEpoch,
			CommitMillis: c.CommitMillis, ExpireMillis: -1,
		})
	}
	return offsetTombstone(id, c.TopicPartition)
}

// keep returns an offset that outlasts the drill. Rewind then lowers it to the cut. The time of its first commit
// remains, because the undo of an earlier failover can still revert it.
func (d groupDrill) keep(c Committed) Committed {
	if d.keepsUnmarked(&c) {
		c.Replaced, c.ExpireMillis = &Replaced{Offset: -1, LeaderEpoch: -1, Millis: c.CommitMillis}, -1
	}
	if d.passedAborted(&c) {
		c.Offset, c.LeaderEpoch = d.Topics[c.Topic].Aborted[c.Partition], -1
	}
	if d.used(&c) {
		c.Local, c.Replaced = true, &Replaced{Offset: c.Replaced.Offset, LeaderEpoch: c.Replaced.LeaderEpoch, Millis: -c.Replaced.Millis}
	}
	return c
}
