package kafkadata

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// lostTail reports whether the gap after a segment means that a power loss kept a later segment but not the end of
// this one. The log then ends at the gap, so that it fetches the records from another replica.
//
// The cleaner leaves gaps only below the clean point, but a follower can copy one from its leader, also if the topic is no
// longer compacted. Signs of compaction suggest a copied gap only if the clean point does not account for them.
// Without Kafka's checkpoints, any gap may be an old one that all replicas have.
func (r *logReader) lostTail(ctx context.Context, s *segmentPlan, later []*segmentPlan) bool {
	from := max(r.End, s.base)
	if r.compacting && (from < r.CleanPoint || !r.replaceable) {
		return false
	}
	return r.checkpointed && from >= r.flushed && r.replicated && r.compacted <= max(r.CleanPoint, 0) &&
		(r.inSync && r.inLeaderEpoch(from) || r.contradictsIndexes(ctx, s, later))
}

// contradictsIndexes reports whether a scanned segment and its indexes end differently. When Kafka rolls a segment, it adds
// the greatest timestamp to the time index, and trims both indexes. Missing indexes prove nothing, because operators delete them.
func (r *logReader) contradictsIndexes(ctx context.Context, s *segmentPlan, later []*segmentPlan) bool {
	offsets, offsetsOK := r.indexTail(s, indexSuffix, segment.OffsetEntrySize)
	times, timesOK := r.indexTail(s, timeIndexSuffix, segment.TimeEntrySize)
	if !offsetsOK || !timesOK {
		return false
	}
	newest, valid := s.checkIndexes(written(offsets, segment.OffsetEntrySize), written(times, segment.TimeEntrySize), s.end)
	if !valid || newest > s.newest { // entries for missing records
		return true
	}
	// A power loss can leave all new replicas with unflushed indexes, so those count only if no compaction can explain the gap.
	newest, valid = s.checkIndexes(offsets, times, s.end)
	return (!valid || newest != s.newest) && !r.compacting && !r.anyCompacted(ctx, later)
}

// anyCompacted reports whether intact batches of some segments show a compaction. The cleaner starts at the beginning of a log, so
// it has then passed all earlier offsets too.
func (r *logReader) anyCompacted(ctx context.Context, segments []*segmentPlan) bool {
	found := errors.New("compacted batch")
	return slices.ContainsFunc(segments, func(s *segmentPlan) bool {
		expected := s.base
		err := r.walk(s, segment.Checksums, func(h record.Batch, _ int64) error {
			if showsCompaction(h, expected) {
				return found
			}
			expected = h.LastOffset() + 1
			return ctx.Err()
		})
		return errors.Is(err, found)
	})
}

// showsCompaction reports whether records are missing in or before a batch, which would otherwise start at the expected offset.
func showsCompaction(h record.Batch, expected int64) bool {
	return h.BaseOffset() > expected || h.Count() <= h.LastOffsetDelta()
}

// written returns index entries without the preallocated ones at their end.
func written(entries []byte, entrySize int) []byte {
	for zeros := make([]byte, entrySize); bytes.HasSuffix(entries, zeros); {
		entries = entries[:len(entries)-entrySize]
	}
	return entries
}

// inLeaderEpoch reports whether the current leader wrote an offset itself. It then cannot have copied a gap there, whereas
// the new logs of a reassignment may all have copied the same one. That holds only inside the ISR, because this node's
// metadata may lack the end of the reassignment that has removed that leader.
func (r *logReader) inLeaderEpoch(offset int64) bool {
	return slices.ContainsFunc(r.saved, func(e storage.Epoch) bool { return e.Epoch == r.leaderEpoch && e.Start <= offset })
}
