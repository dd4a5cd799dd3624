package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

const appendBytes = 4 << 20

var errNoRoom = errors.New("the restore is paused, because the leader's disk keeps its remaining space for the other topics " +
	"(mirror.disk.reserve.bytes); add space, or delete topics")

var errNotReplicated = fmt.Errorf("the restored records were not replicated within %v; check that min.insync.replicas replicas are "+
	"running, and that their disks have room; a topic restore leaves mirror.disk.reserve.bytes free", patience)

// download appends the batches of a point to a log. It reads ahead while the ISR flushes an append.
//
// Lost records become a gap in the offsets, like compacted ones. A transaction that is open at the start of a gap is
// aborted there: its marker may be lost, and it would then take the outcome of its producer's next transaction.
type download struct {
	job *job
	to  *replica.Copy

	next     int64 // the offset after batches
	batches  []record.Batch
	size     int
	previous *replica.PendingWrite

	gap  object.Losses        // since the last intact batch
	open []producers.Producer // with a transaction at the start of gap
}

// download appends the batches from the log end up to an offset. It returns the offset after them, which abort
// markers may have raised.
func (j *job) download(ctx context.Context, to *replica.Copy, ranges []archive.Range, end int64) (int64, error) {
	if to.End() >= end {
		return end, nil
	}
	d := &download{job: j, to: to, next: to.End()}
	for b, err := range j.source.archive.Salvage(ctx, above(ranges, d.next), d.next, end) {
		switch loss, isLoss := errors.AsType[object.Loss](err); {
		case isLoss:
			err = d.lose(ctx, loss)
		case err != nil: // the next attempt continues after what this one has read
			err = cmp.Or(d.flush(ctx), err)
		default:
			err = d.add(ctx, b)
		}
		if err != nil {
			return 0, err
		}
	}
	if err := d.closeGap(ctx); err != nil {
		return 0, err
	}
	d.extendTo(end) // compaction may have removed the last records, and their offsets must not be reused
	return d.next, d.flush(ctx)
}

func (d *download) add(ctx context.Context, b record.Batch) error {
	if len(d.gap) > 0 && b.BaseOffset() < d.next+int64(len(d.open)) {
		cause := fmt.Errorf("%w, and the abort markers of %d open transactions need the offsets after it", d.gap[0].Err, len(d.open))
		d.gap = append(d.gap, object.Loss{Start: b.BaseOffset(), End: b.LastOffset() + 1, Err: cause})
		return nil
	}
	if err := d.closeGap(ctx); err != nil {
		return err
	}
	d.queue(b)
	if d.size < appendBytes {
		return nil
	}
	return d.flush(ctx)
}

func (d *download) queue(b record.Batch) {
	d.batches, d.size, d.next = append(d.batches, b), d.size+len(b), b.LastOffset()+1
}

func (d *download) extendTo(end int64) {
	if d.next < end {
		d.queue(record.NewEmpty(end - 1))
	}
}

func (d *download) flush(ctx context.Context) error {
	if len(d.batches) == 0 {
		return nil
	}
	if err := awaitCommit(ctx, d.previous); err != nil {
		return err
	}
	write, err := d.to.Append(d.batches)
	if errors.Is(err, syscall.ENOSPC) && !d.job.restore.WholeCluster {
		return errNoRoom
	}
	if err != nil {
		return err
	}
	d.batches, d.size, d.previous = nil, 0, &write
	d.job.update(func(p *progress) { p.position, p.err = d.next, nil })
	return nil
}

func (d *download) lose(ctx context.Context, loss object.Loss) error {
	if len(d.gap) == 0 {
		if err := d.flush(ctx); err != nil {
			return err
		}
		d.open = openTransactions(d.to)
	}
	d.gap = append(d.gap, loss)
	return nil
}

// closeGap queues the batches that replace the lost records. Without the operator's consent, it returns the losses.
func (d *download) closeGap(ctx context.Context) error {
	if len(d.gap) == 0 {
		return nil
	}
	if d.job.requireConsent(ownLosses(d.gap)) != nil {
		return d.gap
	}
	// Restored batches keep their leader epochs, so replicas cannot detect that only one of them has a gap. The next leader
	// may find the objects again, and must have copied the gap by then.
	if err := awaitFollowers(ctx, d.to); err != nil {
		return err
	}
	end := d.gap[len(d.gap)-1].End
	d.job.logger.Warn("skipped lost records", "first_offset", d.gap[0].Start, "last_offset", end-1, "error", d.gap)
	for _, p := range d.open {
		d.job.logger.Warn("aborting a transaction that is open before lost records", "producer_id", p.ProducerID, "first_offset", p.TxnStartOffset)
		marker := record.NewMarker(p.ProducerID, p.Epoch, record.Marker{}, p.LastTimestamp)
		marker.SetBaseOffset(d.next)
		d.queue(marker)
	}
	d.extendTo(end)
	d.gap, d.open, d.job.mayHaveGap = nil, nil, true
	return d.flush(ctx)
}

// openTransactions returns the producers that have a transaction open at the log end, sorted by ID.
func openTransactions(to *replica.Copy) []producers.Producer {
	return slices.DeleteFunc(to.Producers(), func(p producers.Producer) bool { return p.TxnStartOffset < 0 })
}

// above returns the ranges that end above an offset.
func above(ranges []archive.Range, offset int64) []archive.Range {
	for len(ranges) > 0 && ranges[0].End <= offset {
		ranges = ranges[1:]
	}
	return ranges
}

// awaitFollowers waits for a limited time until the min ISR has the whole log.
func awaitFollowers(ctx context.Context, to *replica.Copy) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := to.AwaitReplicas(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return errNotReplicated
	}
	return err
}

func awaitCommit(ctx context.Context, write *replica.PendingWrite) error {
	if write == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := write.Wait(ctx)
	if errors.Is(err, replica.ErrTimedOut) {
		return errNotReplicated
	}
	return err
}
