package coordinator

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/record"
)

// loadLimit bounds what a compressed batch of the log may decompress to.
const loadLimit = 64 << 20

// ReplayBatch calls add with the records of a batch from the offset start on, in the form that Machine.Apply expects.
func ReplayBatch(b record.Batch, start int64, add func(offset int64, r Record) error) error {
	base := b.BaseOffset()
	var txn *Transaction
	if b.IsTransactional() {
		txn = &Transaction{ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch()}
	}
	switch marker, ok, err := b.Marker(); {
	case err != nil:
		return fmt.Errorf("reading the coordinator log at offset %d: %w", base, err)
	case ok && txn != nil:
		txn.Marker = &marker
		return add(base, Record{Transaction: txn})
	case b.IsControl():
		return nil // compaction empties a marker only after all records of its transaction are gone
	}
	var refused error
	err := b.Walk(loadLimit, func(r record.Record) error {
		if offset := base + int64(r.OffsetDelta); offset >= start {
			refused = add(offset, Record{Key: r.Key, Value: r.Value, Transaction: txn})
		}
		return refused
	})
	if refused == nil && err != nil {
		err = fmt.Errorf("reading the coordinator log at offset %d: %w", base, err)
	}
	return err
}
