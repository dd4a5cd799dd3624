package group

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
)

func TestShareJoinReceivesItsAssignment(t *testing.T) {
	r := newShareRig(t)
	a := r.worker("a", "u").step()
	r.want([]any{a, r.starts("u"), r.starts("t"), r.status()}, "[{u2} [-1 -1] [none none none none] share Stable]")
	r.want(r.worker("b", "u").step(), "{u1}") // it does not wait for a release
	r.do(r.m.ShareHeartbeat(r.when(), a.step().request(), func(a ConsumerAnswer) {
		r.want([]any{a.Err, a.Interval, a.Assignment == nil}, "[<nil> 4s true]")
	}))
	r.view.setTopic("u", 3)
	r.want([]any{r.work(50, a), r.starts("u")}, "[[{u3}] [-1 -1 0]]")
}

// Kafka fails to load a share group that follows an offset of the same name without that tombstone.
func TestAShareGroupStartsWithAClassicTombstone(t *testing.T) {
	joined, reset := newShareRig(t), newShareRig(t)
	joined.worker("a", "u").step()
	reset.reset("u", 0, 5)
	for _, r := range []*shareRig{joined, reset} {
		key, err := ParseKey(r.log[0].Key)
		r.want([]any{err, key.Group, key.Kind == KeyGroup, r.log[0].Value == nil}, "[<nil> g true true]")
	}
}

func TestOnlyInitializedPartitionsAreAssigned(t *testing.T) {
	r := newShareRig(t)
	attempts := 0
	r.intercept = func(op ledger.Op, run func() error) error {
		if op.Partition != 2 {
			return run()
		}
		attempts++
		return coordinator.ErrUnavailable
	}
	a := r.worker("a", "t").step()
	r.want(r.work(11, a), "[{t3}]")
	r.want(attempts, "5") // after 0, 1, 3, 7 and 11 s
	r.intercept = nil
	r.reload(coordinator.ErrNotCoordinator)
	r.want([]any{r.work(1, a), r.starts("t")}, "[[{t4}] [-1 -1 -1 -1]]")
}

func TestShareJoinDoesNotWaitLongForState(t *testing.T) {
	r := newShareRig(t)
	r.holdJobs = true
	a := r.worker("a", "t").step()
	slow := r.jobs
	r.jobs = nil
	r.live(2)
	r.want([]any{a.waiting, a.err, a}, "[false <nil> {}]")
	r.jobs = slow
	r.want(r.work(1, a), "[{t4}]")
}

func TestShareStateChangesOnlyAfterItsIntentCommits(t *testing.T) {
	r := newShareRig(t)
	r.worker("a", "u").step().stop()
	var result error
	res := r.m.Delete(r.when(), "g", func(err error) { result = err })
	r.take(coordinator.Result{Records: res.Records})
	attempt := res.Then[0](r.when())
	attempt.Replies[0](coordinator.ErrTimedOut)
	r.do(coordinator.Result{Calls: attempt.Calls})
	r.wantErr(result, ErrStateUnavailable)
	r.want(r.starts("u"), "[-1 -1]")
}

func TestNewCoordinatorFinishesShareAdministration(t *testing.T) {
	for want, request := range map[string]func(*shareRig) *error{
		"[[-1 7] 6 1]":      func(r *shareRig) *error { return r.reset("u", 1, 7) },
		"[[none none] 4 1]": func(r *shareRig) *error { return r.deleteOffsets("u") },
		"[[none none] 0 0]": (*shareRig).deleteGroup,
	} {
		r := newShareRig(t)
		a := r.worker("a", "t", "u").step()
		r.wantErr(*request(r), ErrNonEmptyGroup)
		a.stop()
		r.holdJobs, r.intercept = true, unreachable
		result := request(r)
		r.reload(coordinator.ErrNotCoordinator)
		r.wantErr(*result, coordinator.ErrNotCoordinator)
		r.live(10)
		r.intercept = nil
		r.live(5)
		r.want([]any{r.starts("u"), len(r.states), len(r.m.groups)}, want)
	}
}

func TestShareJoinDuringAdministration(t *testing.T) {
	r := newShareRig(t)
	r.worker("a", "t", "u").step().stop()
	r.intercept = unreachable
	r.wantErr(*r.reset("t", 0, 7), ErrStateUnavailable)
	r.wantErr(*r.deleteOffsets("u"), ErrStateUnavailable)
	r.wantErr(*r.reset("u", 0, 7), ErrDeletingState)
	b := r.worker("b", "t", "u")
	r.want(r.work(5, b), "[{t3}]")
	r.intercept = nil
	r.want([]any{r.work(5, b), r.starts("t"), r.starts("u")}, "[[{t4 u2}] [7 -1 -1 -1] [-1 -1]]")

	b.stop()
	r.intercept = unreachable
	r.wantErr(*r.deleteGroup(), ErrStateUnavailable)
	c := r.worker("c", "t").step()
	r.wantErr(c.err, ErrDeletingState)
	r.intercept = nil
	r.want([]any{r.work(5, c), r.starts("t"), r.starts("u")}, "[[{t4}] [-1 -1 -1 -1] [none none]]")
}

func TestOverlappingResets(t *testing.T) {
	r := newShareRig(t)
	r.holdJobs = true
	first, second := r.reset("u", 0, 7), r.reset("u", 0, 8)
	r.runJobs()
	r.want([]any{*first, *second, r.starts("u"), r.status()}, "[<nil> <nil> [8 0] share Empty]")
}

// Leaders discard their cached state when they see another state epoch.
func TestStateEpochsAreNotReused(t *testing.T) {
	r := newShareRig(t)
	r.jumped = time.Duration(r.start.UnixNano())
	var last int32
	rises := func() {
		t.Helper()
		r.reset("u", 0, 7)
		r.live(2)
		state := r.states[r.key("u", 0)]
		r.want([]any{state.epoch > last, state.start}, "[true 7]")
		last = state.epoch
	}
	rises()
	rises()
	r.deleteGroup()
	r.log = compactLog(r.log, len(r.log), false)
	r.reload(nil)
	rises()

	r.deleteGroup()
	last += 1000 // a delayed request of a coordinator with a fast clock has left state behind
	r.states[r.key("u", 0)] = storedState{epoch: last}
	rises()
	r.deleteGroup()
	rises()
}

func TestEmptyShareGroupKeepsStateUntilItsTopicIsDeleted(t *testing.T) {
	r := newShareRig(t)
	r.worker("a", "t", "u").step().stop()
	r.advance(2 * r.o.Retention)
	topics := func() int { return len(r.m.shareGroup("g").ledger.Topics) }
	r.want(topics(), "2")
	deleted := DeletedTopic{"t", r.view.topics["t"].ID}
	r.view.setTopic("t", 0)
	r.do(r.m.TopicsDeleted(r.when(), deleted))
	r.want(topics(), "1")
	r.view.setTopic("u", 0)
	r.reload(nil)
	r.want(topics(), "0")
}

func TestEmptyShareGroupFindsNewPartitionsWhenItLoads(t *testing.T) {
	r := newShareRig(t)
	r.o.Mirroring = func(topic string, _ int32) (bool, bool) { return topic == "t", topic == "t" }
	r.worker("a", "t", "u").step().stop()
	r.view.setTopic("t", 5)
	r.view.setTopic("u", 3)
	r.reload(nil)
	r.live(1)
	r.want([]any{r.starts("t"), r.starts("u")}, "[[-1 -1 -1 -1 none] [-1 -1 0]]")
}

func TestShareGroupLimits(t *testing.T) {
	r := newShareRig(t)
	r.view.setTopic("wide", 100_000)
	r.wantErr(r.worker("w", "wide").step().err, ErrGroupLimit)
	r.o.Account.bytes.Add(r.o.Account.maxBytes)
	r.wantErr(*r.reset("t", 0, 7), ErrNoRoom)
	r.o.Account.bytes.Add(-r.o.Account.maxBytes)
	r.want(len(r.log), "0")
	r.view.settings["share.max.size"] = "1"
	r.wantErr(r.worker("a", "t").step().err, nil)
	r.wantErr(r.worker("b", "t").step().err, ErrGroupLimit)
}
