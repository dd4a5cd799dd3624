package storage

import "github.com/chronik-stream/chronik/internal/storage/producers"

// ProducerBarrier marks the end of the batches that were copied from another topic. This cluster may have
// assigned their producer ids to other producers. Without the barrier, the log would reject the batches of
// those producers, or drop them as duplicates.
//
// Recovery and replication need not know of the barrier. They derive the state from all batches, which the index of
// aborted transactions requires anyway, and the barrier is applied before the state is used.
type ProducerBarrier struct {
	Offset int64
	// LeaderEpoch is above the epochs of the copied batches. It locates the barrier in a log that was truncated below Offset.
	LeaderEpoch int32
}

// SetProducerBarrier must be called after each start, before the log accepts a producer's batch. It does no I/O.
func (l *Log) SetProducerBarrier(b ProducerBarrier) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.barrier = b
	l.ownProducersLocked()
}

// ownProducersLocked returns the producer state without the state derived from batches below the barrier.
func (l *Log) ownProducersLocked() *producers.State {
	if b := l.mu.barrier; b.Offset > 0 {
		if _, end := l.EpochEnd(b.LeaderEpoch - 1); end >= 0 {
			b.Offset = min(b.Offset, end)
		}
		l.mu.producers.ForgetBelow(b.Offset)
	}
	return l.mu.producers
}
