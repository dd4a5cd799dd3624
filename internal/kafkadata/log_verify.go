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
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

var (
	errTransactionIndex     = errors.New("the transaction index")
	errUnlistedAbort        = fmt.Errorf("%w lacks an aborted transaction, whose records would be visible", errTransactionIndex)
	errWrongAbort           = fmt.Errorf("%w does not match the records, so consumers could get aborted ones or miss committed ones", errTransactionIndex)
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
// If the log may have transactions, it reads the batch headers of the other segments, because a transaction index has
// no checksum, and a lost one looks like a segment without aborts. It then reports whether a producer has readable
// records without a marker.
func (r *logReader) verifySegments(ctx context.Context) (hasOpen bool, err error) {
	txns := transactions{open: map[int64]int64{}, ended: map[int64]int64{}}
	for i, s := range r.segments {
		switch {
		case r.verify || s.indexed && s.end > r.replayFrom:
			err = r.verifySegment(s, segment.Checksums, txns)
		case r.transactional:
			err = r.verifySegment(s, segment.Headers, txns)
		default:
			clear(txns.open) // the segment may have their markers
		}
		switch {
		case errors.Is(err, errTransactionIndex), errors.Is(err, record.ErrInvalidRecord):
			// A corrupt batch has the same symptoms. If Kafka rebuilt the indexes, it would truncate the segment there, or
			// copy a wrong offset into them.
			err = cmp.Or(r.findCorruption(ctx, r.segments[:i+1]), err)
		case segment.IsCorrupt(err): // a wrong offset or length shows only at the next header
			err = cmp.Or(r.findCorruption(ctx, r.segments[i:i+1]), err)
		}
		if err := cmp.Or(ctx.Err(), err); err != nil {
			return false, err
		}
	}
	first := txns.firstOpen(segment.NoEnd)
	began := int32(-1) // the transaction's leader epoch, whose start DeleteRecords may have moved in Kafka's file
	for _, e := range r.Epochs {
		if e.Start <= first {
			began = e.Epoch
		}
	}
	for _, e := range slices.Concat(r.Epochs, r.saved) { // only Kafka's file has an epoch without records
		r.openAtElection = r.openAtElection || first < e.Start && e.Epoch > began
	}
	return len(txns.open) > 0, nil
}

func (r *logReader) findCorruption(ctx context.Context, segments []*segmentPlan) error {
	for _, s := range segments {
		if _, err := r.verifyBatches(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// verifyBatches checks the CRCs and the offsets of a segment, and returns its last batch.
func (r *logReader) verifyBatches(ctx context.Context, s *segmentPlan) (numbering, error) {
	last := numbering{end: s.base}
	var disorder error
	err := r.walk(s, segment.Checksums, func(h record.Batch, pos int64) error {
		next := r.numberingOf(h, pos, last.end)
		disorder, last = next.checkOrder(last), next
		r.noteCompaction(h, next.expected)
		return cmp.Or(disorder, ctx.Err())
	})
	if disorder != nil { // it has its own position
		err = fmt.Errorf("%s: %w", s.files[logSuffix].Name, disorder)
	}
	return last, err
}

// verifySegment reads a segment, and checks that its transaction index hides exactly the aborted records.
func (r *logReader) verifySegment(s *segmentPlan, mode segment.Mode, txns transactions) (err error) {
	var aborts []txnindex.Entry // those whose markers are still to come
	if s.abortsListed {
		if aborts, err = r.readAborts(s); err != nil {
			return err
		}
	}
	previous, end, wasTransactional := s.base-1, s.base, false
	err = r.walk(s, mode, func(h record.Batch, _ int64) error {
		producer, offset := h.ProducerID(), h.BaseOffset()
		// The node corrects most base offsets later, but not a transaction index that was built from one.
		if r.verify && offset < end || offset <= previous && (wasTransactional || h.IsTransactional()) {
			return fmt.Errorf("%w %d is out of order", errOffsetOrder, offset)
		}
		previous, end, wasTransactional = offset, h.LastOffset()+1, h.IsTransactional()
		_, isOpen := txns.open[producer]
		if !h.IsControl() {
			if !isOpen && h.IsTransactional() && h.Count() > 0 && h.LastOffset() >= r.Start {
				txns.open[producer] = offset
			}
			return nil
		}
		marker, decided, err := h.Marker()
		if !decided {
			return err
		}
		switch listed := len(aborts) > 0 && aborts[0].Last == offset; {
		case listed && (marker.Commit || !txns.matches(aborts[0], producer)), len(aborts) > 0 && aborts[0].Last < offset:
			return fmt.Errorf("offset %d: %w", aborts[0].Last, errWrongAbort)
		case listed:
			delete(txns.open, producer)
			s.limitStable(aborts[0], txns.firstOpen(offset+1))
			aborts = aborts[1:]
		case !marker.Commit && isOpen && s.abortsListed:
			return fmt.Errorf("offset %d: %w", offset, errUnlistedAbort)
		}
		delete(txns.open, producer)
		txns.ended[producer] = offset
		return nil
	})
	if err == nil && len(aborts) > 0 {
		return fmt.Errorf("%s: offset %d: %w", s.files[logSuffix].Name, aborts[0].Last, errWrongAbort)
	}
	return err
}

// transactions is what the batches that were read so far show, by producer ID.
type transactions struct {
	open  map[int64]int64 // the first readable offset of the open transaction
	ended map[int64]int64 // the offset of the last marker
}

// matches reports whether an entry covers all records of a producer's current transaction, and none of an earlier one.
// It may start before the first record, because compaction removes aborted records.
func (t transactions) matches(e txnindex.Entry, producer int64) bool {
	first, isOpen := t.open[producer]
	previous, hasEnded := t.ended[producer]
	return e.ProducerID == producer && (!isOpen || e.First <= first) && (!hasEnded || e.First > previous)
}

// firstOpen returns the first offset of the oldest open transaction, or end if there is none.
func (t transactions) firstOpen(end int64) int64 {
	for _, first := range t.open {
		end = min(end, first)
	}
	return end
}

// limitStable records a lower stable offset for an entry, if it needs one. One that is too high ends a lookup before a
// later abort. That does not block the import, because a lower value is always safe.
func (s *segmentPlan) limitStable(e txnindex.Entry, limit int64) {
	if e.Stable <= limit {
		return
	}
	if s.stable == nil {
		s.stable = map[int64]int64{}
	}
	s.stable[e.Last] = limit
}
