package kafkadata

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// The CRC of a batch does not cover its base offset. A raised one makes a replica look like the longest, so that it wins
// the election after a crash. An intact batch with a wrong offset therefore blocks the import, and is not cut off as a torn tail.

// errBaseOffset means that the correct base offset of a batch is known.
var errBaseOffset = fmt.Errorf("%w: base offset", record.ErrCorrupt)

const baseOffsetRemedy = "if the partition has other replicas, " + recopyRemedy +
	"; otherwise stop Kafka, write the expected offset at that position as 8 big-endian bytes, and delete the segment's .index file"

// numbering relates the offsets of a batch to those of the previous one.
type numbering struct {
	pos, base, end int64
	expected       int64 // the offset after the previous batch
	sparse         bool  // a compaction could explain a gap before the batch
}

func (r *logReader) numberingOf(s *segmentPlan, b *segment.Batch) numbering {
	return numbering{pos: b.Pos, base: b.Header.BaseOffset(), end: b.NextOffset(), expected: s.end, sparse: r.compacting || r.compacted}
}

// raisedPast reports whether the batch follows a gap, without which it would end at an offset.
func (n numbering) raisedPast(end int64) bool {
	return n.base > n.expected && n.expected+n.end-n.base == end
}

func (n numbering) corrupt() error {
	if n.sparse {
		return fmt.Errorf("position %d: %w: base offset %d is out of order", n.pos, record.ErrCorrupt, n.base)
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
