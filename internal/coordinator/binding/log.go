package binding

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// partitionLog is the coordinator.Log of a partition of an internal topic.
type partitionLog struct {
	replicas *replica.Manager
	topic    metadata.ID
	index    int32
	clock    clock.Clock
	quorum   Quorum
	deltas   compaction.Deltas

	restoredEnd int64 // see coordinator.Record.Restored
}

const (
	// loadBytes is how much of the log is read at a time when a shard loads.
	loadBytes = 1 << 20
)

// Load implements coordinator.Log.
func (l *partitionLog) Load(ctx context.Context, epoch int32, apply func(coordinator.Record) error, committed func(error)) error {
	p, offsets, err := l.awaitLeader(ctx, epoch)
	if err != nil {
		return logError(err)
	}
	end := offsets.End
	start, err := replayImported(ctx, p, epoch, offsets, apply)
	if err != nil {
		return err
	}
	if restored := min(l.restoredEnd, end); start < restored {
		mark := func(r coordinator.Record) error {
			r.Restored = true
			return apply(r)
		}
		if err := replay(ctx, p, l.deltas, start, p.HighWatermark(), restored, mark); err != nil {
			return err
		}
		start = restored
	}
	if err := replay(ctx, p, l.deltas, start, p.HighWatermark(), end, apply); err != nil {
		return err
	}
	tenure, w := p.Tenure(), make(flushed, 1)
	if !tenure.Await(end, false, w) {
		select {
		case err = <-w:
		case <-ctx.Done():
			p.Cancel(w)
			return ctx.Err()
		}
	}
	if err == nil {
		err = p.CheckLeader(epoch) // else the log may have been truncated while it was read
	}
	if err != nil {
		return logError(err)
	}
	if tenure.Await(end, true, &appended{committed}) {
		committed(nil)
	}
	return nil
}

// Commits implements coordinator.Log.
func (l *partitionLog) Commits() bool {
	p, err := l.replicas.ByID(l.topic, l.index)
	if err != nil {
		return true // Append says what is wrong
	}
	// Without a majority nobody can take the replicas that are down out of the in-sync set, and nothing is committed.
	return p.InSync() && !(p.Shared() && l.quorum.CutOff())
}

// awaitLeader waits until the partition is open, and returns it with its offsets if this broker leads it in epoch.
func (l *partitionLog) awaitLeader(ctx context.Context, epoch int32) (*replica.Partition, replica.Offsets, error) {
	p, err := l.replicas.ByID(l.topic, l.index)
	if err != nil {
		return nil, replica.Offsets{}, err
	}
	if p.Restoring(epoch) { // the restore ends with a new leader epoch, which replaces this shard
		<-ctx.Done()
		return nil, replica.Offsets{}, ctx.Err()
	}
	if err := p.WaitOpen(ctx); err != nil {
		return nil, replica.Offsets{}, err
	}
	if err := p.CheckLeader(epoch); err != nil {
		return nil, replica.Offsets{}, err
	}
	offsets, err := p.Offsets()
	return p, offsets, err
}

// batchSource is the part of a replica.Partition that replay uses.
type batchSource interface {
	Read(from, below int64, maxBytes int, minOne bool) (storage.Slice, error)
	Suspect(offset int64)
}

// replay calls apply with the records from start to end, except for some that latestByKey leaves out. Records from
// highWatermark on have the position coordinator.Inherited.
func replay(
	ctx context.Context, log batchSource, deltas compaction.Deltas, start, highWatermark, end int64, apply func(coordinator.Record) error,
) error {
	position := coordinator.Committed
	last := newLatestByKey(latestKeys, func(r coordinator.Record) error {
		r.Position = position
		return apply(r)
	})
	last.deltas = deltas
	add := func(offset int64, r coordinator.Record) error {
		if offset >= highWatermark && position == coordinator.Committed {
			if err := last.flush(); err != nil { // an uncommitted record must not hide a committed one
				return err
			}
			position = coordinator.Inherited
		}
		return last.add(offset, r)
	}
	if _, err := readRecords(ctx, log, start, end, end, add); err != nil {
		return err
	}
	return last.flush()
}

// readRecords calls add with the records from start on, at least up to until and at most up to end. It returns the
// next offset.
func readRecords(ctx context.Context, log batchSource, start, until, end int64, add func(int64, coordinator.Record) error) (int64, error) {
	var buf []byte
	offset := start
	for offset < until {
		if err := ctx.Err(); err != nil {
			return offset, err
		}
		slice, err := log.Read(offset, end, loadBytes, true)
		if err != nil {
			return offset, logError(err)
		}
		buf, err = slice.ReadBytes(buf[:0])
		slice.Release()
		if err != nil {
			return offset, logError(err)
		}
		if len(buf) == 0 {
			break // compaction has left no record up to the end
		}
		if offset, err = replayBatches(buf, offset, start, add); err != nil {
			log.Suspect(offset) // another replica may have it whole
			return offset, err
		}
	}
	return offset, nil
}

// replayBatches calls add with the records from start on of whole batches, of which the first holds the offset next. It returns the offset after the last,
// with an error that of the batch that it could not replay.
func replayBatches(p []byte, next, start int64, add func(offset int64, r coordinator.Record) error) (int64, error) {
	for len(p) > 0 {
		b, rest, err := record.Next(p)
		if err == nil {
			err = b.Check()
		}
		if err != nil {
			return next, fmt.Errorf("reading the coordinator log at offset %d: %w", next, err)
		}
		if err := coordinator.ReplayBatch(b, start, add); err != nil {
			return next, err
		}
		next, p = b.LastOffset()+1, rest
	}
	return next, nil
}

// Append implements coordinator.Log.
func (l *partitionLog) Append(epoch int32, records []coordinator.Record, done func(error)) error {
	p, err := l.replicas.ByID(l.topic, l.index)
	if err != nil {
		return logError(err)
	}
	batch, err := buildBatch(records, l.clock.NowMillis())
	if err != nil {
		return logError(err)
	}
	// The shard of a newer leader epoch may be loaded already, and would not know of these records.
	write, err := p.Write(epoch, []storage.Append{batch})
	if err != nil {
		return logError(err)
	}
	write.Notify(func(err error) { done(logError(err)) })
	return nil
}

// buildBatch encodes records that share a transaction, or have none.
func buildBatch(records []coordinator.Record, now int64) (a storage.Append, err error) {
	b := record.NewBuilder()
	if txn := records[0].Transaction; txn != nil {
		if a.Rules = txn.Rules; txn.Marker != nil {
			a.Batch = record.NewMarker(txn.ProducerID, txn.ProducerEpoch, *txn.Marker, now)
			return a, nil
		}
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = txn.ProducerID, txn.ProducerEpoch, 0, true
	}
	for _, r := range records {
		b.Add(now, r.Key, r.Value)
	}
	a.Batch, err = b.Build()
	return a, err
}

// flushed is a replica.Waiter that sends the result to its channel, which has capacity 1.
type flushed chan error

// Reached implements replica.Waiter.
func (c flushed) Reached(_ *replica.Partition, _ int64, err error) replica.Flusher {
	c <- err
	return nil
}

// appended is a replica.Waiter that calls back a shard.
type appended struct{ done func(error) }

// Reached implements replica.Waiter.
func (a *appended) Reached(_ *replica.Partition, _ int64, err error) replica.Flusher {
	if err != nil {
		err = logError(err)
	}
	a.done(err)
	return nil
}

// logError wraps an error of the log for the shard. The shard survives a shortage of in-sync replicas and the rejection of a
// transactional batch. After any other error this broker is not the coordinator.
func logError(err error) error {
	switch {
	case err == nil, errors.Is(err, context.Canceled):
		return err
	case errors.Is(err, producers.ErrInvalidProducerEpoch), errors.Is(err, producers.ErrInvalidTxnState), errors.Is(err, producers.ErrCoordinatorFenced):
		return fmt.Errorf("%w: %w", coordinator.ErrRejected, err)
	case errors.Is(err, replica.ErrNotEnoughReplicas), errors.Is(err, producers.ErrStaleGuard):
		return fmt.Errorf("%w: %w", coordinator.ErrUnavailable, err)
	default:
		return fmt.Errorf("%w: %w", coordinator.ErrNotCoordinator, err)
	}
}
