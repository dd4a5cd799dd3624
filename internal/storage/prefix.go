package storage

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// Prefix stands in for the records of a log below an offset. With it, a replica can continue at that offset
// without copying them.
type Prefix struct {
	End       int64
	Epochs    []Epoch // from the log start to End
	Producers []byte  // the producer state at End, in the format of a .snapshot file
	// CompactedTo is the offset up to which compaction has worked on the records, or 0 if that is unknown.
	CompactedTo int64
}

// Prefix returns the prefix that ends at an offset between LocalStart and End, inclusive. It may read from the
// disk.
func (l *Log) Prefix(end int64) (*Prefix, error) {
	l.maint.Lock()
	defer l.maint.Unlock()
	if err := l.Err(); err != nil {
		return nil, err
	}
	if end < l.LocalStart() || end > l.End() {
		return nil, &OutOfRangeError{Offset: end, Start: l.LocalStart(), End: l.End()}
	}
	state, err := l.producersAt(end)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: producer state at %d: %w", ErrStorage, l.id, end, err)
	}
	// The snapshot at the local start may be missing or unusable, and the evicted batches cannot be replayed.
	l.mu.Lock()
	state.AddIdle(l.mu.producers, end)
	l.mu.Unlock()
	epochs := cutEpochs(trimEpochs(*l.epochs.Load(), l.Start()), end)
	return &Prefix{End: end, Epochs: epochs, Producers: state.Encode(), CompactedTo: min(l.CompactedTo(), end)}, nil
}

// inherit validates the prefix with which an emptied log continues, and stores its end offset, leader epochs
// and producer state in cut.
func (cut *truncation) inherit(p *Prefix) (err error) {
	if cut.prefixEpochs, err = decodeEpochs(encodeEpochs(cutEpochs(p.Epochs, p.End))); err == nil {
		cut.prefixProducers, err = producers.Decode(p.Producers)
	}
	if err != nil { // do not wrap ErrCorrupt: the defect is in the prefix, not in this log
		return fmt.Errorf("%w: %s: invalid state for offset %d: %s", ErrStorage, cut.log.id, p.End, err.Error())
	}
	cut.offset, cut.base, cut.prefixReach = p.End, p.End, p.CompactedTo
	cut.prefixProducers.Touch(cut.log.dir.clock.NowMillis())
	cut.prefixProducers.SetWatermark(p.End)
	return nil
}

// savePrefix makes the inherited state durable, after the old segments are gone. The leader epochs are written
// last, so that a crash cannot leave them without the producer state. An empty log without leader epochs shows
// the leader that the follower lacks that state.
func (cut *truncation) savePrefix() error {
	l := cut.log
	if cut.prefixReach > 0 {
		l.cleaning.inheritedReach.Store(cut.prefixReach)
		if err := l.dir.inheritedReach.save(); err != nil {
			return err
		}
	}
	l.mu.Lock()
	state := l.mu.producers.Encode()
	l.mu.Unlock()
	if err := l.writeSnapshot(cut.offset, state); err != nil {
		return err
	}
	if err := l.syncNames(); err != nil {
		return err
	}
	if err := l.replaceEpochs(cut.prefixEpochs); err != nil {
		return err
	}
	return l.syncNames()
}
