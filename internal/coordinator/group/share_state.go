package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
)

// ChangeShareState makes one attempt to run a share group's operations in a state epoch, and returns the result of each.
// It blocks for a bounded time.
type ChangeShareState func(ctx context.Context, group string, epoch int32, ops []ledger.Op) []error

// initializationWait is how long joins and assignments wait for the state of new partitions.
const initializationWait = 2 * time.Second

// stateAttempts paces the attempts to run the operations of a ledger. One attempt runs at a time.
type stateAttempts struct {
	running   bool
	notBefore time.Time
	backoff   time.Duration
	waiting   []coordinator.Reply // admin requests, until the operations are complete or an attempt fails
}

func (a *stateAttempts) takeWaiting() (replies []coordinator.Reply) {
	replies, a.waiting = a.waiting, nil
	return replies
}

// nextStateEpoch returns an epoch above all that this machine has seen, and above floor. A deleted group leaves no record
// of its epochs. So that its successor under another coordinator does not reuse them, epochs also keep up with the seconds
// of the wall clock.
func (m *Machine) nextStateEpoch(now coordinator.Now, floor int32) int32 {
	const origin, limit = 1_767_225_600, math.MaxInt32 - 1<<28 // the start of 2026; a wrong clock must leave room
	return max(m.stateEpoch, floor, int32(min(max(now.Millis/1000-origin, 0), limit))) + 1
}

func (s *shareGroup) ledgerRecord(l *ledger.Ledger) coordinator.Record {
	return s.record(ledger.Key, "", l.Encode())
}

// checkLedger returns an error if a ledger might not fit into one batch. Its record can double, because it lists a topic
// twice when only some of the topic's operations have completed.
func (s *shareGroup) checkLedger(l *ledger.Ledger) error {
	return s.checkBatch("the list of its partitions", 2*coordinator.Size([]coordinator.Record{s.ledgerRecord(l)}))
}

// intend sets the records of res to a ledger that has new operations, in a new state epoch.
func (s *shareGroup) intend(now coordinator.Now, next *ledger.Ledger, res *coordinator.Result) error {
	next.Epoch = s.m.nextStateEpoch(now, next.Epoch)
	if err := s.checkLedger(next); err != nil {
		return err
	}
	if !s.m.o.Account.allowsMembers(next.Bytes()-s.ledger.Bytes(), s.Len() > 0) {
		return s.m.refuseMember(now, s.id)
	}
	res.Records, s.attempts.notBefore = []coordinator.Record{s.ledgerRecord(next)}, time.Time{}
	return nil
}

// PartitionsAdded initializes the state of new partitions in share groups. An empty group does not watch its topics.
func (m *Machine) PartitionsAdded(coordinator.Now) coordinator.Result {
	return coordinator.Result{Then: m.settleShareGroups()}
}

func (m *Machine) settleShareGroups() (steps []coordinator.Step) {
	for _, id := range m.sorted() {
		if s := m.shareGroup(id); s != nil {
			steps = append(steps, s.settle)
		}
	}
	return steps
}

// coveredTopics returns the topics that need state in every partition. They include those of l without a subscriber: the
// next member reads a missing partition from its start, so the lag and a reset must not omit it. In a mirrored topic,
// such state would be mistaken for a copy of the source's, or for progress in this cluster.
func (s *shareGroup) coveredTopics(l *ledger.Ledger) []string {
	names := slices.Collect(maps.Keys(s.census.Topics))
	for _, t := range l.Topics {
		mirrored := false
		if s.m.o.Mirroring != nil {
			mirrored, _ = s.m.o.Mirroring(t.Name, 0)
		}
		if !mirrored {
			names = append(names, t.Name)
		}
	}
	return names
}

// cover adds the missing partitions to the ledger, and removes deleted topics.
func (s *shareGroup) cover(now coordinator.Now) (res coordinator.Result) {
	view := s.m.o.View()
	inputs := s.inputs(view)
	if inputs == s.covered {
		return res
	}
	next := s.ledger.Clone()
	if next.Prune(view) {
		res.Records = append(res.Records, s.ledgerRecord(next))
	}
	if next.Cover(view, slices.Values(s.coveredTopics(next))) {
		if err := s.intend(now, next, &res); err != nil {
			if s.m.o.Account.warns(now, ofShareState) {
				s.m.o.Logger.Error("cannot add partitions to share group", "group", s.id, "error", err)
			}
			return res
		}
		if s.holdUntil.IsZero() {
			s.holdUntil = now.Time.Add(initializationWait)
		}
	}
	s.covered = inputs
	return res
}

// advanceState starts an attempt if one is due. Once no operations remain, it responds to the admin requests.
func (s *shareGroup) advanceState(now coordinator.Now) coordinator.Result {
	res := coordinator.Result{Key: s.id}
	switch {
	case s.attempts.running:
	case !s.ledger.Pending():
		if res.Replies = s.attempts.takeWaiting(); s.ledger.DeletesGroup {
			res.Records = s.tombstones()
			s.m.o.Logger.Info("deleted group", "group", s.id)
		}
	case now.Time.Before(s.attempts.notBefore):
		s.setTimer("", watchInterval, &res) // also if the group is empty
	default:
		s.attempt(&res)
	}
	return res
}

// attempt runs the ledger's operations once the ledger is committed. Otherwise the next coordinator might not know of
// state that was created, or assign a partition whose state was deleted.
func (s *shareGroup) attempt(res *coordinator.Result) {
	s.attempts.running = true
	change, epoch, ops := s.m.o.ChangeShareState, s.ledger.Epoch, s.ledger.Ops(s.m.o.View())
	committed := make(chan error, 1)
	res.Replies = append(res.Replies, func(err error) { committed <- err })
	res.Calls = append(res.Calls, func(ctx context.Context) coordinator.Step {
		var err error
		select {
		case err = <-committed:
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return func(now coordinator.Now) coordinator.Result { return s.endAttempt(now, err) }
		}
		errs := change(ctx, s.id, epoch, ops)
		return func(now coordinator.Now) coordinator.Result { return s.recordAttempt(now, epoch, ops, errs) }
	})
}

// recordAttempt writes the results of an attempt to the ledger.
func (s *shareGroup) recordAttempt(now coordinator.Now, epoch int32, ops []ledger.Op, errs []error) coordinator.Result {
	if now.Stalled {
		return s.endAttempt(now, coordinator.ErrUnavailable)
	}
	res := s.endAttempt(now, cmp.Or(errs...))
	if epoch != s.ledger.Epoch {
		return res // a later intent may have replaced the operations
	}
	next := s.ledger.Clone()
	changed := next.Complete(ops, errs)
	for _, err := range errs {
		// The state is left from an earlier group of this name, or this coordinator is deposed and cannot commit.
		if fenced, ok := errors.AsType[*ledger.FencedError](err); ok && fenced.Epoch >= next.Epoch {
			next.Epoch, changed = s.m.nextStateEpoch(now, fenced.Epoch), true
		}
	}
	if changed {
		res.Records = append(res.Records, s.ledgerRecord(next))
	}
	return res
}

// endAttempt schedules what follows an attempt. After an error the admin requests fail, but their intent remains.
func (s *shareGroup) endAttempt(now coordinator.Now, err error) coordinator.Result {
	res, a := coordinator.Result{Key: s.id, Then: []coordinator.Step{s.settle}}, &s.attempts
	a.running, s.holdUntil = false, time.Time{}
	if err == nil {
		a.backoff = 0
		return res
	}
	a.backoff = min(max(2*a.backoff, watchInterval), s.m.settings(s.id).millis("share.initialize.retry.interval.ms"))
	a.notBefore = now.Time.Add(a.backoff)
	if a.backoff > watchInterval && s.m.o.Account.warns(now, ofShareState) { // a single failure is usual in a failover
		s.m.o.Logger.Warn("cannot initialize or delete share state", "group", s.id, "error", err, "retry_in", a.backoff)
	}
	for _, reply := range a.takeWaiting() {
		// The cause is text only: an error such as ErrNotCoordinator is not about the group's coordinator.
		replyError(reply, fmt.Errorf("%w: %s", ErrStateUnavailable, err.Error()), &res)
	}
	return res
}
