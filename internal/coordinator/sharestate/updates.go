package sharestate

import (
	"cmp"
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Update is Kafka's ShareUpdateValue, which amends the last snapshot. Chronik writes it only while many records
// are in backoff.
type Update struct {
	LeaderEpoch int32  // -1 if unchanged
	Sequence    uint64 // 0 if Kafka has written the record
	// Snapshot has the batches that have changed. Its start offset is delivery.NoOffset if unchanged. Kafka
	// writes no epoch bound, and may have amended an exported snapshot with records of later epochs.
	delivery.Snapshot
}

// ParseUpdateKey is ParseKey for an update record.
func ParseUpdateKey(b []byte) (key Key, known bool, err error) { return parseKey(b, updateType) }

// ParseUpdate decodes the value of an update record.
func ParseUpdate(b []byte) (Update, error) {
	var u Update
	r := wire.ReadValue(b)
	r.Int32() // the epoch of the amended snapshot
	u.LeaderEpoch, u.StartOffset, u.Batches = r.Int32(), readStartOffset(r), readBatches(r)
	r.TaggedFields(func(tag uint32, field *wire.Reader) {
		switch tag {
		case tagSequence:
			u.Sequence = uint64(field.Int64())
		case tagEpochBound:
			u.EpochBound = field.Int32()
		case tagEpochs:
			u.Epochs = readEpochs(field)
		}
	})
	if err := cmp.Or(r.Err(), check(u.Snapshot)); err != nil {
		return Update{}, fmt.Errorf("value of a share update: %w", err)
	}
	return u, nil
}

// record returns the record that amends the state of a key. After an export, Kafka computes the lag from the count of
// completed offsets in the last record.
func (u *Update) record(k Key, amended *State) coordinator.Record {
	w := wire.Writer{B: make([]byte, 0, valueBytes+batchBytes*len(u.Batches))}
	w.Int16(0) // the version
	w.Int32(amended.SnapshotEpoch)
	w.Int32(u.LeaderEpoch)
	w.Int64(u.StartOffset)
	writeBatches(&w, u.Batches)
	w.Tags(3 + min(len(u.Epochs), 1))
	writeCompleted(&w, amended.CompletedAfter(u.Snapshot))
	w.Tag(tagSequence, func(w *wire.Writer) { w.Int64(int64(u.Sequence)) })
	w.Tag(tagEpochBound, func(w *wire.Writer) { w.Int32(u.EpochBound) })
	writeEpochs(&w, u.Epochs)
	return coordinator.Record{Key: encodeKey(k, updateType), Value: w.B}
}

// Amend is Write for the changes since the leader's previous write, which must have succeeded. A repetition changes
// nothing. The state that done receives has only its fence.
func (m *Machine) Amend(key Key, f Fence, changes delivery.Snapshot, done Done) coordinator.Result {
	s, err := m.writable(key, f)
	if err = cmp.Or(err, check(changes)); err != nil {
		return reject(key, err, done)
	}
	u := Update{LeaderEpoch: f.LeaderEpoch, Sequence: f.Sequence, Snapshot: changes}
	res := respond(key, func(err error) { done(State{Fence: f}, err) }, u.record(key, &s))
	if hasDeadLetters(changes) {
		res.Timers = m.sweepAfter(SweepInterval)
	}
	return res
}

// applyUpdate merges an update record into its key's state. The sweep after a load stores the result as a snapshot.
// Later updates come from a leader, which decides when a snapshot is worth its size.
func (m *Machine) applyUpdate(r coordinator.Record) error {
	key, known, err := ParseUpdateKey(r.Key)
	if !known || r.Value == nil {
		return err
	}
	u, err := ParseUpdate(r.Value)
	if err != nil {
		return fmt.Errorf("share partition %q: %w", key, err)
	}
	s, found := m.states[key]
	if !found {
		s.StartOffset = delivery.NoOffset
	}
	m.set(key, nil) // before the batches change in place
	s.Amend(u.Snapshot)
	s.LeaderEpoch, s.Sequence = max(s.LeaderEpoch, u.LeaderEpoch), max(s.Sequence, u.Sequence)
	m.set(key, &s)
	if !m.loaded {
		m.amended[key] = true
	}
	return nil
}
