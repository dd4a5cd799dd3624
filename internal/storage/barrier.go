package storage

import "github.com/chronik-stream/chronik/internal/storage/producers"

// ProducerBarrier marks the end of the batches that were copied from another topic. This cluster may have
// assigned the producer ids in those batches to new producers. Without the barrier, the log would reject the new
// producers' batches, or drop them as duplicates.
//
// Recovery and follower appends ignore the barrier. They derive the producer state from the copied batches
// too, which the index of aborted transactions requires anyway. A leader applies the barrier before it checks
// a producer's batch.
type ProducerBarrier struct {
	Offset int64
	// LeaderEpoch is above the leader epochs of the copied batches. It locates the barrier in a log that was
	// truncated below Offset.
	LeaderEpoch int32
}

// SetProducerBarrier sets the log's barrier, without I/O. The barrier is not stored, so the caller must set it
// after each restart, before the log accepts a producer's batch.
func (l *Log) SetProducerBarrier(b ProducerBarrier) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.barrier = b
	l.ownProducersLocked()
}

// ownProducersLocked applies the barrier, if there is one, and returns the log's producer state. The state
// forgets the batches below the barrier, except for producers with a transaction from there that is still
// open.
func (l *Log) ownProducersLocked() *producers.State {
	if b := l.mu.barrier; b.Offset > 0 {
		if _, end := l.EpochEnd(b.LeaderEpoch - 1); end >= 0 {
			b.Offset = min(b.Offset, end)
		}
		l.mu.producers.ForgetBelow(b.Offset)
	}
	return l.mu.producers
}
