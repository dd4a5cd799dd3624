package coordinator

import (
	"errors"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// ErrRejected is what a Log wraps when its producer state rejects a transactional batch or a marker.
var ErrRejected = errors.New("the coordinator's log rejected the transactional write")

// Transaction ties a record to a producer's transaction. All records of a Result have the same one, or none.
type Transaction struct {
	ProducerID    int64
	ProducerEpoch int16
	// Marker is set if the record ends the transaction. It is then the only record of its Result, and has no key.
	Marker *record.Marker
	// Rules are what the log checks when it appends. Loaded records have none.
	Rules producers.Rules
}

// maxInFlight is the number of appended batches from which the shard leaves further events in its mailbox.
const maxInFlight = 256

// appendTransactional appends the records of a transactional result as a batch of their own, and returns that batch.
//
// Only the log knows whether the producer is fenced or its transaction has ended, so these records are appended before
// they are applied. Queued batches go first, to keep the log in the order of the events. Nothing waits for the batches
// in flight, so that concurrent transactions share a flush.
func (s *shard[M]) appendTransactional(res Result) (*batch, error) {
	for s.inFlight < len(s.batches) {
		if err := s.send(s.batches[s.inFlight]); err != nil {
			return nil, err
		}
	}
	b := &batch{position: s.position + 1, records: res.Records}
	if err := s.send(b); err != nil {
		return nil, err
	}
	s.position++
	s.batches = append(s.batches, b)
	s.index(res.Key, b)
	return b, nil
}
