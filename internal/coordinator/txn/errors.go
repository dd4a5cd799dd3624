package txn

import "errors"

// The errors of requests. None of them changes the state.
var (
	// ErrInvalidID rejects a transactional id that cannot be stored.
	ErrInvalidID = errors.New("a transactional id must have 1 to 32767 bytes")
	// ErrInvalidTimeout rejects the timeout of an InitProducerId request.
	ErrInvalidTimeout = errors.New("transaction.timeout.ms must be positive and at most the broker's transaction.max.timeout.ms")
	// ErrNotFound means that the transactional id was never initialized, or has expired.
	ErrNotFound = errors.New("the transactional id does not exist")
	// ErrProducerIDMapping means that the request's producer id does not belong to the transactional id.
	ErrProducerIDMapping = errors.New("the producer id is not assigned to the transactional id, which may have expired")
	// ErrFenced means that the request's producer epoch is not the current one.
	ErrFenced = errors.New("the producer was fenced by a newer one with the same transactional id, or its transaction timed out")
	// ErrInvalidState rejects an EndTxn request without a transaction, or one that contradicts the decision.
	ErrInvalidState = errors.New("the producer has no ongoing transaction")
	// ErrConcurrent means that the markers of the previous transaction are not written yet.
	ErrConcurrent = errors.New("the previous transaction is still completing; retry")
	// ErrNotInTransaction is the result of verifying a partition that the producer has not added.
	ErrNotInTransaction = errors.New("the partition was not added to the transaction")
	// ErrTooManyPartitions means that the transaction's record would not fit into a batch.
	ErrTooManyPartitions = errors.New("the transaction has too many partitions")
	// ErrNoRoom means that the memory for transactional ids is used up.
	ErrNoRoom = errors.New("the transaction coordinator has reached its memory limit; retry, or raise memory.limit")
	// ErrNeedsProducerID asks the caller to repeat the request with an unused producer id. Clients never see it.
	ErrNeedsProducerID = errors.New("the request needs a new producer id")
)
