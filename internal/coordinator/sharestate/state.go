// Package sharestate is the state machine of the share coordinator. It stores the delivery state of share partitions
// in __share_group_state, and runs on package coordinator.
//
// A record is a complete snapshot of one share partition, or an update that amends a large snapshot (updates.go).
// Compaction removes an update only after a later snapshot.
//
// # Fencing
//
// Three numbers, all stored with the snapshot, reject requests that arrive late:
//
//   - The group coordinator raises the state epoch with every initialization, reset and deletion.
//   - A partition leader records its leader epoch when it reads the state. Only that epoch may then write.
//   - A leader numbers its writes, so that one that timed out cannot replace a later one.
package sharestate

import (
	"errors"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// Topic is the internal topic of the share coordinator.
const Topic = metadata.ShareGroupStateTopic

// Errors of requests. Only a request that failed with ErrUnavailable can be retried, and it may have taken effect.
var (
	ErrFencedLeaderEpoch = errors.New("the share partition belongs to another leader epoch")
	ErrFencedStateEpoch  = errors.New("the share partition was reset")
	ErrNotInitialized    = errors.New("the group has no state for the partition; join the group and subscribe to the topic first")
	ErrUnknownPartition  = errors.New("the partition does not exist")
	ErrUnavailable       = errors.New("the share coordinator is not available")
)

// Key identifies a share partition.
type Key struct {
	Group     string
	Topic     metadata.ID
	Partition int32
}

// String returns the text that Kafka hashes to choose the key's partition of Topic.
func (k Key) String() string {
	return k.Group + ":" + metadata.FormatID(k.Topic) + ":" + strconv.Itoa(int(k.Partition))
}

// State is the stored state of a share partition.
type State struct {
	delivery.Snapshot
	Fence
	// SnapshotEpoch counts the records of the key. It wraps around.
	SnapshotEpoch             int32
	CreateMillis, WriteMillis int64
	Replaced                  *Replaced // nil unless this cluster has used the group on a mirrored partition
}

// Replaced is the start offset that a mirror had copied when this cluster first used the group on the partition. The
// end of a drill restores it without the source.
type Replaced struct {
	StartOffset int64 // delivery.NoOffset: the mirror had copied none
	LeaderEpoch int32 // of the partition, at that time
}

// Since reports whether r was recorded after a leader epoch. r may be nil.
func (r *Replaced) Since(leaderEpoch int32) bool { return r != nil && r.LeaderEpoch > leaderEpoch }

// Mirror is the state of a partition that belongs to a mirror.
type Mirror struct {
	Copying bool // false after the cutover
	// TruncatedEpoch is the leader epoch of its last undo or failback, which outdates a Replaced.
	LeaderEpoch, TruncatedEpoch int32
	// Undone is set while an undo truncates the partition.
	Undone Copy
}

// Copy is the range of leader epochs in which a partition was a copy. It excludes both bounds.
type Copy struct{ TruncatedEpoch, OwnEpoch int32 }

// Outlasts reports whether the undo of a cutover keeps the state: the group has started in this cluster while the
// partition was a copy, without a copied start offset. r may be nil.
func (r *Replaced) Outlasts(c Copy) bool {
	return r.Since(c.TruncatedEpoch) && r.LeaderEpoch < c.OwnEpoch && r.StartOffset == delivery.NoOffset
}

// keepCopied records the start offset, unless that has happened since the partition last became a copy.
func (s *State) keepCopied(m Mirror) {
	switch {
	case s.Replaced.Since(m.TruncatedEpoch):
	case s.Replaced.Outlasts(m.Undone): // the mirror must not replace the progress that the undo keeps
		s.Replaced = &Replaced{StartOffset: delivery.NoOffset, LeaderEpoch: m.TruncatedEpoch + 1}
	case m.LeaderEpoch <= m.TruncatedEpoch: // the truncation is cutting the state
	case !m.Copying && s.StartOffset == 0 && s.End() == 0: // an undo may have restarted the partition, and the next one must too
		s.Replaced = &Replaced{StartOffset: 0, LeaderEpoch: m.LeaderEpoch}
	case s.Replaced != nil && s.Replaced.StartOffset == delivery.NoOffset && s.StartOffset != delivery.NoOffset:
		// The mirror has still copied none, so the group has been reading here since before the truncation.
		s.Replaced = &Replaced{StartOffset: delivery.NoOffset, LeaderEpoch: m.TruncatedEpoch + 1}
	default:
		s.Replaced = &Replaced{StartOffset: s.StartOffset, LeaderEpoch: m.LeaderEpoch}
	}
}

// Fence orders the writes to a share partition.
type Fence struct {
	StateEpoch, LeaderEpoch int32
	Sequence                uint64
}

// Summary is a State without its batches.
type Summary struct {
	StartOffset             int64 // delivery.NoOffset if the group has not started on the partition
	StateEpoch, LeaderEpoch int32
	Completed               int64 // see delivery.Snapshot.Completed
	Replaced                *Replaced
}

func hasDeadLetters(s delivery.Snapshot) bool {
	return slices.ContainsFunc(s.Batches, func(b delivery.Batch) bool { return b.State == delivery.Archiving })
}

// NeedsEpochs reports whether a key's state must be stored with delivery.Snapshot.Epochs.
func NeedsEpochs(img *metadata.Image, key Key) bool {
	p := img.Partition(key.Topic, key.Partition)
	return p != nil && len(p.Replicas) > 1 && len(p.ISR) < len(p.Replicas) && img.FeatureLevel(metadata.QueueVersion) > 0
}

// Footprint estimates the memory of a key's state. Unwritten dead letters cost a goroutine in every sweep.
func (s *State) Footprint(key Key) int64 {
	const entry, batch, epoch, reminder = 256, 24, 16, 4 << 10
	n := entry + len(key.Group) + batch*len(s.Batches) + epoch*len(s.Epochs)
	if hasDeadLetters(s.Snapshot) {
		n += reminder
	}
	return int64(n)
}
