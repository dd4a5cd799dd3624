package restore

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// maxCoordinatorBatch bounds the decompressed size of a batch of an internal topic.
const maxCoordinatorBatch = 256 << 20

// coordinatorState is what a restore derives from a partition of an internal topic.
type coordinatorState interface {
	apply(record.Batch, record.Record) error
	// end applies a transaction marker.
	end(producerID int64, commit bool)
	// skip accounts for lost records.
	skip()
}

// replay reads the log of an internal topic into a state.
type replay[S coordinatorState] struct {
	log   *point.Log
	state S
	next  int64
	lost  object.Losses
}

func newReplay[S coordinatorState](l *point.Log, state S) *replay[S] {
	return &replay[S]{log: l, state: state, next: l.Floor()}
}

// run reads the rest of the log. After an error, it can be called again.
func (r *replay[S]) run(ctx context.Context, a *archive.Archive) error {
	for b, err := range a.Batches(ctx, r.log, r.next) {
		if loss, isLoss := errors.AsType[object.Loss](err); isLoss {
			r.state.skip()
			r.lost, r.next = append(r.lost, loss), loss.End
			continue
		}
		if err != nil {
			return err
		}
		m, decided, err := b.Marker()
		switch {
		case decided:
			r.state.end(b.ProducerID(), m.Commit)
		case !b.IsControl():
			err = b.Walk(maxCoordinatorBatch, func(rec record.Record) error { return r.state.apply(b, rec) })
		}
		if err != nil {
			return fmt.Errorf("partition %d, offset %d: %w", r.log.Index, b.BaseOffset(), err)
		}
		r.next = b.LastOffset() + 1
	}
	r.next = r.log.End
	return nil
}
