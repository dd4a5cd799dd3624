package mirror

import (
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/record"
)

// Loss is a reason to stop a topic: the source's log no longer continues the copy. Its text includes the remedy.
type Loss string

func (l Loss) Error() string { return string(l) }

const (
	// keep names the retention, because it may already have expired every record of the copy.
	keep   = "to keep the copy, raise its retention and then fail over"
	resync = keep + "; to discard it, run 'chronik-server mirror resync'"
)

// Deleted is the loss of the topic.
const Deleted Loss = "the source has deleted the topic or a partition; " + keep + "; otherwise delete the topic"

// Recreated is the loss of a topic that has another ID now.
const Recreated Loss = "the source has deleted and recreated the topic; " + resync

// OtherCluster is the loss of the whole source.
func OtherCluster(got, want string) Loss {
	return Loss(fmt.Sprintf("the source has the cluster ID %q instead of %q; correct its bootstrap.servers and run 'chronik-server mirror resume'", got, want))
}

// OutOfRange explains why a source whose log starts at sourceStart lacks the offset at which the copy ends.
func OutOfRange(end, sourceStart int64) Loss {
	if sourceStart > end {
		return Loss(fmt.Sprintf("the source has expired offsets %d to %d before they were copied; %s", end, sourceStart-1, resync))
	}
	return truncated(end)
}

const (
	truncation = "the source has truncated or replaced copied records"
	olderEpoch = "one of its brokers has stale metadata, or it was restored from a backup"
)

func truncated(end int64) Loss {
	return Loss(fmt.Sprintf("%s below offset %d; %s", truncation, end, resync))
}

// OlderEpoch describes a source whose leader is older than the copy's last record. It is no Loss, because it can be temporary.
func OlderEpoch(source, copied int32) string {
	return fmt.Sprintf("the source reports leader epoch %d, but the copy has records of epoch %d; %s or by 'kafka undo'; "+
		`if this lasts, follow "Stalled topics" in docs/operations/emptied-source.md`, source, copied, olderEpoch)
}

// LacksCopiedRecords reports whether a topic's stop reason or a partition's error means that the source has gone back in time.
func LacksCopiedRecords(reason string) bool {
	return strings.Contains(reason, truncation) || strings.Contains(reason, olderEpoch)
}

// Tail is the end of a copy that has records.
type Tail struct {
	End   int64
	Epoch int32
	// Last is the header of the last batch, or nil if compaction has removed it.
	Last      record.Batch
	Compacted bool
}

// History is what the source reports about a Tail.
type History struct {
	// Epoch and EpochEnd answer OffsetForLeaderEpoch for the tail's epoch. Both are -1 if it is unknown.
	Epoch    int32
	EpochEnd int64
	// Batch is the header of the first batch that a fetch of the tail's last offset returns, or nil.
	Batch record.Batch
}

// Continues returns a Loss unless the source's log continues the copy. Offsets alone do not show that, because a
// truncated log grows back. Epochs alone do not either, because a restored disk reuses them.
func (t Tail) Continues(h History) error {
	if own, theirs := t.Last, h.Batch; own != nil && !isPlaceholder(own) && theirs != nil && theirs.BaseOffset() < t.End {
		switch {
		case !sameFrame(own, theirs) || theirs.LeaderEpoch() > own.LeaderEpoch():
			return truncated(t.End)
		case own.CRC() == theirs.CRC():
			return nil // also if the copy has replaced the batch's epoch, which the source would not recognize
		case !rewritten(own) && !rewritten(theirs):
			return truncated(t.End)
		}
	}
	// A replica that was built from a compacted log does not know the epochs whose batches are all gone.
	lostEpoch := h.Epoch >= 0 && h.Epoch < t.Epoch && (!t.Compacted || predates(h.Batch, t.Epoch))
	if h.EpochEnd >= 0 && (h.EpochEnd < t.End || lostEpoch) {
		return truncated(t.End)
	}
	return nil
}

// predates reports whether a batch was written before a leader epoch. Its log then had no record of that epoch at a lower
// offset, even if compaction has removed that offset. b may be nil.
func predates(b record.Batch, epoch int32) bool {
	return b != nil && !isPlaceholder(b) && b.LeaderEpoch() >= 0 && b.LeaderEpoch() < epoch
}

// Differ reports whether the batches that two logs have at one offset were written separately. It is false if
// compaction has left no evidence. Either batch may be nil.
func Differ(a, b record.Batch) bool {
	if a == nil || b == nil || a.Count() == 0 || b.Count() == 0 {
		return false
	}
	return !sameFrame(a, b) || a.CRC() != b.CRC() && !rewritten(a) && !rewritten(b)
}

// sameFrame compares the fields that compaction preserves.
func sameFrame(a, b record.Batch) bool {
	return a.BaseOffset() == b.BaseOffset() && a.LastOffset() == b.LastOffset() &&
		a.ProducerID() == b.ProducerID() && a.ProducerEpoch() == b.ProducerEpoch() && a.BaseSequence() == b.BaseSequence()
}

// isPlaceholder reports whether a batch only occupies offsets, as after repair-log. Its header is not the original one.
func isPlaceholder(b record.Batch) bool { return b.Count() == 0 && b.ProducerID() < 0 }

func rewritten(b record.Batch) bool { return b.HasDeleteHorizon() || lacksRecords(b) }

func lacksRecords(b record.Batch) bool { return b.Count() <= b.LastOffsetDelta() }
