package broker

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

func TestBatchesBehindARejectedOneAreRetriable(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic, c := b.replicated("orders").topicRef, b.dial()
		send := func(sequence int32) int16 {
			return one(t, produceTo(c, 9, produceOf(topic, acksLeader, batchOf(t, producer(7, 0, sequence), "a", "b")))).ErrorCode
		}
		wantEqual(t, "the first batch", send(0), codeNone)
		b.cutOff = true
		wantEqual(t, "while the leader does not serve", send(2), codeNotLeaderOrFollower)
		b.cutOff = false
		wantEqual(t, "the next batch in flight", send(4), codeNotLeaderOrFollower)
		wantEqual(t, "the one behind it", send(6), codeNotLeaderOrFollower)
		wantEqual(t, "a gap of the producer", send(20), codeOutOfOrderSequence)
		wantEqual(t, "a retry without its predecessor", send(4), codeOutOfOrderSequence)
		wantEqual(t, "retries in order", []int16{send(2), send(4), send(6), send(8)}, make([]int16, 4))
	})
}

func TestBatchesBehindAnUnverifiedOneAreRetriable(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		coordinator, topic, c := b.scriptCoordinator(), b.topicOf("t", 1), b.dial()
		send := func(sequence int32) int16 {
			return one(t, produceTo(c, 9, txnProduceOf(topic, txnBatchOf(t, 7, 0, sequence)))).ErrorCode
		}
		wantEqual(t, "the first transaction", send(0), codeNone)
		coordinator.end(topic, replica.Marker{ProducerID: 7, Commit: true})
		coordinator.results[0] = metadata.Errorf(codeCoordinatorLoadInProgress, "loading")
		wantEqual(t, "while the coordinator loads", send(1), codeNotEnoughReplicas)
		clear(coordinator.results)
		wantEqual(t, "the next batch in flight", send(2), codeNotLeaderOrFollower)
		wantEqual(t, "retries in order", []int16{send(1), send(2)}, make([]int16, 2))
	})
}

func TestABatchBehindAnExpiredOneIsRetriable(t *testing.T) {
	var g sequenceGaps
	p := new(replica.Partition)
	_ = g.rejection(p, batchOf(t, producer(7, 0, 1), "a"), errHeldTooLong)
	err := g.rejection(p, batchOf(t, producer(7, 0, 2), "b"), storage.ErrOutOfOrderSequence)
	wantEqual(t, "the code", code(err), codeNotLeaderOrFollower)
}

func TestSequenceGapsAreBounded(t *testing.T) {
	var g sequenceGaps
	p, batch := new(replica.Partition), record.Batch(batchOf(t, producer(7, 0, 0), "a"))
	for p.Index = range 3 * maxGaps {
		_ = g.rejection(p, batch, replica.ErrNotLeader)
	}
	_ = g.rejection(p, batch[:record.HeaderSize-1], replica.ErrNotLeader)
	wantEqual(t, "entries", len(g.recent)+len(g.older), 2*maxGaps)
}
