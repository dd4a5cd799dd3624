package replica

import (
	"context"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// Guard permits a verified batch to open a transaction. See Partition.Guard.
type Guard = producers.Guard

// Guard starts the verification of a transactional batch. The caller then asks the transaction coordinator
// whether the partition belongs to the transaction, and appends with the guard in storage.Append.Rules. If a
// marker that can end this transaction arrives in between, the append fails with storage.ErrInvalidTxnState.
//
// The guard is nil if the producer's transaction is already open here, so that there is nothing to verify.
// sequence is the batch's first, or record.NoSequence for a batch that a coordinator writes.
func (p *Partition) Guard(producerID int64, epoch int16, sequence int32) (*Guard, error) {
	v := p.view.Load()
	if err := v.check(-1); err != nil {
		return nil, err
	}
	g, err := v.log.Guard(producerID, epoch, sequence)
	if err != nil {
		err = p.certain(err)
	}
	return g, err
}

// NeedsVerification returns false if this broker leads the partition and the producer has an open transaction in
// this epoch.
func (p *Partition) NeedsVerification(producerID int64, epoch int16) bool {
	v := p.view.Load()
	return v.err != nil || !v.log.InTransaction(producerID, epoch)
}

// Marker ends a producer's transaction on a partition.
type Marker struct {
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	Commit           bool
	// Version2 is set if the coordinator bumped ProducerEpoch for this marker. The marker then cannot end a
	// transaction of the same epoch, which would be the producer's next one (KIP-1228).
	Version2 bool
}

// Append returns the marker for AppendInEpoch. It counts once the high watermark has passed NextOffset, which
// implies a flush by the whole ISR even with write.caching. A repeated marker may be reported as a duplicate.
func (m Marker) Append(nowMillis int64) storage.Append {
	return storage.Append{
		Batch: record.NewMarker(m.ProducerID, m.ProducerEpoch, record.Marker{Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch}, nowMillis),
		Rules: producers.Rules{Version2: m.Version2},
	}
}

// MarkerWrite is a marker for one partition, and the result.
type MarkerWrite struct {
	Partition *Partition
	Marker    Marker
	// Err is nil if the marker is committed. storage.ErrInvalidProducerEpoch and storage.ErrCoordinatorFenced are
	// final: a newer producer or coordinator has taken over. After any other error the marker can be retried.
	Err error
}

// WriteMarkers appends markers, with one write per partition, and waits until they are committed. Markers that
// are still waiting when ctx ends get ErrTimedOut, and may yet commit.
func WriteMarkers(ctx context.Context, nowMillis int64, writes []MarkerWrite) {
	byPartition := map[*Partition][]*MarkerWrite{}
	for i := range writes {
		w := &writes[i]
		byPartition[w.Partition] = append(byPartition[w.Partition], w)
	}
	results := make(markerResults, len(byPartition))
	n := new(Notifications)
	for p, list := range byPartition {
		appended, end := p.appendMarkers(list, nowMillis, n)
		if byPartition[p] = appended; len(appended) == 0 || p.Await(end, true, results) {
			delete(byPartition, p)
		}
	}
	n.Send()
	finish := func(p *Partition, err error) {
		for _, w := range byPartition[p] {
			w.Err = err
		}
		delete(byPartition, p)
	}
	for len(byPartition) > 0 {
		select {
		case r := <-results:
			finish(r.p, r.err)
		case <-ctx.Done():
			for p := range byPartition {
				if p.Cancel(results) > 0 { // otherwise its result is on the way
					finish(p, ErrTimedOut)
				}
			}
			ctx = context.WithoutCancel(ctx)
		}
	}
}

// appendMarkers sets the errors of the writes, and returns the others with the offset that they wait for.
func (p *Partition) appendMarkers(writes []*MarkerWrite, nowMillis int64, n *Notifications) (appended []*MarkerWrite, end int64) {
	batches := make([]storage.Append, len(writes))
	for i, w := range writes {
		batches[i] = w.Marker.Append(nowMillis)
	}
	err := p.CheckLeader(-1)
	if err == nil && !p.InSync() {
		err = ErrNotEnoughReplicas
	}
	if err == nil {
		err = p.AppendLeader(batches, n)
	}
	for i, w := range writes {
		if w.Err = batches[i].Err; w.Err == nil {
			w.Err = err
		}
		if w.Err == nil {
			appended, end = append(appended, w), max(end, NextOffset(&batches[i]))
		}
	}
	return appended, end
}

// markerResults is a Waiter with room for one result per partition.
type markerResults chan completion

// Reached implements Waiter.
func (c markerResults) Reached(p *Partition, _ int64, err error) Flusher {
	c <- completion{p: p, err: err}
	return nil
}
