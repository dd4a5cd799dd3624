package group

import (
	"encoding/binary"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
)

// replacedBytes is the size of the tag with a Replaced.
const replacedBytes = 20

// Replaced is the offset that a mirror had copied when a client first committed the partition in this cluster. Later
// commits carry it along, so that the end of a drill can restore it without the source.
type Replaced struct {
	Offset      int64 // -1: the mirror had copied none
	LeaderEpoch int32
	Millis      int64 // of that first commit; 0 if the offset is rewound
}

// rewound reports whether a truncation has left an offset that never was the source's, and no client has committed since.
// The mirror may replace it. Unless that happens, a later drill must not take it for a copy and return to it.
func (c *Committed) rewound() bool { return !c.wasCopied() && c.Replaced.Millis == 0 }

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
		c.Replaced = &Replaced{Offset: -1, LeaderEpoch: -1, Millis: old.CommitMillis}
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
	// Undone is set if the topic becomes a copy again. Any other topic has remained one, and may have been the input.
	Undone      bool
	SinceMillis int64 // the start of the drill
	// Aborted has by partition the first offset of the transactions that the undone failover has aborted. The source
	// can commit them.
	Aborted map[int32]int64
}

// passedAborted reports whether a group that the source does not have may have skipped records that the undo revives.
func (d Drill) passedAborted(c *Committed) bool {
	first, found := d[c.Topic].Aborted[c.Partition]
	return found && c.Offset > first && !c.wasCopied()
}

// reverts reports whether an offset belongs to the drill. A group that has moved here earlier keeps its progress in the
// topics that have remained copies, and so does a group that the source does not have.
func (d Drill) reverts(c *Committed) bool {
	t, found := d[c.Topic]
	if !found || c.Replaced == nil {
		return false
	}
	during := c.Replaced.Millis >= t.SinceMillis
	if t.Undone {
		return during || c.wasCopied()
	}
	return during && c.wasCopied()
}

// Reversion names the groups that the end of a drill affects.
type Reversion struct {
	Reverted []string
	// Active are the groups that would commit the drill's progress again.
	Active []string
}

// PlanRevert answers what Revert would change, and which groups must stop before.
func (m *Machine) PlanRevert(d Drill, answer func(Reversion, error)) coordinator.Result {
	var r Reversion
	for _, id := range m.sorted() {
		if len(m.groups[id].sortedOffsets(d.reverts)) > 0 {
			r.Reverted = append(r.Reverted, id)
		}
		if m.continuesDrill(id, d) {
			r.Active = append(r.Active, id)
		}
	}
	return coordinator.Result{Reads: true, Replies: []coordinator.Reply{func(err error) { answer(r, err) }}}
}

// continuesDrill reports whether a group has a member or an open transaction that can commit the drill's progress again.
// A running consumer does not notice an undo, because the source's records have earlier leader epochs than the drill's.
func (m *Machine) continuesDrill(id string, d Drill) bool {
	g := m.groups[id]
	subscribed, known := g.subscribedTopics()
	consumes := func(topic string) bool {
		_, found := subscribed[topic]
		return !g.empty() && (found || !known)
	}
	for tp, c := range g.offsets {
		affected := d.reverts(&c) || d[tp.Topic].Undone
		if affected && (consumes(tp.Topic) || g.hasPending(tp)) {
			return true
		}
	}
	if s := m.shareGroup(id); s != nil {
		initialized := s.ledger.Initialized()
		for name, t := range d {
			if t.Undone && len(initialized[t.ID]) > 0 && consumes(name) {
				return true
			}
		}
	}
	return false
}

// Revert restores the offsets that the commits of a drill have replaced, without their metadata. It writes one batch,
// and answers whether it must be repeated.
func (m *Machine) Revert(d Drill, answer func(more bool, err error)) coordinator.Result {
	size := 0
	res := coordinator.Result{Replies: []coordinator.Reply{func(err error) { answer(m.full(size), err) }}}
	for _, id := range m.sorted() {
		for _, c := range m.groups[id].sortedOffsets(func(c *Committed) bool { return d.reverts(c) || d.passedAborted(c) }) {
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

func (d Drill) revertedRecord(id string, c Committed) coordinator.Record {
	switch {
	case !d.reverts(&c):
		c.Offset, c.LeaderEpoch = d[c.Topic].Aborted[c.Partition], -1
		return OffsetRecord(id, c)
	case c.wasCopied():
		return OffsetRecord(id, Committed{
			TopicPartition: c.TopicPartition, TopicID: c.TopicID, Offset: c.Replaced.Offset, LeaderEpoch: c.Replaced.LeaderEpoch,
			CommitMillis: c.CommitMillis, ExpireMillis: -1,
		})
	}
	return offsetTombstone(id, c.TopicPartition)
}
