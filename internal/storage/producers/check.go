package producers

import (
	"errors"
	"fmt"
	"math"

	"github.com/chronik-stream/chronik/internal/record"
)

// The reasons for which Check rejects a batch.
var (
	// ErrOutOfOrderSequence means that a batch's sequence number does not follow the producer's last batch.
	ErrOutOfOrderSequence = errors.New("storage: out of order sequence number")
	// ErrFirstBatchMissing is the ErrOutOfOrderSequence for a batch whose predecessors the log does not know.
	// The producer may have sent them to an earlier log, or may be about to resend them.
	ErrFirstBatchMissing = fmt.Errorf("%w: the producer's first batch is missing", ErrOutOfOrderSequence)
	// ErrInvalidProducerEpoch means that a newer epoch of the producer id has fenced the producer.
	ErrInvalidProducerEpoch = errors.New("storage: invalid producer epoch")
	// ErrInvalidTxnState means that a transactional batch is outside a transaction, or a plain batch is inside
	// one.
	ErrInvalidTxnState = errors.New("storage: invalid transaction state")
	// ErrCoordinatorFenced means that a newer transaction coordinator has written a marker for the producer.
	ErrCoordinatorFenced = errors.New("storage: transaction coordinator is fenced")
	// ErrStaleGuard means that the log was truncated or reopened during the verification, which must be
	// repeated.
	ErrStaleGuard = errors.New("storage: the log changed while the transaction was being verified")
)

// Rules selects the checks for a transactional batch or a marker.
type Rules struct {
	// Guard permits the batch to open a transaction.
	Guard *Guard
	// Version2 selects transaction version 2 (KIP-890), in which every marker bumps the producer epoch.
	Version2 bool
	// Unsequenced skips the sequence checks, for batches that a coordinator writes on behalf of a producer.
	Unsequenced bool
	// Overrides, if positive, is a coordinator epoch that does not fence this marker, because no coordinator has it.
	Overrides int32
	// ImportedEnd is the offset below which Apache Kafka wrote the log. The log sets it.
	ImportedEnd int64
	// MirroredEnd is the offset below which another cluster wrote the log. The log sets it.
	MirroredEnd int64
}

// CoordinatorFencedError is ErrCoordinatorFenced with the coordinator epoch of the producer's last marker.
type CoordinatorFencedError struct{ Epoch int32 }

func (e CoordinatorFencedError) Error() string {
	return fmt.Sprintf("%v by coordinator epoch %d", ErrCoordinatorFenced, e.Epoch)
}

func (CoordinatorFencedError) Unwrap() error { return ErrCoordinatorFenced }

// Guard closes the race between the verification of a transaction and its first append. The leader takes a
// guard, asks the coordinator, and appends with the guard. A marker that arrives in between voids the guard,
// because the batch would open a transaction that no coordinator will ever end. A guard needs no release.
//
// The marker of an earlier epoch's transaction does not void the guard. In transaction version 2, the
// verification normally waits for it.
type Guard struct {
	state *State
	id    int64
	epoch int16
	after int64 // a marker above this offset voids the guard
}

// Guard returns the guard for a producer's batch that starts with a sequence, or record.NoSequence. It returns
// nil if the producer's transaction is open in this epoch, so that there is nothing to verify.
func (s *State) Guard(id int64, epoch int16, sequence int32) (*Guard, error) {
	switch p := s.byID[id]; {
	case p == nil:
		s.await(id, epoch, sequence)
	case epoch < p.epoch:
		return nil, p.fenced(id, epoch)
	case p.inTransaction(epoch):
		return nil, nil
	case p.n == 0:
		s.await(id, epoch, sequence)
	}
	return &Guard{state: s, id: id, epoch: epoch, after: s.lastOffset}, nil
}

// InTransaction reports whether a producer has an open transaction in this epoch.
func (s *State) InTransaction(id int64, epoch int16) bool { return s.byID[id].inTransaction(epoch) }

// Continues reports whether a header is the expected successor of its producer's last batch, and neither starts nor
// ends a transaction.
func (s *State) Continues(b record.Batch) bool {
	p := s.byID[b.ProducerID()]
	return p != nil && p.epoch == b.ProducerEpoch() && p.nextSequence(p.epoch) == b.BaseSequence() &&
		!b.IsControl() && b.IsTransactional() == (p.txnStart >= 0) && (b.IsTransactional() || p.coordinatorEpoch < 0)
}

func (p *producer) inTransaction(epoch int16) bool {
	return p != nil && p.txnStart >= 0 && p.epoch == epoch
}

func (p *producer) fenced(id int64, epoch int16) error {
	return fmt.Errorf("%w: producer %d has epoch %d, but the batch has epoch %d", ErrInvalidProducerEpoch, id, p.epoch, epoch)
}

// Duplicate is a batch that is in the log already.
type Duplicate struct {
	BaseOffset int64
	Timestamp  int64 // the batch's greatest timestamp
}

// Check decides whether a leader may append a batch. It returns true, and the earlier batch, if the batch is in
// the log already.
//
// The rules are Kafka's, except for checkUnknown and mayRetry. A new epoch starts with sequence 0.
// Otherwise batches follow one another modulo 2^31, and each of the last five is recognized as a retry.
func (s *State) Check(b record.Batch, rules Rules) (Duplicate, bool, error) {
	id, epoch := b.ProducerID(), b.ProducerEpoch()
	p := s.byID[id]
	if p != nil && epoch < p.epoch {
		return Duplicate{}, false, p.fenced(id, epoch)
	}
	if b.IsControl() {
		if err := s.checkLostMarker(p, b, rules); err != nil {
			return Duplicate{}, false, err
		}
		return p.checkMarker(b, rules)
	}
	if p != nil && epoch == p.epoch && !rules.Unsequenced {
		first, last := b.BaseSequence(), b.LastSequence()
		for i := range p.batches[:p.n] {
			if known := &p.batches[i]; known.lastSeq == last && known.firstSeq() == first && p.mayRetry(b, known) {
				return Duplicate{BaseOffset: known.baseOffset(), Timestamp: known.timestamp}, true, nil
			}
		}
	}
	err := s.checkTransaction(p, b, rules.Guard)
	if err == nil && b.IsTransactional() {
		err = s.checkLostMarker(p, b, rules)
	}
	switch {
	case err != nil, rules.Unsequenced:
	case p == nil, p.lacksSequence(b):
		err = s.checkUnknown(b, rules)
	default:
		err = p.checkSequence(b)
		if err != nil && max(p.lastDataOffset(), p.marker) < rules.MirroredEnd && rules.MirroredEnd > 0 { // a failover may have lost its later batches
			err = s.checkUnknown(b, rules)
		}
	}
	return Duplicate{}, false, err
}

// mayRetry reports whether a batch with the sequences of a known one can be its retry. No producer waits for the retry of a batch
// whose transaction has ended. Such a batch comes from a new producer, to which a coordinator that has lost records has assigned
// a used epoch. As a duplicate, it would be acknowledged and dropped.
func (p *producer) mayRetry(b record.Batch, known *batch) bool {
	return !b.IsTransactional() || p.txnStart >= 0 && known.baseOffset() >= p.txnStart
}

// checkMarker is Check for a marker whose producer epoch is not outdated. p may be nil.
func (p *producer) checkMarker(b record.Batch, rules Rules) (Duplicate, bool, error) {
	m, _, err := b.Marker()
	if err != nil || p == nil {
		return Duplicate{}, false, err
	}
	id, epoch := b.ProducerID(), b.ProducerEpoch()
	unbumped := rules.Version2 && epoch == p.epoch
	switch {
	case unbumped && p.txnStart >= 0 && epoch < math.MaxInt16: // KIP-1228; the last epoch cannot be bumped
		err = fmt.Errorf("%w: the marker of producer %d with epoch %d is late: the next transaction has started", ErrInvalidProducerEpoch, id, epoch)
	case m.CoordinatorEpoch < p.coordinatorEpoch && (rules.Overrides <= 0 || rules.Overrides != p.coordinatorEpoch):
		err = fmt.Errorf("%w: the marker of producer %d has %d", CoordinatorFencedError{p.coordinatorEpoch}, id, m.CoordinatorEpoch)
	case unbumped && m.CoordinatorEpoch == p.coordinatorEpoch && p.marker > p.lastDataOffset():
		return Duplicate{BaseOffset: p.marker, Timestamp: p.lastTimestamp}, true, nil
	}
	return Duplicate{}, false, err
}

// checkTransaction checks that a data batch fits the producer's transaction, or may open one. p may be nil.
func (s *State) checkTransaction(p *producer, b record.Batch, g *Guard) error {
	id, epoch := b.ProducerID(), b.ProducerEpoch()
	switch {
	case !b.IsTransactional():
		if p != nil && p.txnStart >= 0 {
			return fmt.Errorf("%w: producer %d sent a non-transactional batch inside a transaction", ErrInvalidTxnState, id)
		}
	case p.inTransaction(epoch):
	case g == nil || g.id != id || g.epoch != epoch:
		return fmt.Errorf("%w: producer %d has no open transaction in epoch %d", ErrInvalidTxnState, id, epoch)
	case g.state != s:
		return ErrStaleGuard
	case s.forgottenMarker > g.after || p != nil && p.epoch == epoch && p.epochMarker > g.after:
		return fmt.Errorf("%w: the transaction of producer %d ended while it was being verified", ErrInvalidTxnState, id)
	}
	return nil
}

// lacksSequence reports whether a transactional batch continues an epoch of which the log knows only markers.
// In transaction version 1, sequences span transactions, and the earlier batches may have been deleted or
// forgotten.
func (p *producer) lacksSequence(b record.Batch) bool {
	return p.n == 0 && p.epoch == b.ProducerEpoch() && b.IsTransactional() && b.BaseSequence() > 0
}

func (p *producer) nextSequence(epoch int16) int32 {
	if epoch == p.epoch && p.n > 0 {
		return record.AddSequence(p.last().lastSeq, 1)
	}
	return 0
}

func (p *producer) checkSequence(b record.Batch) error {
	id, epoch, first := b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()
	expected := p.nextSequence(epoch)
	switch {
	case first == expected:
		return nil
	case epoch > p.epoch:
		return fmt.Errorf("%w: producer %d starts epoch %d with sequence %d, expected 0", ErrOutOfOrderSequence, id, epoch, first)
	}
	return fmt.Errorf("%w: producer %d, epoch %d: sequence %d, expected %d", ErrOutOfOrderSequence, id, epoch, first, expected)
}

// checkUnknown checks the sequence of a producer for which the log knows no batch.
//
// The producer may start with any sequence, because the log may have forgotten it after a long idle time, or
// after the deletion of its records or the topic. A sequence above 0 is normally accepted only at the second
// attempt: the previous batch may just have been rejected because the leader was not ready, and will be retried
// first. In transaction version 2 (KIP-890), every transaction starts with sequence 0.
func (s *State) checkUnknown(b record.Batch, rules Rules) error {
	id, first := b.ProducerID(), b.BaseSequence()
	reason, expected := ErrFirstBatchMissing, int32(0)
	switch a, waits := s.awaited[id]; {
	case first <= 0:
		return nil
	case rules.Version2 && b.IsTransactional():
		reason = ErrOutOfOrderSequence
	case waits && a.epoch == b.ProducerEpoch() && a.sequence < first:
		expected = a.sequence
	case s.limited || !s.tooEarly(id, first):
		if !b.IsTransactional() || !s.lostInKafka(rules) {
			return nil
		}
		reason = ErrOutOfOrderSequence // the transaction must not commit without its earlier batches
	case s.lastOffset < 0 && s.isNew(id):
		reason = ErrOutOfOrderSequence
	}
	return fmt.Errorf("%w: producer %d starts with sequence %d, expected %d", reason, id, first, expected)
}

// early has the lowest and the last sequence of a producer that were rejected because its first batch is missing.
type early struct{ least, last int32 }

// maxEarly bounds the unknown producers whose first batches the log waits for.
const maxEarly = 1000

// tooEarly reports whether a producer may have a batch before the one with this sequence, and records the rejection.
func (s *State) tooEarly(id int64, first int32) bool {
	e, known := s.early[id]
	if known && (first == e.least || first == e.last) || !known && len(s.early) >= maxEarly {
		return false
	}
	if s.early == nil {
		s.early = map[int64]early{}
	}
	if !known || first < e.least {
		e.least = first
	}
	e.last = first // the others may be abandoned meanwhile
	s.early[id] = e
	return true
}

// awaited is the lowest sequence for which an unknown producer has started a verification. However often that
// verification fails, later batches must not overtake the batch.
type awaited struct {
	epoch    int16
	sequence int32
}

func (s *State) await(id int64, epoch int16, sequence int32) {
	a, known := s.awaited[id]
	if sequence < 0 || known && (epoch < a.epoch || epoch == a.epoch && sequence >= a.sequence) {
		return
	}
	if s.awaited == nil {
		s.awaited = map[int64]awaited{}
	}
	if !known && len(s.awaited) >= maxEarly {
		for other := range s.awaited { // an arbitrary one: most belong to producers that the coordinator rejected
			delete(s.awaited, other)
			break
		}
	}
	s.awaited[id] = awaited{epoch, sequence}
}
