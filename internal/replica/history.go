package replica

import (
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// history is the part of a log that is needed to compare it with another replica's log.
type history interface {
	Start() int64
	LocalStart() int64
	End() int64
	// EpochAt returns the leader epoch of the record at offset, -1 if there is none.
	EpochAt(offset int64) int32
	// EpochEnd returns the greatest epoch at or below epoch, and its end offset. Both are -1 if there is none.
	EpochEnd(epoch int32) (int32, int64)
}

var _ history = (*storage.Log)(nil)

// lastEpoch returns the leader epoch of a log's last record, or -1 if it has no records. The log's newest epoch
// may be later, if a leader has started it without writing anything. No other replica knows such an epoch.
func lastEpoch(log history) int32 {
	if end := log.End(); end > log.Start() {
		return log.EpochAt(end - 1)
	}
	return -1
}

// epochEnd is history.EpochEnd for a request from a follower or a client. The empty log of a mirrored partition
// may have no epoch at all, because its leader starts none. For an empty log that does not know the requested
// epoch, epochEnd therefore reports that the epoch ends at the log end offset.
func epochEnd(log history, requested int32) (epoch int32, end int64) {
	start := log.Start()
	if epoch, end = log.EpochEnd(requested); epoch < 0 && requested >= 0 && start == log.End() {
		return requested, start
	}
	return epoch, end
}

// diverging compares this log with a reader's, which ends at offset with a record of epoch last. If the
// reader's log diverges, diverging returns the latest epoch that both may share and its end offset in this log.
// The reader then truncates and fetches again. Only epochs decide this, never a high watermark (KIP-101,
// KIP-279).
func diverging(log history, last int32, offset int64) (epoch int32, end int64, diverges bool, err error) {
	if last < 0 {
		return -1, -1, false, nil
	}
	epoch, end = epochEnd(log, last)
	if epoch < 0 {
		return -1, -1, false, storage.ErrOutOfRange
	}
	return epoch, end, epoch < last || end < offset, nil
}

// cutAt returns the offset to which a follower truncates after the leader has responded that the given epoch
// ends at offset end in the leader's log. One truncation may not be enough: the follower's next fetch repeats
// the comparison with the remaining log.
func cutAt(log history, epoch int32, end int64) int64 {
	own, ownEnd := log.EpochEnd(epoch)
	switch {
	case own < 0:
		return log.Start()
	case own == epoch:
		return min(ownEnd, end)
	default:
		return ownEnd
	}
}

// LeaderLog is the description of its log that a leader sends to a follower.
type LeaderLog struct {
	Start, End int64
	Watermark  int64 // the high watermark
	OutOfRange bool  // the fetch offset is outside the log

	// If Prefix is set, the follower of a tiered log must discard its records and continue at Prefix.End, with
	// the leader epochs and producer state in Prefix. OutOfRange is then set too. Partition.Fetched fills in
	// only Prefix.End, and Partition.Prefix reads the rest.
	Prefix *storage.Prefix

	Diverges bool // the follower's log diverges; in the leader's log, Epoch ends at EpochEnd
	Epoch    int32
	EpochEnd int64

	// PurgeOffset is the storage.Log.PurgeOffset of the leader. Legacy is set for a leader of version 0.2.0,
	// which neither reports its purge offset nor checks fetches against it (see purges.go).
	PurgeOffset int64
	Legacy      bool

	CompactedTo int64 // see Partition.CompactedToFor
}

// compare checks a follower's fetch against the leader's log, and returns the response.
func compare(log history, q *FollowerFetch) LeaderLog {
	l := LeaderLog{Start: log.Start(), End: log.End()}
	epoch, end, diverges, err := diverging(log, q.LastEpoch, q.End)
	switch {
	case err != nil || !diverges && (q.End < l.Start || q.End > l.End):
		l.OutOfRange = true
	case diverges:
		l.Diverges, l.Epoch, l.EpochEnd = true, epoch, end
	}
	return l
}

// action is what a follower must do to its log before it can append records.
type action int

const (
	takeRecords action = iota
	truncate           // truncate the log, and fetch again
	resetLog           // empty the log, and continue at an offset
)

// follow returns the action that a response requires of a follower, and its offset. first is the base offset of
// the response's first batch, or -1 if there is none.
func follow(log history, a *LeaderLog, first int64) (action, int64) {
	start, end := log.LocalStart(), log.End()
	switch {
	case a.Prefix != nil:
		return resetLog, a.Prefix.End
	case a.Diverges:
		at := cutAt(log, a.Epoch, a.EpochEnd)
		if at == start && at > max(log.Start(), a.Start) {
			return truncate, at // unlike a reset, this keeps the epochs and producer state of the remote records
		}
		if at < log.Start() { // after an unclean election, the leader has other records at offsets that this log has deleted
			return resetLog, a.Start
		}
		if begin := max(start, a.Start); at <= begin {
			// The logs have no record in common. Reset the log instead of truncating it, because the start
			// offset of either log may lie inside a batch.
			return resetLog, begin
		}
		return truncate, max(start, at)
	case a.OutOfRange && end < a.Start:
		return resetLog, a.Start // the leader has deleted the records in between
	case a.OutOfRange && a.End < start:
		return resetLog, a.Start // after an unclean election, the leader's log ends below this log's start
	case a.OutOfRange:
		return truncate, min(end, a.End)
	case first >= 0 && first < min(end, a.Start) && start < end:
		// The leader's log starts inside the response's first batch. The leader no longer has the epochs that
		// would show whether the local records diverge, so they are discarded.
		return resetLog, end
	}
	return takeRecords, end
}

// mayLackStart reports whether an empty log must restart at the leader's start offset before it takes a batch. It has no
// last record whose epoch would reveal a divergence, so the offsets that it has deleted may have other records at the leader.
// The high watermark shows that the replica is not in the ISR. Leaders up to version 0.4.0 do not check this themselves.
func mayLackStart(log history, a *LeaderLog, first record.Batch) bool {
	end := log.End()
	return log.Start() == end && a.Start < end && end < a.Watermark && log.EpochAt(end) != first.LeaderEpoch()
}

// bounds returns the high watermark and the log start offset of a follower that has applied a response. hw is
// its previous high watermark.
func bounds(log history, a *LeaderLog, hw int64) (watermark, start int64) {
	follows := !a.Diverges && !a.OutOfRange
	if follows {
		hw = max(hw, a.Watermark)
	}
	start = log.LocalStart()
	hw = max(start, min(hw, log.End()))
	if follows {
		start = max(start, min(a.Start, hw))
	}
	return hw, start
}
