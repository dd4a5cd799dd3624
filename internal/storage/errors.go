package storage

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// Callers test the errors of this package against these values with errors.Is.
var (
	// ErrOutOfRange means that an offset is below the log's local start or above its end. See OutOfRangeError.
	ErrOutOfRange = errors.New("storage: offset out of range")
	// ErrStorage means that the log could not be read or written, for example because of a disk error or a full
	// disk. If the error is a FailedError, the log is fenced and rejects appends until it is recovered.
	ErrStorage = errors.New("storage: disk failure")
	// ErrCorrupt means that stored bytes are corrupt or missing. The error may match ErrStorage too, for
	// example if the corruption has fenced the log, or if a read has reached a range that awaits repair.
	ErrCorrupt = errors.New("storage: corrupt log")
	// ErrClosed means that the log or one of its segments was closed, deleted or set aside. Reads of a released
	// Snapshot and timestamp lookups after EndSearches return it too.
	ErrClosed = errors.New("storage: log is closed")
	// ErrTruncating means that an append or a read overlapped a truncation of the log. Callers must not append
	// during a truncation.
	ErrTruncating = errors.New("storage: log is being truncated")

	// ErrOutOfOrderSequence means that a batch's sequence number does not follow the producer's last batch.
	ErrOutOfOrderSequence = producers.ErrOutOfOrderSequence
	// ErrFirstBatchMissing means that a batch is out of order, possibly because the producer's first batch was
	// rejected and has yet to be resent.
	ErrFirstBatchMissing = producers.ErrFirstBatchMissing
	// ErrInvalidProducerEpoch means that a batch or a transaction marker has an outdated producer epoch.
	ErrInvalidProducerEpoch = producers.ErrInvalidProducerEpoch
	// ErrInvalidTxnState means that a batch conflicts with the producer's transaction state, for example a
	// transactional batch outside a transaction, or a plain batch inside one.
	ErrInvalidTxnState = producers.ErrInvalidTxnState
	// ErrCoordinatorFenced means that a newer transaction coordinator has written a marker for the producer.
	ErrCoordinatorFenced = producers.ErrCoordinatorFenced
	// ErrStaleGuard means that the log was truncated or reopened while a transaction was being verified. The
	// caller must repeat the verification.
	ErrStaleGuard = producers.ErrStaleGuard
	// ErrFencedEpoch means that an operation has an older leader epoch than the log.
	ErrFencedEpoch = errors.New("storage: fenced leader epoch")
	// ErrRecordTooLarge means that a batch is larger than segment.bytes.
	ErrRecordTooLarge = errors.New("storage: batch is larger than a segment")
	// ErrNotContiguous means that a replicated batch does not continue the log, or that a truncation offset lies
	// inside a batch.
	ErrNotContiguous = errors.New("storage: batch is not contiguous with the log")

	// ErrNotRecovered means that Close was called before Recover had finished, and therefore wrote nothing.
	ErrNotRecovered = errors.New("storage: the logs have not been recovered")
	// ErrExists means that a log with the same name exists.
	ErrExists = errors.New("storage: log already exists")
)

// errDiskFull is the error for an append or a new log that is rejected because the disk is out of space or
// inodes.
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

// Is makes errors.Is match ErrOutOfRange.
func (e *OutOfRangeError) Is(target error) bool { return target == ErrOutOfRange }

// FailedError is the error of a fenced log. It names the operation that failed, and the cause.
type FailedError struct {
	Log string // topic-partition
	Op  string
	Err error
}

// Error implements error.
func (e *FailedError) Error() string {
	return fmt.Sprintf("storage: %s: %s failed; the log rejects appends until it is recovered: %v", e.Log, e.Op, e.Err)
}

// Unwrap returns the cause.
func (e *FailedError) Unwrap() error { return e.Err }

// Is makes errors.Is match ErrStorage.
func (e *FailedError) Is(target error) bool { return target == ErrStorage }

// CorruptionError locates corrupt bytes in a log.
type CorruptionError struct {
	Path     string // the path of the segment file
	Position int64  // the byte position of the defect in the file
	Offset   int64  // the offset of the defect, or a lower one if the exact offset is unknown
	Err      error  // what is wrong with the bytes
}

// Error implements error.
func (e *CorruptionError) Error() string {
	return fmt.Sprintf("storage: corrupt data in %s at position %d (offset %d): %v", e.Path, e.Position, e.Offset, e.Err)
}

// Unwrap returns the cause.
func (e *CorruptionError) Unwrap() error { return e.Err }

// Is makes errors.Is match ErrCorrupt.
func (e *CorruptionError) Is(target error) bool { return target == ErrCorrupt }
