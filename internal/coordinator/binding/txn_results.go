package binding

import (
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

// ErrUnavailable is any failure of a request between a transaction coordinator and a partition leader that can be
// retried.
var ErrUnavailable = errors.New("temporarily unavailable")

// unavailable takes its cause as text: the cause is another node's, and must not choose a client's error code.
func unavailable(cause string) error { return fmt.Errorf("%w: %s", ErrUnavailable, cause) }

// statuses has the errors that keep their meaning between nodes.
var statuses = []struct {
	status txnv1.Status
	err    error
}{
	{txnv1.Status_STATUS_OK, nil},
	{txnv1.Status_STATUS_PRODUCER_FENCED, txn.ErrFenced},
	{txnv1.Status_STATUS_PRODUCER_ID_MAPPING, txn.ErrProducerIDMapping},
	{txnv1.Status_STATUS_CONCURRENT_TRANSACTIONS, txn.ErrConcurrent},
	{txnv1.Status_STATUS_NOT_IN_TRANSACTION, txn.ErrNotInTransaction},
	{txnv1.Status_STATUS_INVALID_TRANSACTIONAL_ID, txn.ErrInvalidID},
	{txnv1.Status_STATUS_TOO_MANY_PARTITIONS, txn.ErrTooManyPartitions},
}

func resultOf(err error) *txnv1.Result {
	for _, s := range statuses {
		if errors.Is(err, s.err) {
			return &txnv1.Result{Status: s.status}
		}
	}
	fenced, _ := errors.AsType[producers.CoordinatorFencedError](err)
	return &txnv1.Result{Status: txnv1.Status_STATUS_UNAVAILABLE, Message: metadata.Clip(err.Error()), FencedBy: fenced.Epoch}
}

func errorOf(r *txnv1.Result) error {
	for _, s := range statuses {
		if r.GetStatus() == s.status {
			return s.err
		}
	}
	if epoch := r.GetFencedBy(); epoch > 0 {
		return producers.CoordinatorFencedError{Epoch: epoch}
	}
	return unavailable(r.GetMessage())
}

// fill gives err to the partitions that have no error yet, and returns errs.
func fill(errs []error, err error) []error {
	for i := range errs {
		if errs[i] == nil {
			errs[i] = err
		}
	}
	return errs
}

func topicID(p *txnv1.Partition) (id metadata.ID) {
	copy(id[:], p.GetTopicId())
	return id
}
