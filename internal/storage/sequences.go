package storage

import (
	"errors"

	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// maxGapSearch limits the number of batch headers that gapless reads. The limit matters because gapless runs
// under Log.mu to check an out-of-order batch.
const maxGapSearch = 1000

// checkProducerLocked is producers.State.Check, with an allowance for batches that compaction has removed.
func (l *Log) checkProducerLocked(a *Append) (producers.Duplicate, bool, error) {
	state := l.ownProducersLocked()
	a.Rules.ImportedEnd = l.ImportedEnd()
	if own := l.mu.ownEpoch; own > 0 {
		_, a.Rules.MirroredEnd = l.EpochEnd(own - 1)
	}
	earlier, duplicate, err := state.Check(a.Batch, a.Rules)
	if err != nil && errors.Is(err, ErrOutOfOrderSequence) && l.cleaning.holes.Load() {
		end := l.offsets.end.Load()
		if from, ok := state.Skips(a.Batch, a.Rules, end); ok && !l.gapless(from, end) {
			err = state.CheckAfterGap(a.Batch)
		}
	}
	return earlier, duplicate, err
}

var errStopWalk = errors.New("storage: walk stopped")

// gapless reports whether the log is certain to have a batch for every offset in [from, to).
func (l *Log) gapless(from, to int64) bool {
	next, left := from, maxGapSearch
	for _, s := range *l.segments.Load() {
		err := s.walk(from, to, func(b *segment.Batch, _ *segment.Scanner) error {
			left--
			if left < 0 || b.Header.BaseOffset() > next {
				return errStopWalk
			}
			next = b.NextOffset()
			return nil
		})
		if err != nil {
			break
		}
	}
	return next >= to
}

// LostTail records that the log may have lost its last batches before its latest leader epoch started, as after
// an unclean leader election. See producers.State.LostTail.
func (l *Log) LostTail() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if epochs := l.Epochs(); len(epochs) > 0 {
		l.mu.producers.LostTail(epochs[len(epochs)-1].Start)
	}
}

// SetOwnEpoch records that the batches of the leader epochs before epoch were mirrored from another cluster,
// which may have accepted further batches from the same producers. The value is kept only in memory, so the
// caller must set it again after a restart or a Reopen. SetOwnEpoch does no I/O.
func (l *Log) SetOwnEpoch(epoch int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.ownEpoch = epoch
}
