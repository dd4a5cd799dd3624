package replica

import (
	"cmp"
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
	if err := p.writable(v, AnyEpoch); err != nil {
		return nil, err
	}
	g, err := v.log.Guard(producerID, epoch, sequence)
	if err != nil {
		err = p.retriableIfSuperseded(err)
	}
	return g, err
}

// NeedsVerification reports whether a transactional batch must be verified with the transaction coordinator. It
// returns false only if this broker leads the partition and the producer has an open transaction in the given
// producer epoch.
func (p *Partition) NeedsVerification(producerID int64, epoch int16) bool {
	v := p.view.Load()
	return v.err != nil || !v.log.InTransaction(producerID, epoch)
}

// inheritsTransactionLocked reports whether a transaction that was open at this leader's election still lacks a
// committed marker.
func (p *Partition) inheritsTransactionLocked() bool {
	start := p.lead.epochStart
	return p.log.LastStable(max(p.hw.Load(), start)) < start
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
	// Overrides, if positive, is a coordinator epoch that does not fence this marker; see producers.Rules.
	Overrides int32
}

// Rules returns the checks for the marker's batch.
func (m Marker) Rules() producers.Rules {
	return producers.Rules{Version2: m.Version2, Overrides: m.Overrides}
}

// Append returns the marker as a batch for Partition.Write. The marker takes effect once the high watermark has
// reached the batch's NextOffset, which implies a flush by the whole ISR even with write.caching. A repeated
// marker may be reported as a duplicate.
func (m Marker) Append(nowMillis int64) storage.Append {
	return storage.Append{
		Batch: record.NewMarker(m.ProducerID, m.ProducerEpoch, record.Marker{Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch}, nowMillis),
		Rules: m.Rules(),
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
	pending := make(map[*Partition]PendingWrite, len(byPartition))
	for p, list := range byPartition {
		batches := make([]storage.Append, len(list))
		for i, w := range list {
			batches[i] = w.Marker.Append(nowMillis)
		}
		write, err := p.Write(AnyEpoch, batches)
		for i, w := range list {
			w.Err = cmp.Or(batches[i].Err, err)
		}
		if err == nil {
			pending[p] = write
		}
	}
	for p, write := range pending {
		err := write.Wait(ctx)
		for _, w := range byPartition[p] {
			w.Err = cmp.Or(w.Err, err)
		}
	}
}
