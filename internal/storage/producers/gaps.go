package producers

import (
	"fmt"
	"math"

	"github.com/chronik-stream/chronik/internal/record"
)

// Compaction keeps the last batches of a producer only while the producer is known. After it has expired, a replica
// that rebuilds its state from the compacted log may find only an older batch, and so expect an older sequence.

// Skips reports whether a batch that Check found out of order would be in order if the producer had further batches
// between the returned offset and end.
func (s *State) Skips(b record.Batch, rules Rules, end int64) (from int64, ok bool) {
	p := s.byID[b.ProducerID()]
	if p == nil || p.txnStart >= 0 || p.lacksSequence(b) || rules.Version2 && b.IsTransactional() || b.BaseSequence() < 0 {
		return 0, false
	}
	from = p.lastDataOffset() + 1
	skipped := (b.BaseSequence() - p.nextSequence(b.ProducerEpoch())) & math.MaxInt32
	return from, int64(skipped) <= end-from
}

// CheckAfterGap checks a batch for which Skips returned true, if the log lacks offsets in the returned range.
// Like the batch of an unknown producer, it is accepted at the second attempt, because its predecessor would be
// retried first.
func (s *State) CheckAfterGap(b record.Batch) error {
	if id, first := b.ProducerID(), b.BaseSequence(); s.tooEarly(id, first) {
		return fmt.Errorf("%w: producer %d continues with sequence %d after compacted offsets", ErrFirstBatchMissing, id, first)
	}
	return nil
}
