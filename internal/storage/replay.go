package storage

import (
	"errors"
	"fmt"
	"io"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// rangeReplay applies a segment's batches in the offset range [from, to) to the producer state. aborted may be nil.
type rangeReplay func(s *logSegment, state *producers.State, from, to int64, aborted func(producers.Aborted)) error

// replayRange is the rangeReplay that reads only the headers of most batches.
func (s *logSegment) replayRange(state *producers.State, from, to int64, aborted func(producers.Aborted)) error {
	return s.walk(from, to, func(b *segment.Batch, w *segment.Scanner) error { return s.replay(state, b, w, from, aborted) })
}

// mayBeBelowStart reports whether replayTrimmed may overcome an error of replayRange. The error's offset does not tell, because
// a corrupt header can show only at a later batch.
func (l *Log) mayBeBelowStart(err error) bool {
	_, corrupt := errors.AsType[*CorruptionError](err)
	return corrupt && (*l.segments.Load())[0].base < l.LocalStart()
}

// replayTrimmed is the rangeReplay that skips the corrupt ranges below the local start, because no repair replaces them.
// Such a range may have had the marker of any open transaction, so the state starts over after it, as in a new replica.
func (s *logSegment) replayTrimmed(state *producers.State, from, to int64, aborted func(producers.Aborted)) error {
	start := s.log.LocalStart()
	if _, end := s.extent(); s.base >= start || from >= end {
		return s.replayRange(state, from, to, aborted)
	}
	v, done, err := s.verifier()
	if err != nil {
		return err
	}
	defer done()
	for v.Offset() < to {
		b, err := v.Next()
		switch bad, corrupt := errors.AsType[*segment.RangeError](err); {
		case corrupt && bad.To <= from:
			continue
		case corrupt && bad.To <= start:
			state.Clear()
			continue
		case corrupt:
			return s.dataError(bad.Pos, bad.From, bad.Err)
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return s.log.readFailed(s.path(logSuffix), err)
		case b.Header.LastOffset() < from || b.Header.BaseOffset() >= to || !b.Header.HasProducerID():
			continue
		}
		whole, err := v.Whole(&b)
		if err != nil {
			return s.log.readFailed(s.path(logSuffix), err)
		}
		if err := s.apply(state, whole, aborted); err != nil {
			return err
		}
	}
	return nil
}

// replay applies a batch of the segment to the producer state. It skips a batch that has no producer id, or
// that ends below the offset from. If the batch aborts a transaction and aborted is not nil, replay calls
// aborted with that transaction.
func (s *logSegment) replay(state *producers.State, b *segment.Batch, w *segment.Scanner, from int64, aborted func(producers.Aborted)) error {
	h := b.Header
	// Compare the last offset, because the first batch of a log may start below from.
	if !h.HasProducerID() && !h.IsTransactional() || h.LastOffset() < from {
		return nil
	}
	// Trust a header that continues its producer's previous batch. Otherwise read the whole batch and verify
	// its checksum.
	if !state.Continues(h) {
		var err error
		if h, err = s.verifiedBatch(b, w); err != nil || !h.HasProducerID() {
			return err
		}
	}
	return s.apply(state, h, aborted)
}

// apply is replay for a trusted batch that has a producer id.
func (s *logSegment) apply(state *producers.State, b record.Batch, aborted func(producers.Aborted)) error {
	a, aborts, err := state.Apply(b, s.log.dir.clock.NowMillis())
	if err != nil {
		return fmt.Errorf("control batch at offset %d: %w", b.BaseOffset(), err)
	}
	if aborts && aborted != nil {
		aborted(a)
	}
	state.Limit(MaxProducers)
	return nil
}

// verifiedBatch reads the batch that w has just returned. It verifies the checksum, because a single bit
// distinguishes a commit from an abort, or one producer from another.
func (s *logSegment) verifiedBatch(b *segment.Batch, w *segment.Scanner) (record.Batch, error) {
	base := b.Header.BaseOffset()
	whole, err := w.Whole(b)
	if err == nil {
		err = whole.Check()
	}
	if err != nil {
		return nil, s.dataError(b.Pos, base, err)
	}
	return whole, nil
}
