package producers

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/record"
)

// A marker ends whatever its producer has open. If an unclean election has lost a marker, the producer's next commit
// would therefore cover the records of the earlier transaction, whose outcome is unknown. The log accepts nothing
// from the later transaction except an abort marker, which aborts both.

// ErrLostMarker is the ErrInvalidTxnState of a batch or commit marker that may belong to a later transaction than
// the producer's open one.
var ErrLostMarker = fmt.Errorf("%w: the partition may have lost the marker of an earlier transaction", ErrInvalidTxnState)

// LostTail reports that the log may have lost batches from an offset on. Transaction version 1 needs this, because
// consecutive transactions share an epoch.
func (s *State) LostTail(offset int64) { s.lostFrom = offset }

// checkLostMarker checks a transactional batch or a marker. p may be nil.
func (s *State) checkLostMarker(p *producer, b record.Batch, rules Rules) error {
	if p == nil || p.txnStart < 0 {
		return nil
	}
	// Kafka 4.4 skips the markers of partitions that its shutdown has left without a leader, and then lets the
	// producer's next transaction continue the open one. A rejection would abort what it has usually committed.
	if s.lostFrom <= p.txnStart && p.txnStart < rules.ImportedEnd {
		return nil
	}
	epoch := b.ProducerEpoch()
	if b.IsControl() {
		if m, _, err := b.Marker(); err != nil || !m.Commit {
			return err
		}
		if rules.Version2 {
			epoch-- // the commit has bumped it
		}
	}
	if epoch > p.epoch || !b.IsControl() && !rules.Version2 && p.txnStart < s.lostFrom {
		return fmt.Errorf("%w, which producer %d opened at offset %d; abort the current transaction", ErrLostMarker, b.ProducerID(), p.txnStart)
	}
	return nil
}
