package sharestate

import (
	"errors"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/platform/memory"
)

// rig runs a machine as a shard would, with a compacted log that commits immediately.
type rig struct {
	t                   *testing.T
	m                   *Machine
	log                 map[string][]byte
	timer, topicDeleted bool
	resumed             int
	budget              memory.Budget
	mirror              Mirror

	state State // of the last reply
	err   error
}

var now coordinator.Now

func at(start int64) delivery.Snapshot { return delivery.Snapshot{StartOffset: start} }

func newRig(t *testing.T) *rig {
	r := &rig{t: t, log: map[string][]byte{}}
	r.failOver()
	return r
}

// failOver loads a new machine from the log, followed by more records.
func (r *rig) failOver(more ...coordinator.Record) {
	r.timer = false
	if r.m != nil {
		r.m.Unload()
	}
	r.m = New(Options{
		Budget: &r.budget, Exists: func(Key) bool { return !r.topicDeleted }, Resume: func(Key) { r.resumed++ },
		Mirror: func(Key) (Mirror, bool) { return r.mirror, r.mirror != Mirror{} },
	})
	for k, v := range r.log {
		r.apply(coordinator.Record{Key: []byte(k), Value: v})
	}
	for _, rec := range more {
		r.apply(rec)
	}
	r.expect(nil, r.m.Loaded(now))
}

func (r *rig) apply(rec coordinator.Record) {
	if err := r.m.Apply(rec); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) done(s State, err error) { r.state, r.err = s, err }

func (r *rig) expect(want error, res coordinator.Result) {
	r.t.Helper()
	r.err, r.timer = nil, r.timer || len(res.Timers) > 0
	for _, rec := range res.Records {
		r.apply(rec)
		r.log[string(rec.Key)] = rec.Value
	}
	for _, reply := range res.Replies {
		reply(nil)
	}
	if !errors.Is(r.err, want) || want != nil && len(res.Records) > 0 || coordinator.Size(res.Records) > 2*sweepBytes {
		r.t.Fatalf("got %v and %d records, want %v", r.err, len(res.Records), want)
	}
}

func (r *rig) sweep() {
	if r.timer {
		r.timer = false
		r.expect(nil, r.m.Expire(now, nil))
	}
}

func (r *rig) write(f Fence, start int64, batches ...delivery.Batch) coordinator.Result {
	return r.m.Write(now, key, f, delivery.Snapshot{StartOffset: start, Batches: batches}, r.done)
}

func (r *rig) wantStart(want int64) {
	r.t.Helper()
	if r.expect(nil, r.m.Describe(key, r.done)); r.state.StartOffset != want {
		r.t.Fatalf("the start offset is %d, want %d", r.state.StartOffset, want)
	}
}

func TestLeadersAreFenced(t *testing.T) {
	r := newRig(t)
	r.expect(ErrNotInitialized, r.m.Read(now, key, 0, r.done))
	r.expect(nil, r.m.Initialize(now, key, 0, at(delivery.NoOffset), r.done))
	r.expect(nil, r.m.Read(now, key, 4, r.done))
	r.expect(nil, r.write(Fence{LeaderEpoch: 4}, 10))
	r.expect(nil, r.m.Read(now, key, 5, r.done))
	r.failOver()
	r.expect(ErrFencedLeaderEpoch, r.write(Fence{LeaderEpoch: 4}, 20))
	r.expect(ErrFencedLeaderEpoch, r.write(Fence{LeaderEpoch: 6}, 20)) // it has not read
	r.expect(ErrFencedLeaderEpoch, r.m.Read(now, key, 4, r.done))
	r.wantStart(10)
	r.expect(nil, r.m.Initialize(now, key, 1, at(0), r.done))
	r.expect(ErrFencedLeaderEpoch, r.m.Read(now, key, 4, r.done))
}

func TestALateWriteIsDropped(t *testing.T) {
	r := newRig(t)
	r.expect(nil, r.m.Initialize(now, key, 0, at(0), r.done))
	r.expect(nil, r.write(Fence{Sequence: 2}, 20))
	r.failOver()
	r.expect(errSuperseded, r.write(Fence{Sequence: 1}, 10))
	r.expect(nil, r.write(Fence{Sequence: 2}, 20)) // a retry
	r.expect(nil, r.write(Fence{Sequence: 3}, 15)) // after a rollback
	r.wantStart(15)
}

func TestStateEpochs(t *testing.T) {
	r := newRig(t)
	r.expect(nil, r.m.Initialize(now, key, 1, at(0), r.done))
	r.expect(nil, r.write(Fence{StateEpoch: 1}, 10, delivery.Batch{First: 12, Last: 12, State: delivery.Archived}))
	r.expect(nil, r.m.Initialize(now, key, 1, at(0), r.done))
	r.wantStart(10)

	r.expect(nil, r.m.Initialize(now, key, 2, at(5), r.done))
	r.failOver()
	r.expect(ErrFencedStateEpoch, r.write(Fence{StateEpoch: 1}, 20))
	r.expect(ErrFencedStateEpoch, r.m.Initialize(now, key, 1, at(0), r.done))
	r.expect(ErrFencedStateEpoch, r.m.Delete(key, 1, r.done))
	if r.wantStart(5); len(r.state.Batches) > 0 {
		t.Errorf("the reset left %v", r.state.Batches)
	}

	r.expect(nil, r.m.Delete(key, 3, r.done))
	r.failOver()
	r.expect(ErrNotInitialized, r.write(Fence{StateEpoch: 2}, 20))
	r.expect(nil, r.m.Delete(key, 3, r.done))
}

func TestAResetKeepsTheAgreedOffset(t *testing.T) {
	r := newRig(t)
	r.expect(nil, r.m.Initialize(now, key, 0, at(10), r.done))
	for i, c := range []struct{ start, agreed int64 }{{90, 10}, {70, 10}, {5, 5}, {90, 5}} {
		start := delivery.Snapshot{StartOffset: c.start, Epochs: []delivery.Epoch{{Epoch: 2, Start: 70}}}
		r.expect(nil, r.m.Initialize(now, key, int32(i+1), start, r.done))
		r.failOver()
		r.wantStart(c.start)
		if r.state.Agreed() != c.agreed {
			t.Errorf("reset %d has stored %+v, want the agreed offset %d", i, r.state.Snapshot, c.agreed)
		}
	}
}

func TestAResetWithoutTheLeadersEpochs(t *testing.T) {
	type log = []delivery.Epoch // newest first; each ends at offset 100
	known := delivery.WithAgreed(log{{Epoch: 2, Start: 10}, {Epoch: 0, Start: 0}}, 5)
	lost, clean, same := log{{}}, log{{Epoch: 2, Start: 10}, {}}, log{{Epoch: 4, Start: 30}, {Epoch: 2, Start: 10}, {}}
	for name, c := range map[string]struct {
		old   delivery.Snapshot
		epoch int32 // of the reset to offset 50
		log   log
		want  int64
	}{
		"the log has the epoch":       {at(8), 4, same, 50},
		"the log lacks the epoch":     {at(8), 4, lost, 8},
		"a rewind":                    {at(70), 4, clean, 50},
		"a new group":                 {at(delivery.NoOffset), 4, clean, 50},
		"known epochs":                {delivery.Snapshot{StartOffset: 20, Epochs: known}, 2, lost, 10},
		"earlier epochs":              {delivery.Snapshot{StartOffset: 20, Epochs: known}, 4, clean, 20},
		"earlier epochs that it lost": {delivery.Snapshot{StartOffset: 20, Epochs: known}, 4, lost, 10},
	} {
		r := newRig(t)
		r.expect(nil, r.m.Initialize(now, key, 0, at(delivery.NoOffset), r.done))
		r.expect(nil, r.m.Write(now, key, Fence{}, c.old, r.done))
		reset := delivery.Snapshot{StartOffset: 50, EpochBound: c.epoch + 1, Epochs: delivery.UnknownEpochs(c.epoch)}
		r.expect(nil, r.m.Initialize(now, key, 1, reset, r.done))
		end, err := r.state.CommonEnd(func(epoch int32) (int32, int64, error) {
			end := int64(100)
			i := 0
			for ; c.log[i].Epoch > epoch; i++ {
				end = c.log[i].Start
			}
			return c.log[i].Epoch, end, nil
		})
		if got := r.state.Truncate(end).StartOffset; err != nil || got != c.want {
			t.Errorf("%s: the group starts at %d (%v), want %d", name, got, err, c.want)
		}
	}
}

// A record that cannot be loaded would take all share partitions of its shard offline.
func TestInvalidStateIsNotStored(t *testing.T) {
	r := newRig(t)
	r.expect(errGroupID, r.m.Initialize(now, Key{Group: strings.Repeat("g", 1<<15)}, 0, at(0), r.done))
	r.expect(nil, r.m.Initialize(now, key, 0, at(0), r.done))
	for i, res := range []coordinator.Result{
		r.write(Fence{}, -2),
		r.write(Fence{}, 0, delivery.Batch{First: 2, Last: 1}),
		r.write(Fence{}, 0, delivery.Batch{State: delivery.Acquired}),
		r.write(Fence{}, 0, delivery.Batch{Last: 1}, delivery.Batch{First: 1, Last: 2}),
	} {
		if res.Replies[0](nil); r.err == nil || len(res.Records) > 0 {
			t.Errorf("snapshot %d was accepted", i)
		}
	}
}

func TestStateOfDeletedTopicsIsRemoved(t *testing.T) {
	for name, notice := range map[string]func(*rig){
		"event":    func(r *rig) { r.expect(nil, r.m.TopicsDeleted(now)) },
		"failover": func(r *rig) { r.failOver() },
	} {
		r := newRig(t)
		for p := range int32(100) { // more than one sweep removes
			r.expect(nil, r.m.Initialize(now, Key{Group: strings.Repeat("g", 10_000), Partition: p}, 0, at(0), r.done))
		}
		r.sweep()
		r.topicDeleted = true
		for notice(r); r.timer; {
			r.sweep()
		}
		r.expect(ErrUnknownPartition, r.m.Initialize(now, key, 0, at(0), r.done))
		if r.failOver(); len(r.m.states) > 0 {
			t.Errorf("%s: %d states remain", name, len(r.m.states))
		}
	}
}

func TestLeadersAreRemindedOfDeadLetters(t *testing.T) {
	r := newRig(t)
	r.expect(nil, r.m.Initialize(now, key, 0, at(0), r.done))
	r.sweep()
	r.expect(nil, r.write(Fence{}, 0, delivery.Batch{State: delivery.Archiving}))
	r.sweep()
	r.sweep()
	r.failOver()
	r.sweep()
	r.expect(nil, r.write(Fence{}, 1))
	if r.sweep(); r.resumed != 3 || r.timer {
		t.Errorf("%d reminders, want 3; timer still set: %v", r.resumed, r.timer)
	}
}

func TestMemoryLimitRejectsOnlyNewState(t *testing.T) {
	r, other := newRig(t), Key{Group: "h"}
	r.expect(nil, r.m.Initialize(now, key, 0, at(0), r.done))
	r.budget.Limit = 2 * r.budget.Used()
	r.expect(nil, r.write(Fence{}, 0, delivery.Batch{State: delivery.Archiving}))
	r.failOver()
	r.expect(errNoRoom, r.m.Initialize(now, other, 0, at(0), r.done))
	r.expect(nil, r.m.Initialize(now, key, 1, at(5), r.done))
	r.expect(nil, r.m.Initialize(now, other, 0, at(0), r.done))
	r.expect(nil, r.m.Delete(key, 1, r.done))
	r.expect(nil, r.m.Delete(other, 1, r.done))
	if used := r.budget.Used(); used != 0 {
		t.Errorf("%d bytes remain charged", used)
	}
}

func TestTheCopiedStartOffsetIsKept(t *testing.T) {
	r := newRig(t)
	wantReplaced := func(want Replaced) {
		t.Helper()
		r.failOver()
		r.expect(nil, r.m.Describe(key, r.done))
		if got := r.state.Replaced; got == nil || *got != want {
			t.Fatalf("the state has replaced %+v, want %+v", got, want)
		}
	}
	r.mirror = Mirror{Copying: true, LeaderEpoch: 1}
	r.expect(nil, r.m.Initialize(now, key, 1, at(3), r.done))
	r.expect(nil, r.m.Initialize(now, key, 2, at(5), r.done))
	r.mirror = Mirror{LeaderEpoch: 2}
	r.expect(nil, r.m.Read(now, key, 2, r.done))
	r.expect(nil, r.write(Fence{StateEpoch: 2, LeaderEpoch: 2}, 10))
	r.expect(nil, r.m.Read(now, key, 3, r.done))
	wantReplaced(Replaced{StartOffset: 5, LeaderEpoch: 2})

	// The next drill starts with a reset.
	r.mirror = Mirror{Copying: true, LeaderEpoch: 5, TruncatedEpoch: 4}
	r.expect(nil, r.m.Initialize(now, key, 3, at(20), r.done))
	r.mirror = Mirror{LeaderEpoch: 6, TruncatedEpoch: 4}
	r.expect(nil, r.m.Initialize(now, key, 4, at(30), r.done))
	wantReplaced(Replaced{StartOffset: 20, LeaderEpoch: 6})

	r.expect(nil, r.m.Delete(key, 4, r.done))
	r.expect(nil, r.m.Initialize(now, key, 5, at(30), r.done))
	wantReplaced(Replaced{StartOffset: delivery.NoOffset, LeaderEpoch: 6})

	// The group's own progress does not become a copied offset in the next drill.
	r.mirror = Mirror{Copying: true, LeaderEpoch: 7, TruncatedEpoch: 7}
	r.expect(nil, r.m.Read(now, key, 7, r.done))
	r.mirror = Mirror{LeaderEpoch: 10, TruncatedEpoch: 7}
	r.expect(nil, r.m.Read(now, key, 10, r.done))
	wantReplaced(Replaced{StartOffset: delivery.NoOffset, LeaderEpoch: 8})

	r.mirror = Mirror{Copying: true, LeaderEpoch: 12, TruncatedEpoch: 11}
	r.expect(nil, r.m.Initialize(now, key, 6, at(40), r.done))
	r.expect(nil, r.m.Read(now, key, 12, r.done))
	wantReplaced(Replaced{StartOffset: 40, LeaderEpoch: 12})
}

// Kafka gives an idle group no state in an added partition, so the mirror has nothing to copy.
func TestADrillRemembersThatAnAddedPartitionStartsAtZero(t *testing.T) {
	for _, start := range []int64{0, delivery.NoOffset} {
		r := newRig(t)
		r.mirror = Mirror{LeaderEpoch: 2}
		r.expect(nil, r.m.Initialize(now, key, 1, at(start), r.done))
		if got := r.state.Replaced; got == nil || got.StartOffset != start {
			t.Errorf("a partition that starts at %d has replaced %+v", start, got)
		}
	}
}
