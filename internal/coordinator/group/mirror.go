package group

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

var (
	// ErrCopyInUse rejects mirrored offsets for a group that is in use in this cluster.
	ErrCopyInUse = errors.New("the group has members or an open transaction in this cluster")
	// ErrCopyType rejects mirrored offsets, because only one of the two groups is a share group.
	ErrCopyType = errors.New("this cluster has a group of the same name and another type")
)

// CopiedOffset is an offset of a mirror's source.
type CopiedOffset struct {
	Offset
	// Stored is set if the share state already starts at the offset, or stays because the source reports none.
	Stored bool
	// Delivered is set if this cluster has served the share group from the mirrored partition.
	Delivered bool
	// Reversed is set if a failback has made the partition a copy.
	Reversed bool
}

// CopyAnswer is the outcome of a copy.
type CopyAnswer struct {
	Err error
	// Missing has the topics whose offsets were not copied, except those that local members consume.
	Missing []consumer.TopicID
	// Kept is set if the group keeps its own progress instead of an offset that differs, or that the source lacks.
	Kept bool
}

// CopyOffsets stores the committed offsets of a mirror's source. It writes only those that differ, and keeps those
// that clients have committed here.
func (m *Machine) CopyOffsets(now coordinator.Now, id string, offsets []CopiedOffset, answer func(CopyAnswer)) coordinator.Result {
	g := m.groups[id]
	extra := g.hasExtraOffset(offsets)
	offsets = slices.DeleteFunc(offsets, func(o CopiedOffset) bool { return g.hasOffset(o.Offset) })
	differing, committed := len(offsets), m.latestOffsets(id)
	used := map[string]bool{}
	for tp, c := range committed {
		used[tp.Topic] = used[tp.Topic] || c.Local && !c.rewound()
	}
	offsets = slices.DeleteFunc(offsets, func(o CopiedOffset) bool {
		c := committed[TopicPartition{o.Topic, o.Partition}]
		return c.Local && (c.TopicID == o.TopicID || c.TopicID == [16]byte{})
	})
	reply := copyReply(g, offsets, used, extra || len(offsets) < differing, answer)
	switch {
	case len(offsets) == 0 || g == nil:
	case g.types[Share] != nil:
		return reject(id, ErrCopyType, reply)
	case !g.empty() || len(g.pending) > 0:
		return reject(id, ErrCopyInUse, reply)
	}
	res, size := coordinator.Result{Key: id, Replies: []coordinator.Reply{reply}}, 0
	if s := m.streamsGroup(id); s != nil && s.Len() == 0 && !g.hasMoved() {
		// The application now runs at the source, and can change its topology there. The old one would reject it after a cutover.
		res.Records = s.tombstones()
	}
	for _, o := range offsets {
		c := Committed{
			TopicPartition: TopicPartition{o.Topic, o.Partition}, TopicID: o.TopicID,
			Offset: o.Offset.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata, CommitMillis: now.Millis, ExpireMillis: -1,
		}
		// The source has accepted the metadata, so only the limit of the record format applies.
		if len(id) > math.MaxInt16 || len(c.Metadata) > math.MaxInt16 {
			return reject(id, fmt.Errorf("the group id or the metadata of an offset exceeds %d bytes", math.MaxInt16), reply)
		}
		if !m.o.Account.allowsOffset(g, c, size, &CommitRequest{Generation: -1}) {
			return reject(id, m.refuseOffset(now, id), reply)
		}
		size += c.bytes()
		res.Records = append(res.Records, OffsetRecord(id, c))
	}
	return res
}

// ExpireCopied deletes the offsets that a mirror has stored in some topics, if their retention has ended. topics has the
// earliest start of that retention. A group that is in use or has moved here stays, because it may never commit an idle partition.
func (m *Machine) ExpireCopied(now coordinator.Now, id string, topics map[string]int64, answer func(error)) coordinator.Result {
	res := coordinator.Result{Key: id, Replies: []coordinator.Reply{answer}}
	g := m.groups[id]
	if g == nil || !g.empty() || len(g.pending) > 0 || g.hasMoved() {
		return res
	}
	since := g.expiry(true)
	expired := func(c *Committed) bool {
		earliest, named := topics[c.Topic]
		return named && since != nil && now.Millis-max(since(*c), earliest) >= m.o.Retention.Milliseconds()
	}
	for _, c := range g.sortedOffsets(expired) {
		res.Records = append(res.Records, offsetTombstone(id, c.TopicPartition))
	}
	res.Records = m.fitting(res.Records)
	m.o.Metrics.expired.Add(float64(len(res.Records)))
	return res
}

// hasMoved reports whether a client has committed an offset that wins over a mirror's source.
func (g *group) hasMoved() bool {
	for _, c := range g.offsets {
		if c.Local {
			return true
		}
	}
	return false
}

// hasExtraOffset reports whether a client has committed a partition that the source's offsets lack in one of their topics.
// g may be nil.
func (g *group) hasExtraOffset(offsets []CopiedOffset) bool {
	if g == nil {
		return false
	}
	extra := map[TopicPartition]bool{}
	for tp, c := range g.offsets {
		if c.Local && !c.wasCopied() {
			extra[tp] = true
		}
	}
	topics := map[string]bool{}
	for _, o := range offsets {
		topics[o.Topic] = true
		delete(extra, TopicPartition{o.Topic, o.Partition})
	}
	for tp := range extra {
		if topics[tp.Topic] {
			return true
		}
	}
	return false
}

// hasOffset reports whether an offset is committed as it is. One that a failback has rewound must still become a copy.
// g may be nil.
func (g *group) hasOffset(o Offset) bool {
	if g == nil {
		return false
	}
	c, ok := g.offsets[TopicPartition{o.Topic, o.Partition}]
	if !ok || c.TopicID != o.TopicID || c.Offset != o.Offset {
		return false
	}
	if c.rewound() {
		return c.Local
	}
	return c.LeaderEpoch == o.LeaderEpoch && c.Metadata == o.Metadata
}

// CopyStartOffsets is CopyOffsets for a share group.
func (m *Machine) CopyStartOffsets(now coordinator.Now, id string, offsets []CopiedOffset, answer func(CopyAnswer)) coordinator.Result {
	g, s := m.groups[id], m.shareGroup(id)
	kept, used := false, map[string]bool{}
	if s != nil {
		initialized := s.ledger.Initialized() // without the partitions that an earlier copy will still reset
		offsets = slices.DeleteFunc(offsets, func(o CopiedOffset) bool {
			_, found := slices.BinarySearch(initialized[o.TopicID], o.Partition)
			kept = kept || found && o.Delivered && !o.Stored
			used[o.Topic] = used[o.Topic] || o.Delivered
			return found && (o.Stored || o.Delivered)
		})
	}
	reply := copyReply(g, offsets, used, kept, answer)
	switch {
	case len(offsets) == 0:
		return coordinator.Result{Key: id, Replies: []coordinator.Reply{reply}}
	case g != nil && s == nil:
		return reject(id, ErrCopyType, reply)
	case g != nil && !g.empty():
		return reject(id, ErrCopyInUse, reply)
	}
	starts := StartOffsets{}
	for _, o := range offsets {
		if starts[o.TopicID] == nil {
			starts[o.TopicID] = map[int32]int64{}
		}
		starts[o.TopicID][o.Partition] = o.Offset.Offset
	}
	return m.ResetShare(now, id, starts, reply)
}

// Rewind lowers the offsets in the partitions that are being truncated, whether or not their groups have members.
// The mirror may then replace their offsets, except those that Revert has kept for an undo. Rewind writes one batch, and
// answers whether it must be repeated.
func (m *Machine) Rewind(answer func(more bool, err error)) coordinator.Result {
	if records := m.rewindPending(); len(records) > 0 {
		return coordinator.Result{Records: records, Replies: []coordinator.Reply{func(err error) { answer(true, err) }}}
	}
	size := 0
	res := coordinator.Result{Replies: []coordinator.Reply{func(err error) { answer(m.full(size), err) }}}
	changes := func(c *Committed) bool { return m.rewind(*c) != *c }
	for _, id := range m.sorted() {
		for _, c := range m.groups[id].sortedOffsets(changes) {
			rec := OffsetRecord(id, m.rewind(c))
			size += coordinator.Size([]coordinator.Record{rec})
			if m.full(size) {
				return res
			}
			res.Records = append(res.Records, rec)
		}
	}
	return res
}

// rewindPending returns a batch that lowers pending offsets of one transaction. A transaction that writes to no truncated
// partition can still commit. The records join it, so that an abort discards them too.
func (m *Machine) rewindPending() (records []coordinator.Record) {
	var txn *coordinator.Transaction
	size := 0
	for _, id := range m.sorted() {
		g := m.groups[id]
		for _, tp := range g.pendingPartitions() {
			for _, p := range g.pending[tp] {
				c := m.rewind(p.Committed)
				if p.superseded || c == p.Committed || txn != nil && txn.ProducerID != p.producerID {
					continue
				}
				if txn == nil { // as in version 2, the records cannot belong to a later transaction of the same epoch
					rules := producers.Rules{Version2: true, Unsequenced: true}
					txn = &coordinator.Transaction{ProducerID: p.producerID, ProducerEpoch: p.producerEpoch, Rules: rules}
				}
				rec := OffsetRecord(id, c)
				rec.Transaction = txn
				size += coordinator.Size([]coordinator.Record{rec})
				if m.full(size) {
					return records
				}
				records = append(records, rec)
			}
		}
	}
	return records
}

// rewind returns what Rewind stores for an offset. That is c unless its partition is being truncated.
func (m *Machine) rewind(c Committed) Committed {
	if m.o.Truncation == nil {
		return c
	}
	state := m.o.Truncation(c.TopicPartition)
	if state == nil {
		return c
	}
	if point := state.GetPoint(); c.Offset > point.GetOffset() {
		c.Offset, c.LeaderEpoch = point.GetOffset(), LoweredEpoch(c.LeaderEpoch, point.GetLeaderEpoch())
	}
	switch {
	case c.rewound() && (!c.Local || !state.GetFailback()): // already released, or kept for an undo
	case c.wasCopied():
		c.Local, c.Replaced = false, nil
	default:
		c.Local, c.Replaced = false, &Replaced{Offset: -1, LeaderEpoch: -1}
	}
	return c
}

// LoweredEpoch returns the leader epoch of an offset that is lowered to a point. An earlier epoch than the point's belongs to
// lost records, and the consumer needs it to find the records that have replaced them (KIP-320).
func LoweredEpoch(committed, point int32) int32 {
	if committed < 0 {
		return point
	}
	return min(committed, point)
}

// FailoverPoint is the end of a partition's mirrored records, and the time of its failover.
type FailoverPoint struct {
	Offset      int64
	LeaderEpoch int32
	Millis      int64
}

// FindFailoverPoint returns the point of a partition, if it was failed over.
func FindFailoverPoint(img *metadata.Image, tp TopicPartition) (_ FailoverPoint, found bool) {
	t := img.TopicByName(tp.Topic)
	if t == nil || t.Mirror.GetState() != clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER || tp.Partition < 0 || int(tp.Partition) >= len(t.Partitions) {
		return FailoverPoint{}, false
	}
	point := t.Partitions[tp.Partition].Mirror().GetPoint()
	return FailoverPoint{Offset: point.GetOffset(), LeaderEpoch: point.GetLeaderEpoch(), Millis: t.Mirror.GetSinceMs()}, point != nil
}

// Limits reports whether an offset was stored before the failover, and lies beyond the copy.
func (p FailoverPoint) Limits(c *Committed) bool { return p.follows(c) && c.Offset > p.Offset }

// follows reports whether an offset was stored before the failover.
func (p FailoverPoint) follows(c *Committed) bool {
	afterCutover := c.Replaced != nil && !c.Local && !c.rewound() // a client has committed it
	return !afterCutover && c.CommitMillis < p.Millis
}

// limitToFailover lowers an offset that was stored before a failover to the end of the copy. An unclean election may have
// cut the copy below it, and the group would then skip the new records at those offsets. The stored offset is left as it
// is, so that a failover needs no coordinator.
func (m *Machine) limitToFailover(c *Committed) {
	if point, limited := m.failoverLimit(c); limited {
		c.Offset, c.LeaderEpoch = point.Offset, LoweredEpoch(c.LeaderEpoch, point.LeaderEpoch)
	}
}

func (m *Machine) failoverLimit(c *Committed) (_ FailoverPoint, limited bool) {
	if m.o.FailoverPoint == nil {
		return FailoverPoint{}, false
	}
	point, found := m.o.FailoverPoint(c.TopicPartition)
	return point, found && point.Limits(c)
}

// CopiedGroup is a group with offsets that a mirror may have stored.
type CopiedGroup struct {
	ID string
	// Topics are the sorted topics of its committed offsets, except the local ones.
	Topics []string
	// Offsets are its committed offsets in those topics, except the local ones.
	Offsets []Offset
	// Shared are the partitions of a share group.
	Shared     consumer.Set
	HasMembers bool
	// Moved is set if a client has committed in a topic with copied offsets.
	Moved bool
}

// ListCopied returns the groups that have offsets in some topics, and all share groups.
func (m *Machine) ListCopied(topics map[string]bool, answer func([]CopiedGroup, error)) coordinator.Result {
	var groups []CopiedGroup
	for id, g := range m.groups {
		copied := CopiedGroup{ID: id, HasMembers: !g.empty()}
		if s := m.shareGroup(id); s != nil {
			copied.Shared = s.ledger.Initialized()
		}
		local, followed := map[string]bool{}, map[string]bool{}
		for tp, c := range g.offsets {
			if !c.Local && topics[tp.Topic] {
				copied.Topics = append(copied.Topics, tp.Topic)
				copied.Offsets = append(copied.Offsets, Offset{TopicID: c.TopicID, Partition: tp.Partition, Offset: c.Offset})
			}
			local[tp.Topic] = local[tp.Topic] || c.Local
			followed[tp.Topic] = followed[tp.Topic] || c.wasCopied()
			copied.Moved = copied.Moved || topics[tp.Topic] && local[tp.Topic] && followed[tp.Topic]
		}
		slices.Sort(copied.Topics)
		copied.Topics = slices.Compact(copied.Topics)
		if len(copied.Topics)+len(copied.Shared) > 0 || copied.Moved {
			groups = append(groups, copied)
		}
	}
	return coordinator.Result{Reads: true, Replies: []coordinator.Reply{func(err error) { answer(groups, err) }}}
}

// GroupProgress has the offsets of a consumer group, or the partitions of a share group.
type GroupProgress struct {
	ID      string
	Offsets []Committed
	Shared  consumer.Set
}

// ListProgress returns the groups that have offsets in some topics, and all share groups.
func (m *Machine) ListProgress(topics map[string]bool, answer func([]GroupProgress, error)) coordinator.Result {
	var groups []GroupProgress
	for id, g := range m.groups {
		progress := GroupProgress{ID: id}
		if s := m.shareGroup(id); s != nil {
			progress.Shared = s.ledger.Initialized()
		}
		for tp, c := range g.offsets {
			if topics[tp.Topic] {
				progress.Offsets = append(progress.Offsets, Committed{TopicPartition: tp, Offset: c.Offset, Local: c.Local})
			}
		}
		if len(progress.Offsets)+len(progress.Shared) > 0 {
			groups = append(groups, progress)
		}
	}
	return coordinator.Result{Reads: true, Replies: []coordinator.Reply{func(err error) { answer(groups, err) }}}
}

// copyReply returns the reply to a copy of offsets that differ from those of g, which may be nil. used has the topics in
// which the group has made progress here.
func copyReply(g *group, offsets []CopiedOffset, used map[string]bool, kept bool, answer func(CopyAnswer)) coordinator.Reply {
	var consumed map[string]struct{}
	if g != nil && len(offsets) > 0 {
		consumed, _ = g.subscribedTopics()
	}
	var missing []consumer.TopicID
	for _, o := range offsets {
		// A member that has stayed on a former source does not replace the progress in the other cluster.
		if _, ok := consumed[o.Topic]; !ok || o.Reversed && !used[o.Topic] {
			missing = append(missing, o.TopicID)
		}
	}
	return func(err error) {
		if err == nil {
			missing = nil
		}
		answer(CopyAnswer{Err: err, Missing: slices.Compact(missing), Kept: kept})
	}
}

// errNoGroup is the error for a member whose group g is nil or not of type t. After a cutover, the source's members
// arrive at groups that have at most offsets. They rejoin after ErrUnknownMember, whereas ErrGroupNotFound is fatal to
// the Java client and to librdkafka.
func (m *Machine) errNoGroup(g *group, t Type) error {
	joinable := g == nil || t != Share && g.modern() == nil && (t == Consumer || g.size() == 0)
	if joinable && m.o.Mirrored != nil && m.o.Mirrored() {
		return ErrUnknownMember
	}
	return errNotOfType(g, t)
}
