package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// This file has the operations of mirrored partitions. Clients can read them, but only a Copy appends to them.

var (
	// ErrMirrored rejects a write to a mirrored partition.
	ErrMirrored = errors.New("the topic is a read-only mirror; write to its source, or run 'chronik-server mirror promote' or 'mirror failover'")
	// ErrCutover rejects a write to a mirrored partition that is about to accept writes.
	ErrCutover = errors.New("the mirrored topic accepts writes when its cutover is complete")
)

// writable is view.check for a request that changes the log: it also rejects a partition that is read-only
// because it is mirrored.
func (p *Partition) writable(v *view, epoch int32) error {
	if v.err == ErrOpening {
		return errPaused
	}
	if err := v.check(epoch); err != nil || v.access.AcceptsWrites() {
		return err
	}
	t := p.manager.img.Load().TopicByID(p.TopicID)
	if t != nil && t.Mirroring() && t.Mirror.GetState() != clusterv1.MirrorState_MIRROR_STATE_PROMOTING {
		return ErrMirrored
	}
	return ErrCutover
}

// CheckWritable returns nil if this broker leads the partition, and clients may write to it.
func (p *Partition) CheckWritable() error { return p.writable(p.view.Load(), AnyEpoch) }

// Mirror returns the Copy of a mirrored partition that this broker leads in an epoch. It does not wait.
func (p *Partition) Mirror(epoch int32) (*Copy, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.view.Load()
	if err := v.check(epoch); err != nil {
		return nil, err
	}
	c := p.newCopyLocked(epoch)
	if c == nil || v.access.AcceptsWrites() || p.lead == nil {
		return nil, ErrNotLeader
	}
	return c, nil
}

// CopyState describes the log of a Copy.
type CopyState struct {
	Start, End, HighWatermark, LastStable int64
	// LastEpoch is the leader epoch of the last record, and CommittedEpoch that of the last committed record.
	// Each is -1 if the log has no such record.
	LastEpoch, CommittedEpoch int32
}

// State returns the current offsets and leader epochs of the log. It does no I/O. Unlike the other methods of
// Copy, it may be called from any goroutine.
func (c *Copy) State() CopyState {
	s := CopyState{Start: c.log.Start(), LastEpoch: lastEpoch(c.log), CommittedEpoch: -1}
	s.HighWatermark, s.LastStable = c.partition.watermarks(c.log)
	s.End = c.log.End()
	if s.HighWatermark > s.Start {
		s.CommittedEpoch = c.log.EpochAt(s.HighWatermark - 1)
	}
	return s
}

// Move is a request to make an empty log start and end at an offset.
type Move struct {
	Copy   *Copy
	Offset int64
	Err    error
}

// MoveCopies resets each move's log to its offset, and stores the result in Err. A log may appear only once in
// moves. The whole batch rewrites the directory's checkpoints only once.
func (m *Manager) MoveCopies(ctx context.Context, moves []Move) {
	commitTieredStarts(ctx, moves)
	var cuts []storage.Truncation
	var of []*Move
	for i := range moves {
		if move := &moves[i]; move.Err == nil {
			cuts = append(cuts, storage.Truncation{Log: move.Copy.log, Offset: move.Offset, Reset: true, LeaderEpoch: move.Copy.epoch})
			of = append(of, move)
		}
	}
	m.dirs.TruncateTo(cuts)
	var n Notifications
	defer n.Send()
	for i, cut := range cuts {
		p := of[i].Copy.partition
		p.mu.Lock()
		of[i].Err = cut.Err
		if cut.Err == nil && p.want.epoch == cut.LeaderEpoch {
			p.hw.Store(cut.Offset)
			cut.Log.SetRetentionBound(cut.Offset)
			n.moved(p.tails, Everything)
			n.moved(p.subs, Everything)
		}
		p.mu.Unlock()
	}
}

// FollowStart deletes the committed records below an offset, in the background.
func (c *Copy) FollowStart(offset int64) {
	m, tiered := c.partition.manager, c.log.Options().Tiered
	offset = min(offset, c.partition.hw.Load())
	switch {
	case tiered && offset > c.log.Start():
		m.queueSourceStart(c, offset)
	case !tiered && offset > c.log.DurableStart():
		m.followStart(c.partition, leaderStart{m.opts.NodeID, offset})
	}
}

// MayHaveGaps reports whether the log may lack offsets, as after a compaction here or in its source.
func (c *Copy) MayHaveGaps() bool { return c.log.GapsUnexplained() || c.log.CleanPoint() > 0 }

// Tiered reports whether the log is uploaded to the object store.
func (c *Copy) Tiered() bool { return c.log.Options().Tiered }

// Directory returns the data directory of the log.
func (c *Copy) Directory() *storage.Directory { return c.log.Directory() }

// WriteMarker appends a transaction marker to a mirrored partition whose copy has ended and whose open
// transactions are being aborted (metadata.AccessSealing). It does not wait for the flush.
func (c *Copy) WriteMarker(m Marker, nowMillis int64) error {
	v := c.partition.view.Load()
	if err := v.check(c.epoch); err != nil {
		return err
	}
	if v.access != metadata.AccessSealing {
		return fmt.Errorf("%w: a marker needs a leader epoch of this cluster", ErrMirrored)
	}
	var n Notifications
	defer n.Send()
	marker := []storage.Append{m.Append(nowMillis)}
	if err := c.partition.append(v, c.epoch, marker, &n); err != nil {
		return err
	}
	return marker[0].Err
}

// MirroredEnd returns the end offset of the mirrored records, and the leader epoch of the last of them, or -1 if
// there is none. Mirrored records have leader epochs below ownEpoch, and the records written in this cluster do
// not.
func (c *Copy) MirroredEnd(ownEpoch int32) *clusterv1.MirrorPoint {
	_, end := c.log.EpochEnd(ownEpoch - 1)
	point := &clusterv1.MirrorPoint{Offset: end, LeaderEpoch: -1}
	if end > c.log.Start() {
		point.LeaderEpoch = c.log.EpochAt(end - 1)
	}
	return point
}

// Truncation is what a failback has done to a replica's log.
type Truncation int8

const (
	// NotTruncated means that the log may still have records that the mirror's new source lacks.
	NotTruncated Truncation = iota
	// Truncated means that the log ends where the logs of the other in-sync replicas do.
	Truncated
	// Emptied means that the log restarts at offset 0, because it had deleted all records before the cut, or
	// had compacted some. Each replica does that at its own pace, so another one may have kept its log.
	Emptied
)

// Truncated returns what this replica has durably done to its log for a failback in the given leader epoch.
func (p *Partition) Truncated(epoch int32) Truncation {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.want.epoch != epoch {
		return NotTruncated
	}
	return p.truncated
}

// truncateForFailback truncates the open logs of those partitions that are in metadata.AccessTruncating, to
// remove the records that the mirror's new source lacks. A truncation that lacks disk space is retried if the log
// is still usable. After another failure, the partition goes offline. It runs before a replica leads or follows:
// the usual comparison of leader epochs could miss those records, because both clusters may have used the same epochs.
func (m *Manager) truncateForFailback(partitions ...*Partition) {
	var cuts []storage.Truncation
	var outcomes []Truncation
	var states []*clusterv1.MirrorPartition
	var of []*Partition
	for _, p := range partitions {
		p.mu.Lock()
		w, log, done := p.want, p.log, p.truncated != NotTruncated || p.failed != nil || p.released
		p.mu.Unlock()
		_, waits := m.postponed[p]
		if w.state.Access() == metadata.AccessTruncating && !w.deleted && log != nil && !done && !waits {
			if log.Directory().Frozen() { // the partitions on other disks must not wait for this one
				m.postponed[p] = struct{}{}
				continue
			}
			log.Follow(w.epoch) // from now on, the log rejects appends of earlier epochs
			if !m.mayTruncate(log, &w) {
				m.postponed[p] = struct{}{}
				continue
			}
			cut, outcome := m.failbackCut(log, &w)
			cuts = append(cuts, cut)
			outcomes, states = append(outcomes, outcome), append(states, w.state.Mirror())
			of = append(of, p)
		}
	}
	if len(cuts) == 0 {
		return
	}
	m.dirs.TruncateTo(cuts)
	for i, cut := range cuts {
		p := of[i]
		if cut.Err == nil && states[i].GetStamps() {
			cut.Err = cut.Log.SetStamp(states[i].GetTruncatedEpoch())
		}
		if vfs.OutOfSpace(cut.Err) && cut.Log.Err() == nil {
			m.opts.Logger.Warn("cannot truncate a log for a failback; retrying", "topic", p.Topic, "partition", p.Index, "error", cut.Err)
			m.postponed[p] = struct{}{}
			continue
		}
		if cut.Err != nil {
			err := fmt.Errorf("cannot truncate %s-%d for a failback: %w", p.Topic, p.Index, cut.Err)
			if errors.Is(cut.Err, storage.ErrCorrupt) {
				err = fmt.Errorf("%w; restart this node, so that it repairs the records from the other cluster", err)
			}
			m.opts.Logger.Error("partition is offline", "topic", p.Topic, "partition", p.Index, "error", err)
			p.fail(err)
			continue
		}
		p.mu.Lock()
		p.hw.Store(min(p.hw.Load(), cut.Log.End()))
		cut.Log.SetRetentionBound(p.hw.Load())
		if p.want.epoch == cut.LeaderEpoch {
			p.truncated = outcomes[i]
		}
		p.mu.Unlock()
	}
}

func (m *Manager) failbackCut(log *storage.Log, w *want) (storage.Truncation, Truncation) {
	point := w.state.Mirror().GetPoint()
	offset := min(point.GetOffset(), log.End())
	if _, end := log.EpochEnd(point.GetLeaderEpoch()); end >= 0 { // an unclean election may have replaced mirrored records
		offset = min(offset, end)
	}
	offset = batchStart(log, offset)
	// A compacted log is emptied and copied again. Compaction may have removed a value in favor of a record that
	// the truncation would discard, and the source may have purged a tombstone that this log lacks.
	// A log whose uploaded records are cut is emptied too, and continues at the new tiered end.
	reset := storage.Truncation{Log: log, Reset: true, LeaderEpoch: w.epoch}
	if point.GetOffset() == 0 || w.topic.Compacted() || w.state.Mirror().TierLimit != nil {
		return reset, Truncated
	}
	// The source may still have the records that were deleted here, by retention or while the topic was compacted. A
	// replica that has confirmed its truncation in an earlier leader epoch keeps its end, because it would not report
	// the change.
	confirmed := offset == log.End() && !slices.Contains(w.state.Mirror().GetUnconfirmed(), m.opts.NodeID)
	if (offset <= log.Start() || m.wasCompacted(log, w)) && !confirmed {
		return reset, Emptied
	}
	return storage.Truncation{Log: log, Offset: offset, LeaderEpoch: w.epoch}, Truncated
}

// batchStart returns the base offset of the batch that has an offset. The cut of a failback can lie inside a placeholder of
// repair-log, which replaces several batches. If the batch is unreadable, the truncation reports that.
func batchStart(log *storage.Log, offset int64) int64 {
	if offset <= log.Start() || offset >= log.End() || isRemote(log, offset) {
		return offset
	}
	s, err := log.Read(offset, log.End(), record.HeaderSize, true)
	if err != nil {
		return offset
	}
	header, err := headerOf(s)
	if err != nil || header == nil {
		return offset
	}
	return min(offset, header.BaseOffset())
}

// wasCompacted reports whether compaction may have removed records that a log would otherwise have. A log with uploaded records
// does not count, because a reset does not replace those; the plan of the failback drops them instead.
func (m *Manager) wasCompacted(log *storage.Log, w *want) bool {
	_, compacted := m.formerCompaction(log, w.state.Mirror().GetFailback())
	return compacted && (!log.Options().Tiered || w.state.Tier().Empty())
}

// formerCompaction returns the offset up to which compaction has worked on a log. That is 0 for a log that has only the gaps of a
// compacted one, as after a restore. Gaps alone prove nothing, because a log that starts inside a batch allows them too. They do not
// count in an undo, because a copy has the gaps of its source.
func (m *Manager) formerCompaction(log *storage.Log, failback bool) (reach int64, compacted bool) {
	reach = log.CompactedTo()
	if reach > log.Start() {
		return reach, true
	}
	t := m.img.Load().TopicByID(log.ID().TopicID)
	return 0, failback && t != nil && t.OnceCompacted && log.GapsUnexplained()
}

// FormerlyCompacted returns the replicas that compaction may have changed, although their topics are no longer compacted.
// Each has the offset up to which it has done so, or 0 if that is unknown.
func (m *Manager) FormerlyCompacted(failback bool) map[*Partition]int64 {
	reaches := map[*Partition]int64{}
	for _, p := range m.all() {
		log := p.LocalLog()
		if log == nil || p.Config().Compacted() {
			continue
		}
		if reach, compacted := m.formerCompaction(log, failback); compacted {
			reaches[p] = reach
		}
	}
	return reaches
}

// outdatesLog reports whether a new replica of a mirrored partition must not use a log that it finds. After the
// deletion of a topic, a mirror can create it again with the same ID, and a broker may have missed both steps. The
// new topic starts with a truncation to offset 0, which does not reach the replicas that are added later. These
// cannot be elected yet, so they have nothing to lose.
func (m *Manager) outdatesLog(part *metadata.Partition, directory metadata.ID) bool {
	switch {
	case created(directory) || part.Mirror().GetTruncatedEpoch() == 0:
		return false
	case part.Access() == metadata.AccessTruncating && part.Mirror().GetPoint().GetOffset() == 0:
		return true
	}
	return !slices.Contains(part.ISR, m.opts.NodeID) && !slices.Contains(part.ELR, m.opts.NodeID)
}

// checkStamp takes a log offline that has missed a truncation, such as one from a disk snapshot. Leader epochs may not reveal
// its discarded records. If the operator accepts that log with repair-log, it may lead. It must not follow another leader,
// because it would join the ISR with different records. For the same reason it leads with a new stamp, which the controller
// adopts immediately.
func (m *Manager) checkStamp(log *storage.Log, w *want) error {
	stamp := w.state.Mirror().GetStamp()
	marked := stamp - 1 // no truncation has this epoch, because another phase lies between any two
	switch accepted := log.Stamp() == marked || w.state.UnknownStamp(log.Stamp()); {
	case !accepted && log.Stamp() >= stamp, accepted && w.leader == metadata.NoLeader:
		return nil
	case log.End() == 0 && log.Stamp() < stamp:
		return log.SetStamp(stamp)
	case accepted && w.leader == m.opts.NodeID:
		return log.SetStamp(w.epoch)
	}
	const reason = "it predates a failback, undo or resync of the topic, so it may lack later records, and may have discarded ones, " +
		"which repair-log would keep; if the topic is still mirrored, deleting it here copies it again"
	if err := log.MarkIncomplete(reason, storage.MissingTail{Open: true}); err != nil {
		return err
	}
	return errors.Join(log.SetStamp(marked), log.Err())
}
