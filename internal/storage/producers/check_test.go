package producers

import (
	"errors"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

// errDuplicate stands for a batch that is in the log already.
var errDuplicate = errors.New("duplicate")

func transactional(t testing.TB, id int64, epoch int16, sequence int32) record.Batch {
	t.Helper()
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = id, epoch, sequence, true
	b.Add(0, nil, []byte("value"))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

func abort(id int64, epoch int16, coordinatorEpoch int32) record.Batch {
	return record.NewMarker(id, epoch, record.Marker{CoordinatorEpoch: coordinatorEpoch}, 0)
}

func commit(id int64, epoch int16) record.Batch {
	return record.NewMarker(id, epoch, record.Marker{Commit: true}, 0)
}

// expect appends a batch if the rules allow it, and compares the result.
func (l *log) expect(t testing.TB, want error, b record.Batch, rules Rules) {
	t.Helper()
	_, duplicate, err := l.Check(b, rules)
	if duplicate {
		err = errDuplicate
	}
	if err == nil {
		b.SetBaseOffset(l.end)
		var c Change
		c, err = l.Stage(b, rules, 0)
		l.Confirm(&c)
		l.end = b.LastOffset() + 1
	}
	if !errors.Is(err, want) {
		t.Fatalf("producer %d, epoch %d, sequence %d: %v, want %v", b.ProducerID(), b.ProducerEpoch(), b.BaseSequence(), err, want)
	}
}

func (l *log) guarded(t testing.TB, id int64, epoch int16, sequence int32) Rules {
	t.Helper()
	g, err := l.Guard(id, epoch, sequence)
	if err != nil {
		t.Fatal(err)
	}
	return Rules{Guard: g}
}

// open appends a verified batch.
func (l *log) open(t testing.TB, id int64, epoch int16, sequence int32) {
	t.Helper()
	l.expect(t, nil, transactional(t, id, epoch, sequence), l.guarded(t, id, epoch, sequence))
}

// restart replaces the state with its snapshot.
func (l *log) restart(t testing.TB) {
	t.Helper()
	var err error
	if l.State, err = Decode(l.Encode()); err != nil {
		t.Fatal(err)
	}
}

func TestTransactionRules(t *testing.T) {
	v1, v2 := Rules{}, Rules{Version2: true}
	for name, test := range map[string]func(*testing.T, *log){
		"only the first batch needs a guard": func(t *testing.T, l *log) {
			l.expect(t, ErrInvalidTxnState, transactional(t, 1, 0, 0), v1)
			l.expect(t, ErrInvalidTxnState, transactional(t, 1, 0, 0), l.guarded(t, 2, 0, 0))
			l.expect(t, ErrInvalidTxnState, transactional(t, 1, 1, 0), l.guarded(t, 1, 0, 0))
			l.open(t, 1, 0, 0)
			l.expect(t, nil, transactional(t, 1, 0, 1), v1)
			l.expect(t, nil, abort(1, 0, 0), v1)
			l.expect(t, ErrInvalidTxnState, transactional(t, 1, 0, 2), v1)
		},
		"a batch of an ended transaction is no retry": func(t *testing.T, l *log) {
			l.open(t, 1, 0, 0)
			l.expect(t, errDuplicate, transactional(t, 1, 0, 0), v1)
			l.expect(t, nil, commit(1, 0), v1)
			l.expect(t, ErrOutOfOrderSequence, transactional(t, 1, 0, 0), l.guarded(t, 1, 0, 0))
			l.open(t, 1, 0, 1)
			l.expect(t, ErrOutOfOrderSequence, transactional(t, 1, 0, 0), v1)
			l.restart(t)
			l.expect(t, errDuplicate, transactional(t, 1, 0, 1), v1)
		},
		"a marker voids the guard of its producer": func(t *testing.T, l *log) {
			one, two := l.guarded(t, 1, 0, 0), l.guarded(t, 2, 0, 0)
			l.expect(t, nil, abort(1, 0, 0), v1)
			l.expect(t, ErrInvalidTxnState, transactional(t, 1, 0, 0), one)
			l.expect(t, nil, transactional(t, 2, 0, 0), two)
			l.open(t, 1, 0, 0)
		},
		"the previous transaction's marker voids no guard": func(t *testing.T, l *log) {
			l.open(t, 1, 0, 0)
			next := l.guarded(t, 1, 1, 0)
			l.expect(t, nil, abort(1, 0, 0), v1)
			l.expect(t, nil, abort(1, 1, 0), v2)
			l.expect(t, nil, abort(1, 1, 1), v2) // repeated by a new coordinator
			l.expect(t, nil, transactional(t, 1, 1, 0), next)
		},
		"a marker voids a guard even if the producer is forgotten": func(t *testing.T, l *log) {
			rules := l.guarded(t, 1, 0, 0)
			l.expect(t, nil, abort(1, 0, 0), v1)
			l.Expire(1)
			l.expect(t, ErrInvalidTxnState, transactional(t, 1, 0, 0), rules)
		},
		"a guard does not outlive the state": func(t *testing.T, l *log) {
			rules := l.guarded(t, 1, 0, 0)
			l.restart(t)
			l.expect(t, ErrStaleGuard, transactional(t, 1, 0, 0), rules)
		},
		"no plain batch inside a transaction": func(t *testing.T, l *log) {
			l.open(t, 1, 0, 0)
			l.expect(t, ErrInvalidTxnState, produced(t, 1, 0, 1, 1), v1)
			l.expect(t, nil, abort(1, 0, 0), v1)
			l.expect(t, nil, produced(t, 1, 0, 1, 1), v1)
		},
		"in version 2 an unknown producer starts with sequence 0": func(t *testing.T, l *log) {
			for range 3 {
				rules := l.guarded(t, 1, 4, 5)
				rules.Version2 = true
				l.expect(t, ErrOutOfOrderSequence, transactional(t, 1, 4, 5), rules)
			}
		},
		"no batch overtakes one whose verification failed": func(t *testing.T, l *log) {
			l.guarded(t, 1, 0, 0)
			for range 3 {
				l.expect(t, ErrOutOfOrderSequence, transactional(t, 1, 0, 1), l.guarded(t, 1, 0, 1))
			}
			l.open(t, 1, 0, 0)
		},
		"in version 1 a sequence continues after a marker whose batches are gone": func(t *testing.T, l *log) {
			l.expect(t, nil, commit(1, 0), v1)
			l.restart(t)
			l.expect(t, ErrFirstBatchMissing, transactional(t, 1, 0, 7), l.guarded(t, 1, 0, 7))
			l.open(t, 1, 0, 7)
			l.expect(t, ErrOutOfOrderSequence, transactional(t, 1, 0, 9), v1)
		},
		"no batch overtakes the first one after a marker": func(t *testing.T, l *log) {
			l.expect(t, nil, abort(1, 0, 0), v1)
			l.guarded(t, 1, 0, 0)
			l.expect(t, nil, abort(1, 0, 1), v1) // repeated by a new coordinator
			for range 3 {
				l.expect(t, ErrOutOfOrderSequence, transactional(t, 1, 0, 1), l.guarded(t, 1, 0, 1))
			}
			l.open(t, 1, 0, 0)
		},
		"a marker fences older epochs": func(t *testing.T, l *log) {
			l.open(t, 1, 0, 0)
			l.expect(t, nil, abort(1, 1, 0), v2)
			l.expect(t, ErrInvalidProducerEpoch, transactional(t, 1, 0, 1), v2)
			l.expect(t, ErrInvalidProducerEpoch, abort(1, 0, 0), v1)
			if _, err := l.Guard(1, 0, 1); !errors.Is(err, ErrInvalidProducerEpoch) {
				t.Errorf("guard of the old epoch: %v", err)
			}
			l.expect(t, ErrOutOfOrderSequence, transactional(t, 1, 1, 1), l.guarded(t, 1, 1, 1))
		},
		"a repeated marker succeeds": func(t *testing.T, l *log) {
			l.open(t, 1, 0, 0)
			l.expect(t, nil, abort(1, 1, 3), v2)
			l.restart(t)
			next := l.guarded(t, 1, 1, 0)
			l.expect(t, errDuplicate, abort(1, 1, 3), v2)
			l.expect(t, nil, transactional(t, 1, 1, 0), next)

			l.open(t, 2, 0, 0)
			l.expect(t, nil, abort(2, 0, 3), v1)
			l.expect(t, nil, abort(2, 0, 3), v1)
		},
		"an older coordinator is fenced": func(t *testing.T, l *log) {
			l.expect(t, nil, abort(1, 1, 3), v2)
			l.expect(t, nil, abort(1, 1, 4), v2)
			l.restart(t)
			l.expect(t, ErrCoordinatorFenced, abort(1, 1, 3), v2)
			l.expect(t, ErrCoordinatorFenced, abort(1, 2, 3), v1)
		},
		"a late marker does not end the next transaction": func(t *testing.T, l *log) {
			l.open(t, 1, 0, 0)
			l.expect(t, nil, abort(1, 1, 0), v2)
			l.open(t, 1, 1, 0)
			l.expect(t, ErrInvalidProducerEpoch, abort(1, 1, 0), v2)
			l.expect(t, nil, abort(1, 2, 0), v2)
		},
		"a coordinator overrides only the epoch that it names": func(t *testing.T, l *log) {
			l.expect(t, nil, abort(1, 0, 1000), v1)
			l.expect(t, CoordinatorFencedError{1000}, abort(1, 0, 3), Rules{Overrides: 999})
			l.expect(t, nil, abort(1, 0, 3), Rules{Overrides: 1000})
			l.expect(t, nil, abort(1, 0, 4), v1)
			l.expect(t, CoordinatorFencedError{4}, abort(1, 0, 3), Rules{Overrides: 1000})
		},
		"a later epoch can only abort a transaction without a marker": func(t *testing.T, l *log) {
			l.open(t, 1, 0, 0)
			l.expect(t, ErrLostMarker, transactional(t, 1, 1, 0), l.guarded(t, 1, 1, 0))
			l.expect(t, ErrLostMarker, commit(1, 1), v1)
			l.expect(t, ErrLostMarker, commit(1, 2), v2)
			l.expect(t, nil, abort(1, 2, 0), v2)
			l.open(t, 1, 2, 0)
			l.expect(t, nil, commit(1, 3), v2)
		},
		"in version 1 no transaction continues across a lost tail": func(t *testing.T, l *log) {
			l.open(t, 1, 0, 0)
			l.open(t, 2, 0, 0)
			l.LostTail(l.end)
			l.expect(t, nil, transactional(t, 2, 0, 1), v2)
			l.expect(t, ErrLostMarker, transactional(t, 1, 0, 1), v1)
			l.expect(t, nil, commit(1, 0), v1)
			l.open(t, 1, 0, 1)
			l.expect(t, nil, transactional(t, 1, 0, 2), v1)
		},
		"a transaction in the last epoch can end": func(t *testing.T, l *log) {
			l.open(t, 1, math.MaxInt16, 0)
			l.expect(t, nil, abort(1, math.MaxInt16, 0), v2)
		},
	} {
		t.Run(name, func(t *testing.T) { test(t, &log{State: New()}) })
	}
}

// A marker of version 2 leaves its producer without batches, which must not make it look idle.
func TestLimitKeepsProducersWithARecentMarker(t *testing.T) {
	l := &log{State: New()}
	l.open(t, 1, 0, 0)
	for id := int64(2); id <= 17; id++ {
		l.append(t, produced(t, id, 0, 0, 1))
	}
	l.expect(t, nil, abort(1, 1, 0), Rules{Version2: true})
	l.restart(t)
	l.Limit(16)
	if all := l.All(); len(all) != 14 || all[0].ProducerID != 1 {
		t.Errorf("left: %+v", all)
	}
}

func TestLastStableMatchesAModel(t *testing.T) {
	type span struct{ first, marker int64 }
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 1))
		l := &log{State: New()}
		var spans []*span
		open := map[int64]*span{}
		watermark := int64(0)
		for range 300 {
			id := rng.Int64N(int64(1 + seed%12))
			if s := open[id]; s != nil {
				s.marker = l.end
				delete(open, id)
				l.expect(t, nil, abort(id, 0, 0), Rules{})
			} else {
				open[id] = &span{l.end, math.MaxInt64}
				spans = append(spans, open[id])
				l.expect(t, nil, transactional(t, id, 0, 0), Rules{Guard: l.guarded(t, id, 0, 0).Guard, Unsequenced: true})
			}
			if rng.IntN(20) == 0 {
				l.restart(t)
			}
			if rng.IntN(8) == 0 {
				watermark += rng.Int64N(l.end - watermark + 1)
				l.Transactions().Release(watermark)
			}
			at := watermark + rng.Int64N(l.end-watermark+1)
			want := at
			for _, s := range spans {
				if s.marker >= at {
					want = min(want, s.first)
				}
			}
			if got := l.Transactions().LastStable(at); got != want {
				t.Fatalf("seed %d: the last stable offset at %d is %d, want %d", seed, at, got, want)
			}
		}
	}
}
