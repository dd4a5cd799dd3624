package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/storage"
)

// Before a transaction's first batch for a partition is appended, the leader verifies with the transaction
// coordinator that the partition belongs to the transaction. Otherwise a late batch could open a transaction that
// no marker will ever end (KIP-890). The connection's reader waits for the coordinator, so later requests cannot
// overtake the batch. Further batches of the transaction take the ordinary path.

const (
	// minAbortableProduce is the first version whose clients know TRANSACTION_ABORTABLE.
	minAbortableProduce = 11
	// minVersion2Produce is the first version whose transactional batches follow transaction version 2.
	minVersion2Produce = 12
	// maxVerifyWait bounds the wait for the coordinator, during which the connection serves nothing else.
	maxVerifyWait = 10 * time.Second
)

// Transactions connects partition leaders to the transaction coordinators. Its methods block until they have a
// result or ctx ends.
type Transactions interface {
	// Verify returns one result per partition: nil if it belongs to the producer's ongoing transaction according to
	// the coordinator's committed state. Errors are mapped like those of any other package, so a *metadata.Error
	// carries its own code. Errors without a code are reported as retriable.
	Verify(ctx context.Context, txn Transaction, partitions []*replica.Partition) []error
	// WriteMarkers is replica.WriteMarkers, except that the markers of a coordinator's partition go through that
	// coordinator.
	WriteMarkers(ctx context.Context, writes []replica.MarkerWrite)
}

// Transaction identifies the transaction of a batch.
type Transaction = txn.Transaction

var (
	errTransactions      = errors.New("transactions are not enabled on this broker; use an idempotent producer without a transactional id")
	errNoTransactionalID = errors.New("the request has a transactional batch but no transactional id")
	errSeveralProducers  = errors.New("the transactional batches of a request must have one producer id and epoch")
	errUnverified        = errors.New("cannot verify that the partition belongs to the transaction")
)

// transactional returns a partition's records if they start with the header of a transactional batch.
func transactional(records []byte) (record.Batch, bool) {
	b := record.Batch(records)
	return b, len(b) >= record.HeaderSize && b.Magic() == record.Magic && b.IsTransactional()
}

// admitTransaction performs the checks that apply to all transactional batches of a request, and reports
// whether any of them opens a transaction. After an error, no batch of the request is appended.
func (s *session) admitTransaction(r *produceRequest) (verify bool, err error) {
	var first record.Batch
	for i := range r.body.Topics {
		t := &r.body.Topics[i]
		for j := t.From; j < t.To; j++ {
			part := &r.body.Partitions[j]
			b, ok := transactional(part.Records)
			switch {
			case !ok:
				continue
			case first == nil:
				if err := s.authorizeTransaction(r.body.TransactionalID); err != nil {
					return false, err
				}
				first = b
			case b.ProducerID() != first.ProducerID() || b.ProducerEpoch() != first.ProducerEpoch():
				return false, errSeveralProducers
			}
			if !verify {
				p, err := s.partitionFor(r.body.Version >= 13, t, part.Index)
				verify = err != nil || p.NeedsVerification(b.ProducerID(), b.ProducerEpoch())
			}
		}
	}
	return verify, nil
}

// authorizeTransaction returns an error unless the client may write with a transactional id.
func (s *session) authorizeTransaction(id []byte) error {
	if s.broker.opts.Transactions == nil {
		return errTransactions
	}
	if err := s.broker.ctl.Image().RequireFeature("transactions", metadata.TransactionVersion, 1); err != nil {
		return err
	}
	a := s.broker.authorizer()
	if a == nil || s.transactionalIDs.has(a.Edition(), false, id) {
		return nil
	}
	if !a.Allowed(s.subject, acl.Write, acl.TransactionalID, string(id)) {
		return s.denied(a, acl.Write, acl.TransactionalID, string(id))
	}
	s.transactionalIDs.add(id)
	return nil
}

// verifyGroups verifies the checked batches of the only pending request, and removes those that fail.
func (s *session) verifyGroups() {
	r := &s.pending.requests[0]
	txn := Transaction{ID: string(r.body.TransactionalID), Version2: r.body.Version >= minVersion2Produce}
	var groups []*appendGroup
	var partitions []*replica.Partition
	for i := range s.pending.groups[:s.pending.numGroups] {
		g := &s.pending.groups[i]
		a := &g.appends[0] // the group has one batch, because only one request is pending
		if !a.Batch.IsTransactional() {
			continue
		}
		txn.ProducerID, txn.ProducerEpoch = a.Batch.ProducerID(), a.Batch.ProducerEpoch()
		guard, err := g.partition.Guard(txn.ProducerID, txn.ProducerEpoch, a.Batch.BaseSequence())
		if err != nil {
			s.rejectGroup(r, g, err)
			continue
		}
		a.Rules.Guard = guard
		if guard != nil {
			groups, partitions = append(groups, g), append(partitions, g.partition)
		}
	}
	if len(groups) == 0 {
		return
	}
	s.pending.notify.Send() // consumers of earlier appends must not wait for the coordinator
	began := time.Now()
	ctx, cancel := context.WithTimeout(s.broker.ctx, min(r.timeout(), maxVerifyWait))
	defer cancel()
	for i, err := range s.broker.opts.Transactions.Verify(ctx, txn, partitions) {
		if err != nil {
			s.rejectGroup(r, groups[i], verificationError(err, r.body.Version))
		}
	}
	s.pending.remote += time.Since(began)
}

func (s *session) rejectGroup(r *produceRequest, g *appendGroup, err error) {
	s.reject(r, g.origins[0].position, g.partition, s.broker.gaps.rejection(g.partition, g.appends[0].Batch, err))
	clear(g.appends)
	g.appends = g.appends[:0]
}

// verificationError translates an error of the coordinator into one that producers understand in a Produce response.
func verificationError(err error, version int16) error {
	switch c := code(err); {
	case c == codeProducerFenced:
		return fmt.Errorf("%w: %s", storage.ErrInvalidProducerEpoch, err.Error())
	case c == codeTransactionAbortable && version < minAbortableProduce:
		return fmt.Errorf("%w: %s", storage.ErrInvalidTxnState, err.Error())
	case c == codeConcurrentTransactions && version >= minVersion2Produce:
		return err
	case c == codeConcurrentTransactions, c == codeNotCoordinator, c == codeCoordinatorNotAvailable, c == codeCoordinatorLoadInProgress,
		c == codeNetworkException, c == codeRequestTimedOut, c == codeOperationNotAttempted, c == codeUnknownServerError:
		return fmt.Errorf("%w: %s", errUnverified, err.Error())
	}
	return err
}
