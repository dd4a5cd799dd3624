package record

import (
	"encoding/binary"
	"fmt"
)

// The types of control records that end a transaction.
const (
	abortType  = 0
	commitType = 1
)

// Marker is the control record that ends a transaction.
type Marker struct {
	Commit           bool // false: abort
	CoordinatorEpoch int32
}

// NewMarker returns the control batch that ends a producer's transaction.
func NewMarker(producerID int64, producerEpoch int16, m Marker, timestamp int64) Batch {
	var key [4]byte   // version, type
	var value [6]byte // version, coordinator epoch
	if m.Commit {
		binary.BigEndian.PutUint16(key[2:], commitType)
	}
	binary.BigEndian.PutUint32(value[2:], uint32(m.CoordinatorEpoch))
	b := NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.Transactional, b.Control = producerID, producerEpoch, true, true
	b.Add(timestamp, key[:], value[:])
	batch, _ := b.Build() // one small uncompressed record cannot fail
	return batch
}

// Marker returns the transaction marker in a whole batch. ok is false for a data batch, and for a control batch
// that compaction has emptied: its outcome is unknown.
func (b Batch) Marker() (m Marker, ok bool, err error) {
	if !b.IsControl() {
		return m, false, nil
	}
	for r, err := range b.Records(len(b)) {
		if err != nil {
			return m, false, err
		}
		if len(r.Key) < 4 || len(r.Value) < 6 {
			return m, false, fmt.Errorf("%w: control record with a %d-byte key and a %d-byte value", ErrInvalidRecord, len(r.Key), len(r.Value))
		}
		kind := binary.BigEndian.Uint16(r.Key[2:])
		if kind != abortType && kind != commitType {
			return m, false, fmt.Errorf("%w: control record of type %d is not a transaction marker", ErrInvalidRecord, kind)
		}
		return Marker{Commit: kind == commitType, CoordinatorEpoch: int32(binary.BigEndian.Uint32(r.Value[2:]))}, true, nil
	}
	return m, false, nil
}

// AbortedTxn is an aborted transaction as a fetch response lists it. A read_committed consumer skips the
// producer's transactional batches from the offset First up to its next abort marker.
type AbortedTxn struct{ ProducerID, First int64 }
