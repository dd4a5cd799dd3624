package storage

import (
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// LastStable returns the last stable offset at a high watermark: the first offset of the earliest transaction
// that is open or whose marker is not below the watermark. The result never exceeds the watermark, and a
// transaction does not hold it below the local start.
//
// The log forgets the transactions that ended below RetentionBound, so the result may be too high for a lower
// watermark. It may be too low for a while after the producer state was rebuilt, and while a truncation removes
// committed markers.
func (l *Log) LastStable(watermark int64) int64 {
	if l.tail.reopening.Load() {
		return min(watermark, l.LocalStart())
	}
	stable := l.txns.Load().LastStable(watermark)
	if stable < watermark {
		stable = min(watermark, max(stable, l.LocalStart()))
	}
	return stable
}

func isData(b record.Batch) bool { return !b.IsControl() }

// MarkerEnd returns the offset after the last transaction marker, or 0 if the log knows none. An append raises
// it before it raises End.
func (l *Log) MarkerEnd() int64 { return l.txns.Load().MarkerEnd() }

// OpenTransaction is a transaction that has records in a log, but no marker.
type OpenTransaction struct {
	First int64         // the offset of its first record
	Age   time.Duration // time since that record was appended or, if later, since the producer state was rebuilt
}

// OldestTransaction returns the earliest open transaction, if there is one.
func (l *Log) OldestTransaction() (OpenTransaction, bool) {
	first, since, ok := l.txns.Load().Oldest()
	if !ok {
		return OpenTransaction{}, false
	}
	return OpenTransaction{First: first, Age: time.Duration(max(0, l.dir.clock.NowMillis()-since)) * time.Millisecond}, true
}

// awaitsFlush reports whether an acknowledgment must wait for a flush. With write caching, it must wait only if
// the log has an unflushed transaction marker: if a power failure lost an acknowledged marker, its transaction
// would stay open forever.
func (l *Log) awaitsFlush() bool {
	return !l.options.Load().WriteCaching || l.MarkerEnd() > l.Flushed()
}

// Guard returns the guard under which a producer's transaction is verified before its batch is appended, or nil
// if the transaction is already open in the given producer epoch. It fails if the log knows a later epoch of
// the producer. See producers.State.Guard.
func (l *Log) Guard(producerID int64, epoch int16, sequence int32) (*producers.Guard, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ownProducersLocked().Guard(producerID, epoch, sequence)
}

// InTransaction reports whether a producer has an open transaction in the given producer epoch.
func (l *Log) InTransaction(producerID int64, epoch int16) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.producers.InTransaction(producerID, epoch)
}

// setProducersLocked replaces the producer state, and publishes its transactions to readers that do not take
// mu.
func (l *Log) setProducersLocked(state *producers.State) {
	l.mu.producers = state
	l.txns.Store(state.Transactions())
}

// confirmProducersLocked publishes the transactions that the batches just written to s have started or ended.
// It adds the aborted ones to the transaction index of s.
func (l *Log) confirmProducersLocked(s *logSegment) {
	for i := range l.mu.write.changes {
		if a, aborts := l.mu.producers.Confirm(&l.mu.write.changes[i]); aborts {
			s.addAborted(a)
			l.offsets.abortEnd.Store(max(l.offsets.abortEnd.Load(), a.Last+1))
		}
	}
}
