package kafkadata

import (
	"context"
	"fmt"

	"github.com/chronik-stream/chronik/internal/record"
)

// The CRC of a batch does not cover its base offset. A raised one makes a replica look like the longest, so that it wins
// the election after a crash. An intact batch with a wrong offset therefore blocks the import, and is not cut off as a torn tail.

// errBaseOffset means that the correct base offset of a batch is known.
var errBaseOffset = fmt.Errorf("%w: base offset", record.ErrCorrupt)

const baseOffsetRemedy = "if the partition has other replicas, " + recopyRemedy +
	"; otherwise stop Kafka, write the expected offset at that position as 8 big-endian bytes, and delete the segment's .index file"

// errOffsetOrder means that the correct base offset is unknown. Kafka's recovery neither corrects nor removes such a batch.
var errOffsetOrder = fmt.Errorf("%w: base offset", record.ErrCorrupt)

const offsetOrderRemedy = "if the partition has other replicas, " + recopyRemedy +
	"; otherwise stop Kafka, and correct the offset; see docs/migration/history.md#corrupt-batches"

// numbering relates the offsets of a batch to those of the previous one.
type numbering struct {
	pos, base, end int64
	expected       int64 // the offset after the previous batch
	sparse         bool  // a compaction could explain a gap before the batch
}

func (r *logReader) numberingOf(h record.Batch, pos, expected int64) numbering {
	return numbering{pos: pos, base: h.BaseOffset(), end: h.LastOffset() + 1, expected: expected, sparse: r.compacting || r.compacted > 0}
}

// checkOrder blames the batch or the previous one if they overlap.
func (n numbering) checkOrder(previous numbering) error {
	switch {
	case n.base >= n.expected:
		return nil
	case previous.raisedPast(n.base):
		return previous.corrupt()
	}
	return n.corrupt()
}

// overlapError returns the reason why a segment starts before the end of the previous one.
func (r *logReader) overlapError(ctx context.Context, previous, s *segmentPlan) error {
	last, err := r.verifyBatches(ctx, previous)
	switch {
	case err != nil:
		return err
	case last.raisedPast(s.base):
		return fmt.Errorf("%s: %w", previous.files[logSuffix].Name, last.corrupt())
	}
	return fmt.Errorf("%s: %w %d overlaps the previous segment, which ends at offset %d", s.files[logSuffix].Name, errOffsetOrder, s.base, last.end)
}

// raisedPast reports whether the batch follows a gap, without which it would end at an offset.
func (n numbering) raisedPast(end int64) bool {
	return n.base > n.expected && n.expected+n.end-n.base == end
}

func (n numbering) corrupt() error {
	if n.sparse {
		return fmt.Errorf("position %d: %w %d is out of order", n.pos, errOffsetOrder, n.base)
	}
	return fmt.Errorf("position %d: %w %d, expected %d", n.pos, errBaseOffset, n.base, n.expected)
}

// endsInDoubt reports whether a segment is the last of its log, and ends above Kafka's checkpoints.
func (r *logReader) endsInDoubt(s *segmentPlan, end int64) bool {
	return s.active && r.confirmed >= 0 && end > r.confirmed
}

// checkLastBatch rejects an unexplained gap before the last batch of a log, which no later batch can contradict.
func (r *logReader) checkLastBatch(s *segmentPlan, last numbering) error {
	if r.endsInDoubt(s, last.end) && (last.base > last.expected && !last.sparse || last.raisedPast(r.confirmed)) {
		return last.corrupt()
	}
	return nil
}
