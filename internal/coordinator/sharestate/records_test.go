package sharestate

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
)

var (
	key    = Key{Group: "g", Topic: metadata.ID{0xfb, 0xff}, Partition: 3}
	sample = State{
		SnapshotEpoch: 1, Fence: Fence{StateEpoch: 2, LeaderEpoch: 3, Sequence: 9}, CreateMillis: 5, WriteMillis: 6,
		Snapshot: delivery.Snapshot{StartOffset: 4, Batches: []delivery.Batch{{First: 7, Last: 8, State: delivery.Acknowledged, Deliveries: 1}}},
	}
)

// The classes of Kafka 4.4.0 produced the expected values.
func TestRecordsMatchKafka(t *testing.T) {
	r := sample.Record(key)
	for got, want := range map[string]string{
		hex.EncodeToString(r.Key):   "0000000167fbff000000000000000000000000000000000003",
		hex.EncodeToString(r.Value): "000000000001000000020000000300000000000000040000000000000005000000000000000602000000000000000700000000000000080200010002000400000002c88601080000000000000009",
		key.String():                "g:-_8AAAAAAAAAAAAAAAAAAA:3",
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if m := New(Options{}); m.Apply(r) != nil || !reflect.DeepEqual(m.states[key], sample) {
		t.Errorf("loaded %+v", m.states)
	}
}

func TestUnreadableRecords(t *testing.T) {
	m, r := New(Options{}), sample.Record(key)
	bad := []coordinator.Record{{Key: r.Key, Value: append([]byte{0, 1}, r.Value[2:]...)}}
	for n := range r.Key {
		bad = append(bad, coordinator.Record{Key: r.Key[:n], Value: r.Value})
	}
	for n := range r.Value {
		bad = append(bad, coordinator.Record{Key: r.Key, Value: r.Value[:n]})
	}
	for _, r := range bad {
		if m.Apply(r) == nil {
			t.Errorf("applied %x: %x", r.Key, r.Value)
		}
	}
	if err := m.Apply(coordinator.Record{Key: []byte{0, 9}, Value: []byte{1}}); err != nil || len(m.states) > 0 {
		t.Errorf("after a record of an unknown type: %v, %v", m.states, err)
	}
}

func FuzzRecord(f *testing.F) {
	r := sample.Record(key)
	f.Add(r.Key, r.Value)
	f.Fuzz(func(t *testing.T, k, v []byte) {
		first, second := New(Options{}), New(Options{})
		if first.Apply(coordinator.Record{Key: k, Value: v}) != nil {
			return
		}
		for key, s := range first.states {
			if len(s.Batches) == 0 { // an update can leave an empty slice, which a record does not distinguish from nil
				s.Batches = nil
				first.states[key] = s
			}
			if err := second.Apply(s.Record(key)); err != nil || !reflect.DeepEqual(first.states, second.states) {
				t.Errorf("%+v became %+v, error %v", first.states, second.states, err)
			}
		}
	})
}

func TestKafkasNegativeStartOffsetsLoad(t *testing.T) {
	for stored, want := range map[int64]int64{-2: 0, delivery.NoOffset: delivery.NoOffset} {
		start := delivery.Snapshot{StartOffset: stored}
		m, state, update := New(Options{}), State{Snapshot: start}, Update{Snapshot: start}
		for _, r := range []coordinator.Record{state.Record(key), update.record(key, &state)} {
			err := m.Apply(r)
			if got := m.states[key].StartOffset; err != nil || got != want {
				t.Errorf("the start offset %d loads as %d, want %d; error %v", stored, got, want, err)
			}
		}
	}
}
