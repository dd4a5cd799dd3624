package broker

import (
	"sync"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
)

// maxGaps is the size of one generation of sequenceGaps. An entry matters only for about one round trip.
const maxGaps = 4096

// sequenceGaps remembers the batches that were rejected because their partition was briefly unavailable, for example at the
// end of a move between disks. If the partition then serves again, the batches in flight behind them are out of order.
// librdkafka reacts to that error with a new producer epoch, which duplicates the unacknowledged batches of all its
// partitions.
type sequenceGaps struct {
	mu            sync.Mutex
	recent, older map[batchStart]bool // the successors of rejected batches
}

// batchStart identifies a batch of an idempotent producer.
type batchStart struct {
	topic               [16]byte
	producer            int64
	partition, sequence int32
	epoch               int16
}

// rejection returns the error to report for a batch that has failed with err. The successor of a rejected batch gets a
// retriable error, but only once, because the producer may have abandoned the rejected batch. p may be nil, and b invalid.
func (g *sequenceGaps) rejection(p *replica.Partition, b record.Batch, err error) error {
	if p == nil || len(b) < record.HeaderSize || b.ProducerID() < 0 {
		return err
	}
	at := batchStart{topic: p.TopicID, partition: p.Index, producer: b.ProducerID(), epoch: b.ProducerEpoch(), sequence: b.BaseSequence()}
	switch code(err) {
	case codeNotLeaderOrFollower, codeNotEnoughReplicas, codeKafkaStorageError, codeRequestTimedOut:
	case codeOutOfOrderSequence:
		if !g.take(at) {
			return err
		}
		err = replica.ErrNotLeader
	default:
		return err
	}
	at.sequence = record.AddSequence(b.LastSequence(), 1)
	g.add(at)
	return err
}

func (g *sequenceGaps) add(at batchStart) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.recent == nil || len(g.recent) >= maxGaps {
		g.recent, g.older = map[batchStart]bool{}, g.recent
	}
	g.recent[at] = true
}

func (g *sequenceGaps) take(at batchStart) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	found := g.recent[at] || g.older[at]
	delete(g.recent, at)
	delete(g.older, at)
	return found
}
