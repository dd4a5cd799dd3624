package replica

import (
	"context"

	"github.com/chronik-stream/chronik/internal/storage"
)

// AnyEpoch stands for the current leader epoch, whichever it is.
const AnyEpoch int32 = -1

// Write appends batches that the broker itself produces, with the semantics of acks=all, and notifies followers
// and readers. It does not block on replication, so that writes to several partitions can share a flush.
//
// Nothing is appended unless this broker leads the partition in epoch with at least the minimum ISR. Each batch
// gets its own result in its Append. If the log rejects all of them, Write returns the error of the first.
func (p *Partition) Write(epoch int32, batches []storage.Append) (PendingWrite, error) {
	tenure, v := p.Tenure(), p.view.Load()
	switch err := p.writable(v, epoch); {
	case err != nil:
		return PendingWrite{}, err
	case epoch == AnyEpoch && p.deposed(v):
		return PendingWrite{}, ErrNotLeader
	case !v.inSync:
		return PendingWrite{}, ErrNotEnoughReplicas
	}
	var n Notifications
	err := p.AppendInEpoch(v.epoch, batches, &n)
	n.Send()
	if err != nil {
		return PendingWrite{}, err
	}
	w := PendingWrite{tenure: tenure, epoch: v.epoch}
	for i := range batches {
		if batches[i].Err == nil {
			w.end = max(w.end, NextOffset(&batches[i]))
		}
	}
	if w.end == 0 && len(batches) > 0 {
		return PendingWrite{}, batches[0].Err
	}
	return w, nil
}

// PendingWrite is a write that was appended and may not be committed yet. If waiting for it fails, it may still
// commit.
type PendingWrite struct {
	tenure Tenure
	epoch  int32
	end    int64
}

// Notify calls done once: with nil when the write is committed, or else with an error. done must not block. It may
// run on any goroutine, also before Notify returns.
func (w PendingWrite) Notify(done func(error)) { w.await(done) }

// Wait blocks until the write is committed. If ctx ends first, it returns ErrTimedOut.
func (w PendingWrite) Wait(ctx context.Context) error {
	result := make(chan error, 1)
	waiter := w.await(func(err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		if w.tenure.partition.Cancel(waiter) > 0 {
			return ErrTimedOut
		}
		return <-result
	}
}

func (w PendingWrite) await(done func(error)) Waiter {
	waiter := &writeWaiter{w.epoch, done}
	if w.tenure.Await(w.end, true, waiter) {
		waiter.Reached(w.tenure.partition, w.end, nil)
	}
	return waiter
}

type writeWaiter struct {
	epoch int32
	done  func(error)
}

// Reached implements Waiter.
func (w *writeWaiter) Reached(p *Partition, _ int64, err error) Flusher {
	if _, epoch := p.LeaderEpoch(); err == nil && epoch != w.epoch {
		err = ErrNotLeader // in a later epoch, other records may have taken these offsets
	}
	w.done(err)
	return nil
}
