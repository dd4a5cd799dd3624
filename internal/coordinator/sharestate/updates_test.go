package sharestate

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/wire"
)

func update(leaderEpoch int32, start int64, b delivery.Batch) coordinator.Record {
	var w wire.Writer
	w.Int16(0)
	w.Int32(0)
	w.Int32(leaderEpoch)
	w.Int64(start)
	w.Array(1)
	w.Int64(b.First)
	w.Int64(b.Last)
	w.Int8(int8(b.State))
	w.Int16(b.Deliveries)
	w.Tags(0)
	w.Tags(0)
	return coordinator.Record{Key: encodeKey(key, updateType), Value: w.B}
}

func TestUpdatesBecomeASnapshot(t *testing.T) {
	r := newRig(t)
	r.expect(nil, r.m.Initialize(now, key, 3, delivery.Snapshot{EpochBound: 1}, r.done))
	r.failOver(
		update(4, 2, delivery.Batch{First: 0, Last: 5, State: delivery.Available, Deliveries: 1}),
		update(-1, -1, delivery.Batch{First: 4, Last: 7, State: delivery.Acknowledged, Deliveries: 1}),
	)
	r.sweep()
	r.failOver() // the rig's log does not have the updates

	r.wantStart(2)
	want := []delivery.Batch{
		{First: 2, Last: 3, State: delivery.Available, Deliveries: 1},
		{First: 4, Last: 7, State: delivery.Acknowledged, Deliveries: 1},
	}
	if s := r.state; !slices.Equal(s.Batches, want) || s.Fence != (Fence{StateEpoch: 3, LeaderEpoch: 4}) || s.EpochBound != 0 {
		t.Errorf("the state is %+v", s)
	}
}

func TestEpochsAreStored(t *testing.T) {
	m, s := New(Options{}), sample
	s.Epochs = []delivery.Epoch{{Epoch: 3, Start: 7}, {Epoch: 1, Start: 2}}
	if err := m.Apply(s.Record(key)); err != nil || !reflect.DeepEqual(m.states[key], s) {
		t.Errorf("loaded %+v, error %v", m.states, err)
	}
	for _, epochs := range [][]delivery.Epoch{{{Epoch: 4, Start: 9}}, nil} {
		u := Update{Snapshot: delivery.Snapshot{StartOffset: delivery.NoOffset, Epochs: epochs}}
		if err := m.Apply(u.record(key, &s)); err != nil || !slices.Equal(m.states[key].Epochs, epochs) {
			t.Errorf("an update with the epochs %v leaves %+v, error %v", epochs, m.states, err)
		}
	}
}

func TestATruncatedUpdateFailsTheLoad(t *testing.T) {
	whole := update(0, 0, delivery.Batch{})
	for n := range whole.Value {
		if err := newRig(t).m.Apply(coordinator.Record{Key: whole.Key, Value: whole.Value[:n]}); err == nil {
			t.Errorf("accepted %d bytes", n)
		}
	}
}

func TestMergeDecidesEachOffset(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	random := func() (batches []delivery.Batch) {
		for first := rng.Int64N(4); rng.IntN(5) > 0; {
			b := delivery.Batch{First: first, Last: first + rng.Int64N(6), State: delivery.State(2 * rng.IntN(3)), Deliveries: int16(1 + rng.IntN(2))}
			batches, first = append(batches, b), b.Last+1+rng.Int64N(2)
		}
		return batches
	}
	ranks := func(from int64, batches []delivery.Batch) map[int64]int {
		ranks := map[int64]int{}
		for _, b := range batches {
			for offset := max(from, b.First); offset <= b.Last; offset++ {
				ranks[offset] = max(ranks[offset], 10*int(b.Deliveries)+int(b.State))
			}
		}
		return ranks
	}
	for range 2000 {
		from, a, b := rng.Int64N(8)-1, random(), random()
		amended := delivery.Snapshot{StartOffset: from, Batches: slices.Clone(a)}
		update := delivery.Snapshot{StartOffset: delivery.NoOffset, Batches: b}
		predicted := amended.CompletedAfter(update)
		amended.Amend(update)
		if predicted != amended.Completed() {
			t.Fatalf("%d completed offsets were predicted for %v", predicted, amended)
		}
		got := amended.Batches
		if check(delivery.Snapshot{Batches: got}) != nil || !maps.Equal(ranks(0, got), ranks(from, slices.Concat(a, b))) {
			t.Fatalf("from offset %d on, %v and %v merge to %v", from, a, b, got)
		}
	}
}

// Each merge allocates, and can move the rest of the snapshot.
func TestNearbyChangesOfALargeSnapshotShareAMerge(t *testing.T) {
	var large, changes, want []delivery.Batch
	for i := range int64(3000) {
		failed := delivery.Batch{First: 3 * i, Last: 3*i + 1, Deliveries: 1}
		large = append(large, failed)
		if i%1000 < 300 {
			accepted := delivery.Batch{First: 3 * i, Last: 3 * i, State: delivery.Acknowledged, Deliveries: 2}
			changes, want = append(changes, accepted), append(want, accepted)
			failed.First++
		}
		want = append(want, failed)
	}
	var s delivery.Snapshot
	allocations := testing.AllocsPerRun(1, func() {
		s = delivery.Snapshot{Batches: slices.Clone(large)}
		s.Amend(delivery.Snapshot{Batches: changes})
	})
	if equal := slices.Equal(s.Batches, want); !equal || allocations > 100 {
		t.Errorf("%d changes took %v allocations; the result is correct: %t", len(changes), allocations, equal)
	}
}

func TestALeadersUpdatesAreFencedAndReplayed(t *testing.T) {
	r := newRig(t)
	r.expect(nil, r.m.Initialize(now, key, 3, delivery.Snapshot{DueBelow: 9}, r.done))
	r.failOver()
	r.wantStart(0)
	if r.state.DueBelow != 9 {
		t.Fatalf("the state is %+v", r.state)
	}
	snapshot := r.state.Record(key)
	changes := delivery.Snapshot{StartOffset: 2, EpochBound: 1, Batches: []delivery.Batch{{First: 4, Last: 4, State: delivery.Archiving, Deliveries: 1}}}
	fence := Fence{StateEpoch: 3, Sequence: 7}
	r.expect(ErrFencedStateEpoch, r.m.Amend(key, Fence{StateEpoch: 2, Sequence: 7}, changes, r.done))
	amended := r.m.Amend(key, fence, changes, r.done)
	r.expect(nil, amended)

	replayed := newRig(t)
	replayed.apply(snapshot)
	replayed.apply(amended.Records[0])
	for _, r := range []*rig{r, replayed} {
		r.expect(errSuperseded, r.write(Fence{StateEpoch: 3, Sequence: 6}, 0))
		r.wantStart(2)
		if s := r.state; !reflect.DeepEqual(s.Snapshot, changes) || s.Fence != fence {
			t.Errorf("the state is %+v", s)
		}
	}
}

func TestAnUpdateCountsAllCompletedOffsetsForKafka(t *testing.T) {
	r := newRig(t)
	stored := delivery.Snapshot{Batches: []delivery.Batch{
		{First: 0, Last: 0, State: delivery.Available, Deliveries: 1},
		{First: 1, Last: 4, State: delivery.Archived},
		{First: 5, Last: 6, State: delivery.Available, Deliveries: 1},
		{First: 7, Last: 9, State: delivery.Archived},
	}}
	r.expect(nil, r.m.Initialize(now, key, 0, stored, r.done))
	changes := delivery.Snapshot{StartOffset: 5, Batches: []delivery.Batch{
		{First: 0, Last: 0, State: delivery.Acknowledged, Deliveries: 2},
		{First: 6, Last: 6, State: delivery.Acknowledged, Deliveries: 2},
	}}
	value := wire.ReadValue(r.m.Amend(key, Fence{Sequence: 1}, changes, r.done).Records[0].Value)
	value.Int32() // the snapshot epoch
	value.Int32() // the leader epoch
	value.Int64() // the start offset
	readBatches(value)
	completed := int32(-1)
	value.TaggedFields(func(tag uint32, field *wire.Reader) {
		if tag == 0 {
			completed = field.Int32()
		}
	})
	if completed != 4 || value.Err() != nil {
		t.Errorf("the update counts %d completed offsets, want 4; error: %v", completed, value.Err())
	}
}

func TestALeadersUpdatesCauseNoSnapshots(t *testing.T) {
	r := newRig(t)
	r.expect(nil, r.m.Initialize(now, key, 0, at(0), r.done))
	rejected := delivery.Snapshot{Batches: []delivery.Batch{{First: 4, Last: 4, State: delivery.Archiving, Deliveries: 1}}}
	r.expect(nil, r.m.Amend(key, Fence{Sequence: 1}, rejected, r.done))
	if res := r.m.Expire(now, nil); len(res.Records) > 0 || r.resumed != 1 {
		t.Errorf("the sweep has written %d records, and resumed the dead letters %d times", len(res.Records), r.resumed)
	}
}

// Updates can double the batches of the leader's snapshot. A read stores them all in one record, whose size is limited.
func TestAnAmendedStateIsStoredNoLargerThanTheLeadersSnapshot(t *testing.T) {
	stored := delivery.Snapshot{Batches: []delivery.Batch{{State: delivery.Available, Deliveries: 1}}}
	var changes delivery.Snapshot
	for offset := int64(1); offset < 100; offset += 2 {
		changes.Batches = append(changes.Batches,
			delivery.Batch{First: offset, Last: offset, State: delivery.Acknowledged, Deliveries: 1},
			delivery.Batch{First: offset + 1, Last: offset + 1, State: delivery.Archived})
	}
	others := []delivery.Batch{
		{First: 102, Last: 102, State: delivery.Acknowledged, Deliveries: 2}, // 101 is in flight
		{First: 103, Last: 103, State: delivery.Archiving, Deliveries: 1},
	}
	changes.Batches = append(changes.Batches, others...)
	want := append([]delivery.Batch{stored.Batches[0], {First: 1, Last: 100, State: delivery.Archived}}, others...)
	for name, store := range map[string]func(r *rig, snapshot, update coordinator.Record){
		"a read": func(r *rig, _, _ coordinator.Record) { r.expect(nil, r.m.Read(now, key, 0, r.done)) },
		"a repeated initialization": func(r *rig, _, _ coordinator.Record) {
			r.expect(nil, r.m.Initialize(now, key, 0, stored, r.done))
		},
		"a load": func(r *rig, snapshot, update coordinator.Record) {
			r.failOver(snapshot, update)
			r.sweep()
		},
	} {
		r := newRig(t)
		r.expect(nil, r.m.Initialize(now, key, 0, stored, r.done))
		snapshot, amended := r.state.Record(key), r.m.Amend(key, Fence{Sequence: 1}, changes, r.done)
		r.expect(nil, amended)
		store(r, snapshot, amended.Records[0])
		s, err := ParseValue(r.log[string(snapshot.Key)])
		if err != nil || !slices.Equal(s.Batches, want) {
			t.Errorf("%s stores %v, want %v; error: %v", name, s.Batches, want, err)
		}
	}
}
