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

// lostInKafka reports whether the batches that may be lost are those that Kafka had not flushed before an import.
func (s *State) lostInKafka(rules Rules) bool {
	return s.lostFrom > 0 && s.lostFrom == rules.ImportedEnd
}

// checkLostMarker checks a transactional batch or a marker. p may be nil.
func (s *State) checkLostMarker(p *producer, b record.Batch, rules Rules) error {
	if p == nil || p.txnStart < 0 {
		return nil
	}
	// The coordinator ends the transactions that Kafka has completed before it lets their producers continue. If it
	// cannot identify one whose marker Kafka skipped, the next transaction covers it, as in Kafka.
	if p.txnStart < rules.ImportedEnd && s.lostFrom <= p.txnStart {
		return nil
	}
	// The election that follows a crash of Kafka does not make an open transaction of the same epoch suspect.
	suspect := p.txnStart < s.lostFrom && !s.lostInKafka(rules)
	epoch := b.ProducerEpoch()
	if b.IsControl() {
		if m, _, err := b.Marker(); err != nil || !m.Commit {
			return err
		}
		if rules.Version2 {
			epoch-- // the commit has bumped it
		}
	}
	if epoch > p.epoch || !b.IsControl() && !rules.Version2 && suspect {
		return fmt.Errorf("%w, which producer %d opened at offset %d; abort the current transaction", ErrLostMarker, b.ProducerID(), p.txnStart)
	}
	return nil
}

// Unmarked describes the records of a producer that no marker follows.
type Unmarked struct {
	ProducerID    int64
	Epoch         int16
	FirstOffset   int64
	LastTimestamp int64
	// LostTail is set if the log may have lost batches after the first of them.
	LostTail bool
}

// UnmarkedBelow returns a producer's open transaction if that starts below an offset, and otherwise nil. It also
// returns the offset of the producer's last marker, or -1.
func (s *State) UnmarkedBelow(id, offset int64) (open *Unmarked, marker int64) {
	p := s.byID[id]
	if p == nil {
		return nil, -1
	}
	if p.txnStart >= 0 && p.txnStart < offset {
		open = &Unmarked{ProducerID: id, Epoch: p.epoch, FirstOffset: p.txnStart, LastTimestamp: p.lastTimestamp, LostTail: p.txnStart < s.lostFrom}
	}
	return open, p.marker
}
