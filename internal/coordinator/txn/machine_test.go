package txn

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

const commit, rollBack = true, false

func TestTransaction(t *testing.T) {
	for _, version2 := range []bool{v1, v2} {
		for _, outcome := range []bool{commit, rollBack} {
			r := newRig(t)
			p := r.init("a")
			if p.Epoch != 0 {
				t.Fatalf("a new id has epoch %d", p.Epoch)
			}
			r.ok(r.add("a", p, version2, p1))
			r.ok(r.add("a", p, !version2, p0, p1)) // the EndTxn request alone selects the rules
			records := len(r.log)
			if r.ok(r.add("a", p, version2, p0)); len(r.log) != records {
				t.Error("adding a partition again wrote a record")
			}
			after := p
			if version2 {
				after = next(p)
			}
			r.returns(r.end("a", p, version2, outcome), after)
			want := []*Markers{{ID: "a", Producer: after, CoordinatorEpoch: 1, Commit: outcome, Version2: version2, Partitions: Partitions{p0, p1}}}
			if !reflect.DeepEqual(r.written, want) {
				t.Errorf("got markers %+v, want %+v", r.written[0], want[0])
			}
			if md := r.m.metadata("a"); md.State.open() || !md.State.endedWith(outcome) || len(md.Partitions) > 0 {
				t.Errorf("the transaction ended as %+v", md)
			}
		}
	}
}

func TestDecisionCommitsBeforeAnswerAndMarkers(t *testing.T) {
	r := newRig(t)
	p := r.init("a")
	r.ok(r.add("a", p, v2, p0))
	r.holdCommits, r.holdMarkers = true, true
	first, repeated := r.end("a", p, v2, commit), r.end("a", p, v2, commit)
	r.m.Committed(r.position - 1)
	if first.done || repeated.done || len(r.markers) > 0 {
		t.Fatalf("before the commit: answers %+v and %+v, %d markers", first, repeated, len(r.markers))
	}
	r.commit()
	r.returns(first, next(p))
	r.returns(repeated, next(p))
	if len(r.markers) != 1 {
		t.Fatalf("got %d sets of markers", len(r.markers))
	}
}

func TestMarkersOutliveTheReply(t *testing.T) {
	r := newRig(t)
	p := r.init("a")
	r.ok(r.add("a", p, v2, p0))
	r.holdCommits = true
	a := r.end("a", p, v2, commit)
	r.replies[0](coordinator.ErrTimedOut)
	r.replies, r.holdCommits = nil, false
	r.fails(a, coordinator.ErrTimedOut)
	r.commit()
	r.isIn("a", CompleteCommit)
}

func TestTakeoverResumesMarkers(t *testing.T) {
	for _, inherited := range []bool{false, true} {
		r := newRig(t)
		p := r.init("a")
		r.ok(r.add("a", p, v2, p0))
		r.holdCommits, r.holdMarkers = inherited, true
		r.end("a", p, v2, commit)
		old := append([]*Markers(nil), r.markers...)
		r.takeOver()
		if inherited {
			if len(r.markers) > 0 {
				t.Fatal("markers were sent for a decision that may still be truncated")
			}
			r.commit()
		}
		for _, m := range old {
			r.run(r.m.MarkersWritten(r.now, m))
		}
		r.isIn("a", PrepareCommit)
		if len(r.markers) != 1 || r.markers[0].CoordinatorEpoch != 2 || !r.markers[0].Commit || !r.markers[0].Version2 {
			t.Fatalf("got markers %+v", r.markers)
		}
		r.writeMarkers()
		r.isIn("a", CompleteCommit)
	}
}

func TestNextTransactionWaitsForMarkers(t *testing.T) {
	r := newRig(t)
	p := r.init("a")
	r.ok(r.add("a", p, v2, p0))
	r.holdMarkers = true
	p = r.ok(r.end("a", p, v2, commit))

	early := r.add("a", p, v2, p0)
	r.advance(maxWait - time.Millisecond)
	late, later := r.add("a", p, v2, p1), r.add("a", p, v2, Partition{"u", 0})
	if early.done {
		t.Fatalf("got %+v while the markers are pending", early)
	}
	r.advance(time.Millisecond)
	r.fails(early, ErrConcurrent)

	before := r.position
	r.writeMarkers()
	r.ok(late)
	r.ok(later)
	if r.position != before+1 {
		t.Errorf("completing and starting took %d batches, want 1", r.position-before)
	}
	if got := r.m.metadata("a").Partitions; !reflect.DeepEqual(got, Partitions{p1, {"u", 0}}) {
		t.Errorf("the next transaction has %v", got)
	}
	r.advance(timeout - time.Millisecond)
	r.isIn("a", Ongoing)
}

func TestWaitingRequestsAreBoundedAndReleased(t *testing.T) {
	r := newRig(t)
	p := r.init("a")
	r.ok(r.add("a", p, v1, p0))
	r.holdMarkers = true
	r.ok(r.end("a", p, v1, commit))
	var waiting []*answer
	for range maxWaiting {
		waiting = append(waiting, r.add("a", p, v1, p0))
	}
	r.fails(r.add("a", p, v1, p0), ErrConcurrent)
	r.takeOver()
	for _, a := range waiting {
		r.fails(a, coordinator.ErrNotCoordinator)
	}
}

func TestRepeatedEndGetsTheFirstAnswer(t *testing.T) {
	for _, epoch := range []int16{5, lastEpoch} {
		for _, first := range []bool{v1, v2} {
			for _, outcome := range []bool{commit, rollBack} {
				r := newRig(t)
				p := Producer{7, epoch}
				r.seed("a", p)
				r.ok(r.add("a", p, first, p0))
				r.holdMarkers = true
				want := r.ok(r.end("a", p, first, outcome))
				for _, step := range []func(){func() {}, r.takeOver, r.writeMarkers, r.takeOver} {
					step()
					records := len(r.log)
					r.returns(r.end("a", p, first, outcome), want)
					r.returns(r.end("a", p, v1, outcome), want) // Flink, restored from a checkpoint
					r.fails(r.end("a", p, first, !outcome), ErrInvalidState)
					if len(r.log) != records {
						t.Fatal("a repetition wrote a record")
					}
				}
			}
		}
	}
}

func TestVersion2RepeatsCommitOfVersion1(t *testing.T) {
	r := newRig(t)
	p := r.init("a")
	r.ok(r.add("a", p, v1, p0))
	r.ok(r.end("a", p, v1, commit))
	r.returns(r.end("a", p, v2, commit), next(p))
	r.returns(r.end("a", p, v2, commit), next(p))
	if len(r.written) != 1 {
		t.Errorf("got %d sets of markers", len(r.written))
	}
}

func TestLateRequestsMissTheNextTransaction(t *testing.T) {
	r := newRig(t)
	old := r.init("a")
	r.ok(r.add("a", old, v2, p0))
	p := r.ok(r.end("a", old, v2, commit))
	r.rejects(func() *answer { return r.add("a", old, v2, p0) }, ErrFenced)
	r.ok(r.add("a", p, v2, p0))
	r.rejects(func() *answer { return r.end("a", old, v2, commit) }, ErrFenced)
	r.rejects(func() *answer { return r.end("a", old, v2, rollBack) }, ErrFenced)
	r.rejects(func() *answer { return r.initAs("a", old) }, ErrFenced)
	r.isIn("a", Ongoing)
}

func TestAbortWithoutTransactionBumpsTheEpoch(t *testing.T) {
	r := newRig(t)
	p := r.init("a")
	for range 2 {
		r.returns(r.end("a", p, v2, rollBack), next(p))
		r.returns(r.end("a", p, v2, rollBack), next(p))
		r.rejects(func() *answer { return r.add("a", p, v2, p0) }, ErrFenced)
		p = next(p)
	}
	r.isIn("a", CompleteAbort)
}

func TestInitFences(t *testing.T) {
	r := newRig(t)
	zombie := r.init("a")
	r.ok(r.add("a", zombie, v1, p0))
	r.holdMarkers = true
	successor := r.initAs("a", NoProducer)
	if successor.done || len(r.markers) != 1 || r.markers[0].Commit || r.markers[0].Producer != next(zombie) {
		t.Fatalf("got %+v and markers %+v", successor, r.markers)
	}
	for _, step := range []func(){func() {}, r.writeMarkers, r.takeOver} {
		step()
		for _, version2 := range []bool{v1, v2} {
			r.rejects(func() *answer { return r.add("a", zombie, version2, p1) }, ErrFenced)
			r.rejects(func() *answer { return r.end("a", zombie, version2, commit) }, ErrFenced)
			r.rejects(func() *answer { return r.end("a", zombie, version2, rollBack) }, ErrFenced)
		}
		r.rejects(func() *answer { return r.initAs("a", zombie) }, ErrFenced)
	}
	r.returns(successor, next(next(zombie)))
}

func TestInitRenumbersBelowTheFloor(t *testing.T) {
	for _, version2 := range []bool{v1, v2} {
		r := newRig(t)
		old := r.init("a")
		r.ok(r.add("a", old, version2, p0))
		r.floor, r.nextID = 5000, 5000

		// The running producer commits, and keeps its id when it requests an epoch.
		old = r.ok(r.end("a", old, version2, commit))
		r.returns(r.initAs("a", old), next(old))
		r.returns(r.initAs("a", old), next(old))
		old = next(old)
		r.ok(r.add("a", old, version2, p0))

		successor := r.init("a")
		if last := r.written[len(r.written)-1]; successor != (Producer{5001, 0}) || last.Commit || last.Producer != next(old) {
			t.Fatalf("got producer %v after the markers %+v", successor, last)
		}
		r.takeOver()
		r.rejects(func() *answer { return r.add("a", old, version2, p1) }, ErrFenced)
		r.rejects(func() *answer { return r.end("a", old, version2, commit) }, ErrFenced)
		r.rejects(func() *answer { return r.initAs("a", old) }, ErrFenced)
		r.returns(r.initAs("a", NoProducer), next(successor))
	}
}

func TestInitOfTheSameProducer(t *testing.T) {
	for _, ongoing := range []bool{false, true} {
		r := newRig(t)
		p := r.init("a")
		if ongoing {
			r.ok(r.add("a", p, v1, p0))
		}
		r.returns(r.initAs("a", p), next(p))
		r.takeOver()
		r.returns(r.initAs("a", p), next(p))
		r.isIn("a", Empty)
		r.init("a")
		r.rejects(func() *answer { return r.initAs("a", next(p)) }, ErrFenced)
	}
}

func TestCommitAfterTimeoutIsFenced(t *testing.T) {
	for _, epoch := range []int16{5, lastEpoch} {
		r := newRig(t)
		p := Producer{7, epoch}
		r.seed("a", p)
		r.ok(r.add("a", p, v2, p0))
		r.advance(timeout / 2)
		r.ok(r.add("a", p, v2, p1)) // does not extend the timeout
		r.advance(timeout/2 - time.Millisecond)
		r.isIn("a", Ongoing)
		r.holdMarkers = true
		r.advance(time.Millisecond)
		r.isIn("a", PrepareAbort)
		for _, step := range []func(){func() {}, r.takeOver, r.writeMarkers, r.takeOver} {
			step()
			r.rejects(func() *answer { return r.end("a", p, v2, commit) }, ErrFenced)
			r.rejects(func() *answer { return r.end("a", p, v1, commit) }, ErrFenced)
			r.rejects(func() *answer { return r.end("a", p, v1, rollBack) }, ErrFenced)
		}
	}
}

// Each path must lead to a usable identity, also when it starts at the last epoch and when it is repeated.
func TestNextIdentity(t *testing.T) {
	timeOut := func(r *rig) { r.advance(timeout) }
	paths := map[string]struct {
		before     func(r *rig)
		request    func(r *rig, p Producer) *answer
		repeatable bool
	}{
		"commit":          {nil, func(r *rig, p Producer) *answer { return r.end("a", p, v2, commit) }, true},
		"abort":           {nil, func(r *rig, p Producer) *answer { return r.end("a", p, v2, rollBack) }, true},
		"own init":        {nil, func(r *rig, p Producer) *answer { return r.initAs("a", p) }, true},
		"fencing":         {nil, func(r *rig, _ Producer) *answer { return r.initAs("a", NoProducer) }, false},
		"timeout, abort":  {timeOut, func(r *rig, p Producer) *answer { return r.end("a", p, v2, rollBack) }, true},
		"timeout, init":   {timeOut, func(r *rig, p Producer) *answer { return r.initAs("a", p) }, true},
		"timeout, fences": {timeOut, func(r *rig, _ Producer) *answer { return r.initAs("a", NoProducer) }, false},
		"version 1, init": {
			func(r *rig) { r.ok(r.end("a", r.m.metadata("a").Producer, v1, commit)) },
			func(r *rig, p Producer) *answer { return r.initAs("a", p) }, true,
		},
	}
	for name, path := range paths {
		for _, epoch := range []int16{5, lastEpoch - 1, lastEpoch} {
			t.Run(fmt.Sprint(name, "/", epoch), func(t *testing.T) {
				r := newRig(t)
				old := Producer{7, epoch}
				r.seed("a", old)
				r.ok(r.add("a", old, v2, p0))
				if path.before != nil {
					path.before(r)
				}
				p := r.ok(path.request(r, old))
				if p.Epoch > lastEpoch || p.ID == old.ID && p.Epoch <= old.Epoch || p.ID != old.ID && p.Epoch != 0 {
					t.Fatalf("%v is followed by %v", old, p)
				}
				if m := r.written[0]; m.Producer.ID != old.ID || m.Version2 && m.Producer != next(old) {
					t.Errorf("the markers of %v have %v", old, m.Producer)
				}
				if r.takeOver(); path.repeatable {
					r.returns(path.request(r, old), p)
				}
				r.rejects(func() *answer { return r.add("a", old, v2, p0) }, ErrFenced)
				r.ok(r.add("a", p, v2, p0))
				r.ok(r.end("a", p, v2, commit))
			})
		}
	}
}

func TestRotatedProducerWaitsForMarkers(t *testing.T) {
	r := newRig(t)
	old := Producer{7, lastEpoch}
	r.seed("a", old)
	r.ok(r.add("a", old, v2, p0))
	r.holdMarkers = true
	p := r.ok(r.end("a", old, v2, commit))
	a := r.add("a", p, v2, p0)
	r.writeMarkers()
	r.returns(a, p)
}

func TestBadRequests(t *testing.T) {
	r := newRig(t)
	p := r.init("a")
	initWith := func(id string, d time.Duration) func() *answer {
		return func() *answer { return r.send(Init{ID: id, Timeout: d, Producer: NoProducer, UnusedID: 1}) }
	}
	r.rejects(initWith("", timeout), ErrInvalidID)
	r.rejects(initWith(strings.Repeat("x", math.MaxInt16+1), timeout), ErrInvalidID)
	r.rejects(initWith("a", 0), ErrInvalidTimeout)
	r.rejects(initWith("a", -time.Millisecond), ErrInvalidTimeout)
	r.rejects(initWith("a", r.o.MaxTimeout+time.Millisecond), ErrInvalidTimeout)
	r.rejects(func() *answer { return r.initAs("a", Producer{p.ID + 1, 0}) }, ErrFenced)
	for _, version2 := range []bool{v1, v2} {
		r.rejects(func() *answer { return r.end("a", p, version2, commit) }, ErrInvalidState)
		r.rejects(func() *answer { return r.end("b", p, version2, commit) }, ErrProducerIDMapping)
		r.rejects(func() *answer { return r.add("b", p, version2, p0) }, ErrProducerIDMapping)
		r.rejects(func() *answer { return r.add("a", NoProducer, version2, p0) }, ErrProducerIDMapping)
		r.rejects(func() *answer { return r.add("a", next(p), version2, p0) }, ErrFenced)
	}
	r.rejects(func() *answer { return r.end("a", p, v1, rollBack) }, ErrInvalidState)
	many := make([]Partition, r.o.MaxEventBytes/partitionBytes)
	for i := range many {
		many[i] = Partition{"t", int32(i)}
	}
	r.rejects(func() *answer { return r.add("a", p, v1, many...) }, ErrTooManyPartitions)
	r.ok(initWith(strings.Repeat("x", math.MaxInt16), r.o.MaxTimeout)())
}

func TestVerifyAnswersFromCommittedState(t *testing.T) {
	r := newRig(t)
	p := r.init("a")
	var got Partitions
	var result error
	unanswered := errors.New("unanswered")
	verify := func(p Producer) {
		got, result = nil, unanswered
		r.run(r.m.Verify(Transaction{"a", p.ID, p.Epoch, v1}, func(s Partitions, err error) { got, result = s, err }))
	}
	check := func(want Partitions, wantErr error) {
		t.Helper()
		if !reflect.DeepEqual(got, want) || !errors.Is(result, wantErr) {
			t.Fatalf("got %v and %v, want %v and %v", got, result, want, wantErr)
		}
	}
	verify(p)
	check(nil, nil)
	r.isIn("a", Empty)
	r.holdCommits, r.holdMarkers = true, true
	r.add("a", p, v1, p0)
	verify(p)
	check(nil, unanswered)
	r.commit()
	check(Partitions{p0}, nil)
	verify(next(p))
	check(nil, ErrFenced)
	r.holdCommits = false
	r.ok(r.end("a", p, v1, commit))
	verify(p)
	check(nil, ErrConcurrent)
	r.writeMarkers()
	verify(p)
	check(nil, nil)
}

func TestTimeoutSurvivesTakeover(t *testing.T) {
	const hour = 3_600_000
	tests := map[string]struct {
		jumpBefore, jumpAfter int64 // of the wall clock, around the start of the transaction
		restart               bool  // the new coordinator's node has started since
		updated               bool  // a partition is added just before the takeover
		elapsed, left         time.Duration
	}{
		"steady clock":            {elapsed: 40 * time.Second, left: 20 * time.Second},
		"another node":            {restart: true, elapsed: 40 * time.Second, left: 20 * time.Second},
		"recently updated":        {updated: true, elapsed: 40 * time.Second, left: 20 * time.Second},
		"almost over":             {elapsed: timeout - time.Second, left: takeoverGrace},
		"jump forward":            {jumpAfter: hour, elapsed: 40 * time.Second, left: 20 * time.Second},
		"jump back":               {jumpAfter: -hour, elapsed: 40 * time.Second, left: timeout},
		"writer's clock set back": {jumpBefore: -hour, jumpAfter: hour, restart: true, elapsed: 40 * time.Second, left: 20 * time.Second},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.now.Millis += tc.jumpBefore
			producer := r.init("a")
			r.ok(r.add("a", producer, v2, p0))
			r.now.Millis += tc.jumpAfter
			r.advance(tc.elapsed)
			if tc.updated {
				r.ok(r.add("a", producer, v2, p1))
			}
			if tc.restart {
				r.o.Started = r.now
			}
			r.takeOver()
			r.advance(tc.left - time.Millisecond)
			r.isIn("a", Ongoing)
			r.advance(time.Millisecond)
			r.isIn("a", CompleteAbort)
		})
	}
}

func TestANewCoordinatorAbortsTransactionsInReversedPartitions(t *testing.T) {
	r := newRig(t)
	reversed, other := r.init("reversed"), r.init("other")
	r.ok(r.add("reversed", reversed, v2, p0, p1))
	r.ok(r.add("other", other, v2, p1))
	r.o.Reversed = func(p Partition) bool { return p == p0 }
	r.takeOver()
	r.fails(r.end("reversed", reversed, v2, commit), ErrFenced)
	r.ok(r.end("other", other, v2, commit))
}
