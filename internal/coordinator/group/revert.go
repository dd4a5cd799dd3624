package group

import (
	"encoding/binary"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
)

const (
	// replacedBytes is the size of the tag with a Replaced.
	replacedBytes = 20
	// beforeAnyDrill replaces the time of a first commit that a failback has discarded.
	beforeAnyDrill = 1
)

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

// outranks reports whether an offset stays in place of the source's. While a group has no members at the source, an undo
// cannot tell whether it has moved here, or a drill's instance has started early. Only in the latter case does it continue
// at the source, and reach the rewound offset. That proves nothing if the group was reset below the copied offset.
func (c *Committed) outranks(source int64) bool {
	return c.Local && (!c.rewound() || source < c.Offset || c.Offset < c.Replaced.Offset)
}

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

// markMirrored sets Local and Replaced of an offset that a client commits.
func (m *Machine) markMirrored(id string, c *Committed) {
	if m.o.Mirroring == nil {
		return
	}
	mirrored, copying := m.o.Mirroring(c.Topic, c.Partition)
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
}

// wasCopied reports whether an offset in a mirrored topic is the source's, or has replaced the source's.
func (c *Committed) wasCopied() bool { return c.Replaced == nil || c.Replaced.Offset >= 0 }

// Drill describes the topics in which groups may have committed because of a cutover that is being undone.
type Drill map[string]DrillTopic

// DrillTopic is a topic of a Drill.
type DrillTopic struct {
	ID consumer.TopicID
	// Undone is set if the topic becomes a copy again. Any other topic was one during the drill, and may have been the input.
	Undone      bool
	SinceMillis int64 // the start of the drill in this topic
	FirstMillis int64 // its start in any topic
	// DiscardMillis is the time of the first cutover that is undone, which can also be a promotion.
	DiscardMillis int64
	// UntilMillis is the time of a failover that is not undone, or 0. Groups that start after it belong to that failover.
	UntilMillis int64
	// AtSource has the groups that still consume the topic at the source, and therefore have not moved here.
	AtSource map[string]bool
	// Aborted has by partition the first offset of the transactions that the undone failover has aborted. The source
	// can commit them.
	Aborted map[int32]int64
}

// predates reports whether a client has committed the partition here before the drill.
func (d groupDrill) predates(c *Committed) bool {
	t, found := d.Drill[c.Topic]
	switch {
	case !found || c.Replaced == nil:
		return false
	case d.copied: // the topic may have been the drill's input before its cutover
		return c.Replaced.firstCommit() < t.FirstMillis
	}
	return c.Replaced.firstCommit() < t.SinceMillis
}

// groupDrill is a Drill as it applies to one group.
type groupDrill struct {
	Drill
	id string
	// copied is set if the mirror has copied any of its offsets. The source can still lack those of its quiet partitions.
	copied bool
	// resident is set if the group was consuming here before the drill. Many clients commit a partition only after its first
	// record, so that also applies to the partitions without an earlier commit.
	resident bool
	// moved has the topics in which it was. Copied offsets are judged by topic, because a group can move in steps.
	moved map[string]bool
}

func (d Drill) of(id string, g *group) groupDrill {
	of := groupDrill{Drill: d, id: id, moved: map[string]bool{}}
	for _, c := range g.offsets {
		_, found := d[c.Topic]
		of.copied = of.copied || found && c.wasCopied()
	}
	for _, c := range g.offsets {
		leftByFailback := c.rewound() && !c.Local
		if of.predates(&c) && !leftByFailback {
			of.resident, of.moved[c.Topic] = true, true
		}
	}
	return of
}

// covers reports whether an offset is a client's commit in a topic of the drill, and does not belong to another failover.
func (d Drill) covers(c *Committed) bool {
	t, found := d[c.Topic]
	return found && c.Replaced != nil && (t.UntilMillis == 0 || c.Replaced.firstCommit() < t.UntilMillis)
}

// reverts reports whether an offset belongs to the drill. A group that the source does not have keeps its progress in the
// topics that have remained copies.
func (d groupDrill) reverts(c *Committed) bool {
	t := d.Drill[c.Topic]
	switch {
	case !d.covers(c):
		return false
	case d.predates(c):
		return t.Undone && t.AtSource[d.id]
	case c.wasCopied():
		return t.AtSource[d.id] || !d.moved[c.Topic]
	}
	return t.AtSource[d.id] || !d.resident && (t.Undone || d.copied)
}

// used reports whether a client has committed an offset in an undone topic since the last truncation.
func (d Drill) used(c *Committed) bool {
	return d[c.Topic].Undone && c.Replaced != nil && !c.rewound()
}

// passedAborted reports whether a group may have skipped records that the undo revives. That includes the offsets that look
// like copies, because commits are not marked while the mirror is deleted.
func (d Drill) passedAborted(c *Committed) bool {
	first, found := d[c.Topic].Aborted[c.Partition]
	return found && c.Offset > first
}

func (d groupDrill) changes(c *Committed) bool {
	return d.reverts(c) || d.used(c) || d.passedAborted(c)
}

// keeps reports whether an offset stays although it can cover input whose results the undo discards.
func (d groupDrill) keeps(c *Committed) bool {
	inDrill := d.covers(c) && c.CommitMillis >= d.Drill[c.Topic].DiscardMillis
	return (d.used(c) || inDrill) && !d.reverts(c)
}

// Reversion names the groups that the end of a drill affects.
type Reversion struct {
	Reverted, Kept []string
	// Active are the groups that would commit the drill's progress again.
	Active []string
}

// PlanRevert answers what Revert would change, and which groups must stop before.
func (m *Machine) PlanRevert(drill Drill, answer func(Reversion, error)) coordinator.Result {
	var r Reversion
	for _, id := range m.sorted() {
		d := drill.of(id, m.groups[id])
		if len(m.groups[id].sortedOffsets(d.reverts)) > 0 {
			r.Reverted = append(r.Reverted, id)
		}
		if len(m.groups[id].sortedOffsets(d.keeps)) > 0 {
			r.Kept = append(r.Kept, id)
		}
		if m.continuesDrill(id, d) {
			r.Active = append(r.Active, id)
		}
	}
	return coordinator.Result{Reads: true, Replies: []coordinator.Reply{func(err error) { answer(r, err) }}}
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
		affected := d.reverts(&c) || d.Drill[tp.Topic].Undone
		if affected && (consumes(tp.Topic) || g.hasPending(tp)) {
			return true
		}
	}
	if s := m.shareGroup(id); s != nil {
		initialized := s.ledger.Initialized()
		for name, t := range d.Drill {
			if t.Undone && len(initialized[t.ID]) > 0 && consumes(name) {
				return true
			}
		}
	}
	return false
}

// Revert restores the offsets that the commits of a drill have replaced, without their metadata. It writes one batch,
// and answers whether it must be repeated.
func (m *Machine) Revert(drill Drill, answer func(more bool, err error)) coordinator.Result {
	size := 0
	res := coordinator.Result{Replies: []coordinator.Reply{func(err error) { answer(m.full(size), err) }}}
	for _, id := range m.sorted() {
		d := drill.of(id, m.groups[id])
		for _, c := range m.groups[id].sortedOffsets(d.changes) {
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
func (d Drill) keep(c Committed) Committed {
	if d.passedAborted(&c) {
		c.Offset, c.LeaderEpoch = d[c.Topic].Aborted[c.Partition], -1
	}
	if d.used(&c) {
		c.Local, c.Replaced = true, &Replaced{Offset: c.Replaced.Offset, LeaderEpoch: c.Replaced.LeaderEpoch, Millis: -c.Replaced.Millis}
	}
	return c
}
