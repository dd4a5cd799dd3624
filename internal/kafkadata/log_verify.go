package kafkadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

var (
	errUnlistedAbort        = errors.New("the transaction index lacks an aborted transaction, whose records would be visible")
	errForgottenTransaction = errors.New("the log has an open transaction but no producer snapshot, so Kafka would serve its records as committed")
)

// kafkaLosesProducers reports whether Kafka would start the listed log without producer state. After a clean shutdown,
// it replays a log that has no snapshot only to rebuild an offset index.
func (r *logReader) kafkaLosesProducers() bool {
	lacksIndex := func(s *segmentPlan) bool { return s.files[indexSuffix].Name == "" }
	return r.flushed == segment.NoEnd && len(r.snapshots) == 0 && !slices.ContainsFunc(r.segments, lacksIndex)
}

// filesSuggestTransactions reports whether the transaction indexes or the snapshots show a transaction, or whether the
// snapshots are missing or unreadable. Kafka writes a snapshot at the end of each segment.
func (r *logReader) filesSuggestTransactions() bool {
	hasAborts := func(s *segmentPlan) bool { return s.files[txnIndexSuffix].Name != "" }
	hasMarker := func(p producers.Producer) bool { return p.CoordinatorEpoch >= 0 }
	suggests := func(offset int64) bool {
		state, err := r.readSnapshot(offset)
		return err != nil || state.HasOpen() || slices.ContainsFunc(state.All(), hasMarker)
	}
	return len(r.snapshots) == 0 || slices.ContainsFunc(r.segments, hasAborts) || slices.ContainsFunc(r.snapshots, suggests)
}

// verifySegments checks the CRCs of the segments that the import replays, or of all with the depth Full. It finds
// corruption before the import has changed anything.
//
// If the log may have transactions, it reads the batch headers of the other segments, because a lost transaction index
// looks like a segment without aborts. It then returns the producers that have readable records without a marker.
func (r *logReader) verifySegments(ctx context.Context) (open map[int64]bool, err error) {
	open = map[int64]bool{}
	for _, s := range r.segments {
		switch {
		case r.verify || s.indexed && s.end > r.replayFrom:
			err = r.verifySegment(s, segment.Checksums, open)
		case r.transactional:
			err = r.verifySegment(s, segment.Headers, open)
		default:
			clear(open) // the segment may have their markers
		}
		if err := cmp.Or(ctx.Err(), err); err != nil {
			return nil, err
		}
	}
	return open, nil
}

// verifySegment reads a segment, and checks that its transaction index has every abort that hides a record. It updates
// the set of open producers.
func (r *logReader) verifySegment(s *segmentPlan, mode segment.Mode, open map[int64]bool) error {
	listed := map[int64]bool{}
	if s.abortsListed {
		aborts, err := r.readAborts(s)
		if err != nil {
			return err
		}
		for _, txn := range aborts {
			listed[txn.Last] = true
		}
	}
	return r.walk(s, mode, func(h record.Batch, _ int64) error {
		if !h.IsControl() {
			if h.IsTransactional() && h.Count() > 0 && h.LastOffset() >= r.Start {
				open[h.ProducerID()] = true
			}
			return nil
		}
		marker, decided, err := h.Marker()
		if !decided {
			return err
		}
		if !marker.Commit && open[h.ProducerID()] && s.abortsListed && !listed[h.BaseOffset()] {
			return fmt.Errorf("offset %d: %w", h.BaseOffset(), errUnlistedAbort)
		}
		delete(open, h.ProducerID())
		return nil
	})
}
