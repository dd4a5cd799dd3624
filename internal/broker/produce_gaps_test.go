package broker

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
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

func TestSequenceGapsAreBounded(t *testing.T) {
	var g sequenceGaps
	p, batch := new(replica.Partition), record.Batch(batchOf(t, producer(7, 0, 0), "a"))
	for p.Index = range 3 * maxGaps {
		_ = g.rejection(p, batch, replica.ErrNotLeader)
	}
	_ = g.rejection(p, batch[:record.HeaderSize-1], replica.ErrNotLeader)
	wantEqual(t, "entries", len(g.recent)+len(g.older), 2*maxGaps)
}
