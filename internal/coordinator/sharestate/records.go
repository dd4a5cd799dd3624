package sharestate

import (
	"fmt"
	"math"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/wire"
)

// The records are ShareSnapshotKey and ShareSnapshotValue of Kafka 4.4.
const (
	snapshotType = 0
	updateType   = 1 // see Update

	tagCompleted uint32 = 0
	// These are Chronik's own. A reader ignores the tags that it does not know.
	tagSequence   uint32 = 0x4348
	tagEpochBound uint32 = 0x4349
	tagReplaced   uint32 = 0x434a
	tagDueBelow   uint32 = 0x434b
	tagEpochs     uint32 = 0x434c

	keyBytes   = 24  // without the group id
	valueBytes = 104 // at most, without batches and epochs
	batchBytes = 20
	epochBytes = 12
)

// ParseKey decodes the key of a record. known is false for a record that is not a snapshot.
func ParseKey(b []byte) (key Key, known bool, err error) { return parseKey(b, snapshotType) }

func parseKey(b []byte, recordType int16) (key Key, known bool, err error) {
	r := wire.Reader{B: b}
	if r.Int16() != recordType {
		return Key{}, false, nil
	}
	key = Key{Group: string(r.String(false)), Topic: r.UUID(), Partition: r.Int32()}
	if err := r.Err(); err != nil {
		return Key{}, false, fmt.Errorf("key of a share state record: %w", err)
	}
	return key, true, nil
}

// ParseValue decodes the value of a snapshot.
func ParseValue(b []byte) (State, error) {
	var s State
	r := wire.ReadValue(b)
	s.SnapshotEpoch, s.StateEpoch, s.LeaderEpoch = r.Int32(), r.Int32(), r.Int32()
	s.StartOffset, s.CreateMillis, s.WriteMillis = readStartOffset(r), r.Int64(), r.Int64()
	s.Batches = readBatches(r)
	r.TaggedFields(func(tag uint32, field *wire.Reader) {
		switch tag {
		case tagSequence:
			s.Sequence = uint64(field.Int64())
		case tagEpochBound:
			s.EpochBound = field.Int32()
		case tagDueBelow:
			s.DueBelow = field.Int64()
		case tagEpochs:
			s.Epochs = readEpochs(field)
		case tagReplaced:
			s.Replaced = &Replaced{StartOffset: field.Int64(), LeaderEpoch: field.Int32()}
		}
	})
	err := r.Err()
	if err == nil {
		err = check(s.Snapshot)
	}
	if err != nil {
		return State{}, fmt.Errorf("value of a share snapshot: %w", err)
	}
	return s, nil
}

// readStartOffset accepts any negative offset of a reset in Kafka, which then delivers the log from its start.
func readStartOffset(r *wire.Reader) int64 {
	offset := r.Int64()
	if offset < delivery.NoOffset {
		return 0
	}
	return offset
}

func readBatches(r *wire.Reader) (batches []delivery.Batch) {
	if n := r.Array(true, batchBytes); n > 0 {
		batches = make([]delivery.Batch, n)
	}
	for i := range batches {
		batches[i] = delivery.Batch{First: r.Int64(), Last: r.Int64(), State: delivery.State(r.Int8()), Deliveries: r.Int16()}
		r.Tags(nil)
	}
	return batches
}

func writeBatches(w *wire.Writer, batches []delivery.Batch) {
	w.Array(len(batches))
	for _, b := range batches {
		w.Int64(b.First)
		w.Int64(b.Last)
		w.Int8(int8(b.State))
		w.Int16(b.Deliveries)
		w.Tags(0)
	}
}

func readEpochs(r *wire.Reader) (epochs []delivery.Epoch) {
	for range r.Array(true, epochBytes) {
		epochs = append(epochs, delivery.Epoch{Epoch: r.Int32(), Start: r.Int64()})
	}
	return epochs
}

// writeEpochs writes a tagged field, unless there are no epochs.
func writeEpochs(w *wire.Writer, epochs []delivery.Epoch) {
	if len(epochs) == 0 {
		return
	}
	w.Tag(tagEpochs, func(w *wire.Writer) {
		w.Array(len(epochs))
		for _, e := range epochs {
			w.Int32(e.Epoch)
			w.Int64(e.Start)
		}
	})
}

func writeCompleted(w *wire.Writer, offsets int64) {
	w.Tag(tagCompleted, func(w *wire.Writer) { w.Int32(int32(min(offsets, math.MaxInt32))) })
}

// check returns an error for a snapshot that a leader could not load.
func check(s delivery.Snapshot) error {
	if s.StartOffset < delivery.NoOffset {
		return fmt.Errorf("invalid start offset %d", s.StartOffset)
	}
	last := int64(-1)
	for _, b := range s.Batches {
		stored := b.State == delivery.Available || b.State == delivery.Archiving || b.State.Terminal()
		if !stored || b.First <= last || b.Last < b.First || b.Last == math.MaxInt64 || b.Deliveries < 0 {
			return fmt.Errorf("invalid or overlapping batch %+v", b)
		}
		last = b.Last
	}
	return nil
}

func tombstone(k Key) coordinator.Record { return coordinator.Record{Key: encodeKey(k, snapshotType)} }

func encodeKey(k Key, recordType int16) []byte {
	w := wire.Writer{B: make([]byte, 0, keyBytes+len(k.Group))}
	w.Int16(recordType)
	w.Int16(int16(len(k.Group)))
	w.B = append(w.B, k.Group...)
	w.UUID(k.Topic)
	w.Int32(k.Partition)
	return w.B
}

// Record returns the record that stores s for a key.
func (s *State) Record(k Key) coordinator.Record {
	w := wire.Writer{B: make([]byte, 0, valueBytes+batchBytes*len(s.Batches))}
	w.Int16(0) // the version
	w.Int32(s.SnapshotEpoch)
	w.Int32(s.StateEpoch)
	w.Int32(s.LeaderEpoch)
	w.Int64(s.StartOffset)
	w.Int64(s.CreateMillis)
	w.Int64(s.WriteMillis)
	writeBatches(&w, s.Batches)
	tags := 2 + min(len(s.Epochs), 1)
	if s.EpochBound != 0 {
		tags++
	}
	if s.Replaced != nil {
		tags++
	}
	if s.DueBelow != 0 {
		tags++
	}
	w.Tags(tags)
	writeCompleted(&w, s.Completed())
	w.Tag(tagSequence, func(w *wire.Writer) { w.Int64(int64(s.Sequence)) })
	if s.EpochBound != 0 {
		w.Tag(tagEpochBound, func(w *wire.Writer) { w.Int32(s.EpochBound) })
	}
	if s.Replaced != nil {
		w.Tag(tagReplaced, func(w *wire.Writer) {
			w.Int64(s.Replaced.StartOffset)
			w.Int32(s.Replaced.LeaderEpoch)
		})
	}
	if s.DueBelow != 0 {
		w.Tag(tagDueBelow, func(w *wire.Writer) { w.Int64(s.DueBelow) })
	}
	writeEpochs(&w, s.Epochs)
	r := tombstone(k)
	r.Value = w.B
	return r
}
