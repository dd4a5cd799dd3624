package kafkadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

var errUnlistedAbort = errors.New("the transaction index lacks an aborted transaction, whose records would be visible")

// verifySegments reads the segments that the import replays, or all of them with Options.Verify. It finds corruption
// before the import has changed anything.
func (r *logReader) verifySegments(ctx context.Context) error {
	open := map[int64]bool{}
	for _, s := range r.segments {
		if r.verify || s.indexed && s.end > r.replayFrom {
			if err := cmp.Or(ctx.Err(), r.verifySegment(s, open)); err != nil {
				return err
			}
		} else {
			clear(open) // the segment may have their markers
		}
	}
	return nil
}

// verifySegment checks the CRCs of a segment, and that its transaction index has every abort that hides a record.
// It updates open, the set of producers that have readable records without a marker.
func (r *logReader) verifySegment(s *segmentPlan, open map[int64]bool) error {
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
	return r.walk(s, segment.Checksums, func(h record.Batch, _ int64) error {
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
