package binding

import (
	"cmp"
	"context"
	"errors"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

// This file reconciles the partitions of an imported cluster with Kafka's transaction log; see txn/imports.go.

// replayImported replays the part of a transaction log that Kafka wrote, and perhaps a few more batches. It returns
// the offset of the rest.
func replayImported(ctx context.Context, p *replica.Partition, epoch int32, o replica.Offsets, apply func(coordinator.Record) error) (int64, error) {
	if p.Topic != txn.Topic {
		return o.Start, nil
	}
	log, _, err := p.LeaderLog(epoch)
	if err != nil {
		return 0, logError(err)
	}
	if log.KafkaEnd() <= o.Start {
		return o.Start, nil
	}
	end, highWatermark := min(log.KafkaEnd(), o.End), p.HighWatermark()
	add := func(offset int64, r coordinator.Record) error {
		r.Imported, r.Position = offset < end, coordinator.Committed
		if offset >= highWatermark {
			r.Position = coordinator.Inherited
		}
		return apply(r)
	}
	return readRecords(ctx, p, o.Start, end, o.End, add)
}

// missingMarker returns the marker that a partition still needs for a transaction that Kafka has completed.
func (t *Transactions) missingMarker(p *replica.Partition, at *txnv1.Partition, m replica.Marker, period *txnv1.Period) (_ replica.Marker, needed bool, _ error) {
	log, _, err := p.LeaderLog(at.GetLeaderEpoch())
	if err != nil {
		return m, false, err
	}
	epoch := m.ProducerEpoch // of the transaction's records
	if m.Version2 {
		epoch--
	}
	// Records of another transaction are aborted: their outcome is unknown, and the producer's next commit would cover them.
	belong := true
	switch open, marker := log.ImportedTransaction(m.ProducerID); {
	case marker >= p.HighWatermark():
		return m, false, unavailable("the producer's last marker is not committed yet")
	case open == nil || open.Epoch > epoch:
		return m, false, nil
	case open.Epoch < epoch || m.Version2:
		belong = open.Epoch == epoch
	case open.LastTimestamp > period.GetEndMillis(): // the transaction log may have lost its tail
		if !open.LostTail {
			return m, false, nil
		}
		belong = false
	case m.Commit:
		after := at.GetAbortedMillis()
		if open.LostTail {
			after = max(after, cmp.Or(period.GetHistoryMillis(), period.GetStartMillis())-1)
		}
		if belong, err = writtenAfter(log, open, open.LastTimestamp, after, period.GetEndMillis(), period.GetEndMillis()); err != nil {
			return m, false, err
		}
	}
	msg := "writing missing marker of imported transaction"
	if m.Commit && !belong {
		msg, m.Commit = "aborting imported records whose marker was lost", false
	}
	t.o.Logger.Warn(msg, "topic", p.Topic, "partition", p.Index, "producer_id", m.ProducerID, "commit", m.Commit)
	return m, true, nil
}

// writtenAfter reports whether open records with a timestamp were written after the time millis, or that time is 0.
// Their timestamp may be an event time, so an earlier batch counts too: usually the previous marker, which has a
// broker's time. If compaction may have removed that marker before the time cleanedUntil, it is assumed.
func writtenAfter(log *storage.Log, open *producers.Unmarked, timestamp, millis, latest, cleanedUntil int64) (bool, error) {
	if millis == 0 || timestamp > millis {
		return true, nil
	}
	found, err := log.OffsetForTime(millis)
	if err != nil || found.Offset >= 0 && found.Offset < open.FirstOffset && found.Timestamp <= latest {
		return err == nil, err
	}
	// That lookup misses a marker that follows a timestamp beyond latest, or that is below the log start. Deleted markers
	// are no sign of a loss: Kafka Streams purges its repartition topics up to the open transaction.
	marked, known, err := log.MarkedSince(millis, cleanedUntil, open)
	return marked || !known && !open.LostTail, err
}

// checkRecords returns the error for the commit of an imported transaction, unless all partitions have records of it.
func (t *Transactions) checkRecords(ctx context.Context, of txn.Transaction, unchecked txn.UncheckedError) error {
	img := t.Image()
	byLeader := map[int32][]*txnv1.Partition{}
	for _, at := range unchecked.Partitions {
		topic := importedTopic(img, at.Topic)
		if topic == nil || img.Partition(topic.ID, at.Index) == nil {
			continue // deleted
		}
		p := topic.Partitions[at.Index]
		if p.Leader == metadata.NoLeader {
			return txn.ErrConcurrent
		}
		byLeader[p.Leader] = append(byLeader[p.Leader], &txnv1.Partition{
			TopicId: topic.ID[:], Index: at.Index, LeaderEpoch: p.LeaderEpoch,
			MarkedMillis: unchecked.Previous[at].EndMillis, AbortedMillis: unchecked.Previous[at].AbortedMillis[at],
		})
	}
	for leader, led := range byLeader {
		req := &txnv1.Request{
			ProducerId: of.ProducerID, ProducerEpoch: int32(of.ProducerEpoch), Partitions: led,
			Kind: &txnv1.Request_FindRecords{FindRecords: &txnv1.FindRecords{}},
		}
		for i, err := range t.call(ctx, leader, req) {
			if err == nil {
				continue
			}
			if !errors.Is(err, txn.ErrNotInTransaction) {
				return txn.ErrConcurrent
			}
			const msg = "rejecting commit of imported transaction whose records are missing"
			t.warnings.Warn(t.o.Logger, msg, msg, "transactional_id", of.ID, "topic", img.TopicByID(topicID(led[i])).Name, "partition", led[i].GetIndex())
			if !of.Version2 { // these clients may not know TRANSACTION_ABORTABLE
				return txn.ErrInvalidState
			}
			return err
		}
	}
	return nil
}

// importedTopic returns the topic that Kafka had under a name, or nil if it was deleted. An earlier import has not recorded which
// topics came from Kafka, so any topic of that name counts then.
func importedTopic(img *metadata.Image, name string) *metadata.Topic {
	if id := img.ImportedID(name); id != (metadata.ID{}) {
		return img.TopicByID(id)
	}
	return img.TopicByName(name)
}

// findRecords serves one partition of a FindRecords request.
func (t *Transactions) findRecords(ctx context.Context, req *txnv1.Request, at *txnv1.Partition) error {
	p, err := t.o.Replicas.ByID(topicID(at), at.GetIndex())
	if err != nil {
		return err
	}
	log, _, err := p.LeaderLog(at.GetLeaderEpoch())
	if err != nil {
		return err
	}
	if !log.InTransaction(req.GetProducerId(), int16(req.GetProducerEpoch())) {
		return txn.ErrNotInTransaction
	}
	open, _ := log.ImportedTransaction(req.GetProducerId())
	if open == nil {
		return nil
	}
	if aborted := at.GetAbortedMillis(); aborted != 0 {
		// The first batch decides, because the producer may have continued after records that lack their abort marker.
		first, _, err := log.BatchTimestamp(max(open.FirstOffset, log.LocalStart()), log.End())
		if err != nil {
			return err
		}
		// A compacted marker is not assumed, because a rejected commit loses nothing.
		if ok, err := writtenAfter(log, open, first, aborted, t.o.Clock.NowMillis(), 0); !ok {
			return cmp.Or(err, txn.ErrNotInTransaction)
		}
	}
	if !open.LostTail || at.GetMarkedMillis() == 0 {
		return nil
	}
	// If Kafka's part of the log ends before the previous marker was sent, the open records are an earlier transaction's.
	found, err := p.OffsetForTime(ctx, at.GetMarkedMillis())
	if err == nil && (found.Offset < 0 || found.Offset >= log.KafkaEnd()) {
		return txn.ErrNotInTransaction
	}
	return err
}
