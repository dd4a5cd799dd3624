package replica

import (
	"github.com/chronik-stream/chronik/internal/storage"
)

// history is what a log tells of itself to compare it with that of another replica.
type history interface {
	Start() int64
	LocalStart() int64
	End() int64
	// EpochAt returns the leader epoch of the record at offset, -1 if there is none.
	EpochAt(offset int64) int32
	// EpochEnd returns the largest epoch that is not above epoch, and where it ends; -1, -1 if the log knows none.
	EpochEnd(epoch int32) (int32, int64)
}

var _ history = (*storage.Log)(nil)

// lastEpoch returns the leader epoch of a log's last record, -1 without records. The newest epoch of the log may be later: that of a leader that
// has written nothing, of which no other replica knows.
func lastEpoch(log history) int32 {
	if end := log.End(); end > log.Start() {
		return log.EpochAt(end - 1)
	}
	return -1
}

// epochEnd is history.EpochEnd for another log or a client. The empty log of a mirrored partition may have no epoch at
// all, because its leader starts none. Every epoch then ends where that log does.
func epochEnd(log history, requested int32) (epoch int32, end int64) {
	start := log.Start()
	if epoch, end = log.EpochEnd(requested); epoch < 0 && requested >= 0 && start == log.End() {
		return requested, start
	}
	return epoch, end
}

// diverging compares a reader's log, which ends at offset with a record of epoch last, with this one. If the reader's has left this one's history,
// it returns the epoch that both may have, and where that ends here: the reader truncates and asks again. Epochs alone decide that, never a high
// watermark (KIP-101, KIP-279).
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

// cutAt returns where a follower cuts its log when the leader has answered that epoch ends at end. One answer may not be enough: the follower asks
// again with what is left.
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

// LeaderLog is what the leader of a partition tells a follower of its log.
type LeaderLog struct {
	Start, End int64
	Watermark  int64 // the high watermark
	OutOfRange bool  // the log has no such offset

	// Prefix, with OutOfRange, restarts the follower of a tiered log. Partition.Fetched sets only its End, and
	// Partition.Prefix reads the rest.
	Prefix *storage.Prefix

	Diverges bool // the follower's log has left the leader's history: of Epoch, the leader has what lies below EpochEnd
	Epoch    int32
	EpochEnd int64

	// PurgeOffset is the storage.Log.PurgeOffset of the leader. Legacy is set for a leader of version 0.2.0,
	// which neither reports nor checks it.
	PurgeOffset int64
	Legacy      bool
}

// compare returns what the leader, with this log, answers a follower.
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

// action is what a follower has to do to its log before it can take records.
type action int

const (
	takeRecords action = iota
	truncate           // cut it, and fetch again
	startAnew          // empty it, and go on at an offset
)

// follow returns what a follower does upon an answer, and at which offset. first is the offset at which the records of the answer begin, -1 without
// records.
func follow(log history, a *LeaderLog, first int64) (action, int64) {
	start, end := log.LocalStart(), log.End()
	switch {
	case a.Prefix != nil:
		return startAnew, a.Prefix.End
	case a.Diverges:
		at := cutAt(log, a.Epoch, a.EpochEnd)
		if at == start && at > max(log.Start(), a.Start) {
			return truncate, at // keeps the state of the remote records
		}
		if begin := max(start, a.Start); at <= begin {
			return startAnew, begin // nothing stays that the leader has too. Its log, or this one, may begin inside a batch, where no log can be cut
		}
		return truncate, max(start, at)
	case a.OutOfRange && end < a.Start:
		return startAnew, a.Start // what lies between was deleted
	case a.OutOfRange && a.End < start:
		return startAnew, a.End // an unclean election: the leader's log is shorter than what was deleted here
	case a.OutOfRange:
		return truncate, min(end, a.End)
	case first >= 0 && first < min(end, a.Start) && start < end:
		return startAnew, end // the leader's log begins there, inside a batch: it has forgotten the epochs that tell that this log is another
	}
	return takeRecords, end
}

// bounds returns the high watermark and the start of a follower's log, after it has done what an answer asks for. hw is the watermark before that.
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
