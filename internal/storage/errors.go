package storage

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// The kinds of errors. Those that are returned wrap one of these.
var (
	// ErrOutOfRange: an offset below the log's start or above its end; see OutOfRangeError.
	ErrOutOfRange = errors.New("storage: offset out of range")
	// ErrStorage: the disk has failed the log, which is fenced: it takes no append until the next start has recovered it. The cause is
	// wrapped.
	ErrStorage = errors.New("storage: disk failure")
	// ErrCorrupt: stored bytes are damaged. If that has fenced the log the error is an ErrStorage too.
	ErrCorrupt = errors.New("storage: corrupt log")
	// ErrClosed: the log was closed, deleted or set aside.
	ErrClosed = errors.New("storage: log is closed")
	// ErrTruncating: an append ran beside a truncation of the same log, which its caller must not allow.
	ErrTruncating = errors.New("storage: log is being truncated")

	// ErrOutOfOrderSequence: a producer's batch does not follow its last one.
	ErrOutOfOrderSequence = producers.ErrOutOfOrderSequence
	// ErrFirstBatchMissing: it may be that because the producer's first batch, which was refused, comes again before this one.
	ErrFirstBatchMissing = producers.ErrFirstBatchMissing
	// ErrInvalidProducerEpoch: the producer was fenced by a newer epoch of its id.
	ErrInvalidProducerEpoch = producers.ErrInvalidProducerEpoch
	// ErrInvalidTxnState: a transactional batch is outside a transaction, or a plain batch is inside one.
	ErrInvalidTxnState = producers.ErrInvalidTxnState
	// ErrCoordinatorFenced: a newer transaction coordinator has written a marker for the producer.
	ErrCoordinatorFenced = producers.ErrCoordinatorFenced
	// ErrStaleGuard: the log changed during the verification of a transaction, which must be repeated.
	ErrStaleGuard = producers.ErrStaleGuard
	// ErrFencedEpoch: the append carries an older leader epoch than the log has seen.
	ErrFencedEpoch = errors.New("storage: fenced leader epoch")
	// ErrRecordTooLarge: the batch does not fit into a segment.
	ErrRecordTooLarge = errors.New("storage: batch is larger than a segment")
	// ErrNotContiguous: a replicated batch does not continue the log.
	ErrNotContiguous = errors.New("storage: batch is not contiguous with the log")

	// ErrNotRecovered: the directory was closed before its logs were recovered; nothing was written.
	ErrNotRecovered = errors.New("storage: the logs have not been recovered")
	// ErrExists: there is a log of that name.
	ErrExists = errors.New("storage: log already exists")
)

// errDiskFull is why appends are refused while the reserve is given up.
var errDiskFull = fmt.Errorf("the disk is full; writes are rejected until you delete topics or add space: %w", syscall.ENOSPC)

// OutOfRangeError is the error of an offset that the log does not hold.
type OutOfRangeError struct {
	Offset     int64
	Start, End int64
}

// Error implements error.
func (e *OutOfRangeError) Error() string {
	return fmt.Sprintf("storage: offset %d is out of range: the log start offset is %d and the end offset is %d", e.Offset, e.Start, e.End)
}

// Is makes it an ErrOutOfRange.
func (e *OutOfRangeError) Is(target error) bool { return target == ErrOutOfRange }

// FailedError is the error of a log that is fenced: the call that has failed, and why.
type FailedError struct {
	Log string // topic-partition
	Op  string // the call
	Err error
}

// Error implements error.
func (e *FailedError) Error() string {
	return fmt.Sprintf("storage: %s: %s failed; the log rejects appends until a restart recovers it: %v", e.Log, e.Op, e.Err)
}

// Unwrap returns the cause.
func (e *FailedError) Unwrap() error { return e.Err }

// Is makes it an ErrStorage.
func (e *FailedError) Is(target error) bool { return target == ErrStorage }

// CorruptionError is the place where stored bytes are damaged.
type CorruptionError struct {
	Path     string // of the segment file
	Position int64  // in it
	Offset   int64  // of the first record that cannot be read
	Err      error  // the damage
}

// Error implements error.
func (e *CorruptionError) Error() string {
	return fmt.Sprintf("storage: corrupt data in %s at position %d (offset %d): %v", e.Path, e.Position, e.Offset, e.Err)
}

// Unwrap returns the cause.
func (e *CorruptionError) Unwrap() error { return e.Err }

// Is makes it an ErrCorrupt.
func (e *CorruptionError) Is(target error) bool { return target == ErrCorrupt }
