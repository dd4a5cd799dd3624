package group

import (
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// session is the state of a modern group's member that is not in the log.
type session struct {
	ends          time.Time
	rebalanceEnds time.Time            // by when the member must take its next step; zero if none is due
	armed         time.Time            // when the timer fires; a heartbeat moves only ends
	position      coordinator.Position // of the member's last record
	delivery      delivery
	isNew         bool // the member has sent only the request that added it
}

// delivery tracks whether a member knows its assignment. Responses repeat the assignment until the member confirms it,
// because some clients retry a heartbeat unchanged when its response is lost.
type delivery uint8

const (
	unconfirmed delivery = iota
	sentOnce
	confirmed
)

// deadline returns when the member is removed.
func (s *session) deadline() time.Time {
	if !s.rebalanceEnds.IsZero() && s.rebalanceEnds.Before(s.ends) {
		return s.rebalanceEnds
	}
	return s.ends
}

// session returns a member's session, and creates it if necessary.
func (r *roster[K, S]) session(id string) *session {
	s := r.sessions[id]
	if s == nil {
		if r.sessions == nil {
			r.sessions = map[string]*session{}
		}
		s = &session{}
		r.sessions[id] = s
	}
	return s
}

// sessionTimeout is the default for rules.sessionTimeout.
func (r *roster[K, S]) sessionTimeout(*membership.Profile[S]) time.Duration {
	return r.m.settings(r.id).millis(r.property("session.timeout.ms"))
}

// setTimer sets the timer of a member, or with an empty id the timer of the group.
func (r *roster[K, S]) setTimer(memberID string, after time.Duration, res *coordinator.Result) {
	res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{modernTimer, r.id, memberID}, After: after})
}

// renew restarts a member's session.
func (r *roster[K, S]) renew(now coordinator.Now, mb *membership.Member[K, S], res *coordinator.Result) {
	s := r.session(mb.ID)
	s.ends = now.Time.Add(r.rules.sessionTimeout(mb.Profile))
	r.arm(now, mb.ID, s, res)
}

func (r *roster[K, S]) arm(now coordinator.Now, id string, s *session, res *coordinator.Result) {
	if at := s.deadline(); s.armed.IsZero() || s.armed.After(at) {
		s.armed = at
		r.setTimer(id, max(at.Sub(now.Time), 0), res)
	}
}

// track updates the session of a member whose heartbeat was accepted.
func (r *roster[K, S]) track(now coordinator.Now, h *heartbeat[K, S], t *transition[K, S], res *coordinator.Result) {
	s, c := r.session(h.MemberID), t.next.Current
	s.isNew = t.old == nil
	changed := s.isNew || c != t.old.Current
	switch {
	case h.Epoch == membership.JoinEpoch, changed && !c.Assigned.Matches(t.old.Current.Assigned.Set()):
		s.delivery = sentOnce
	case h.owned != nil && c.Assigned.Matches(h.owned):
		s.delivery = confirmed
	case h.owned != nil, s.delivery == sentOnce:
		s.delivery = unconfirmed
	}
	if len(c.Assigned) == 0 && s.delivery == sentOnce {
		s.delivery = unconfirmed // there is no partition to miss
	}
	switch {
	case c.State != membership.Unrevoked:
		s.rebalanceEnds = time.Time{}
	case changed:
		s.rebalanceEnds = now.Time.Add(t.next.Profile.RebalanceTimeout)
	}
	r.renew(now, &t.next, res)
}

// startSessions starts the sessions of all members but those in a sorted list.
func (r *roster[K, S]) startSessions(now coordinator.Now, except []string, res *coordinator.Result) {
	for _, mb := range r.Snapshot() {
		if _, found := slices.BinarySearch(except, mb.ID); found {
			continue
		}
		if mb.Current.State == membership.Unrevoked {
			r.session(mb.ID).rebalanceEnds = now.Time.Add(mb.Profile.RebalanceTimeout)
		}
		r.renew(now, &mb, res)
	}
}

func (r *roster[K, S]) start(now coordinator.Now) coordinator.Result {
	res := coordinator.Result{Key: r.id}
	broken := r.Inconsistent(r.rules.exclusive)
	r.startSessions(now, broken, &res)
	if len(broken) == 0 && 0 < r.TargetEpoch && r.TargetEpoch <= r.Epoch {
		res.Then = append(res.Then, r.settle)
		return res
	}
	if len(broken) > 0 || r.TargetEpoch != 0 { // Kafka writes no target epoch before a group's first assignment
		r.m.o.Logger.Warn("repairing group with inconsistent records", "group", r.id, "removed_members", broken)
	}
	if r.TargetEpoch <= 0 {
		res.Records = append(res.Records, r.targetEpochRecord(now, 1))
	}
	r.remove(now, broken, &res)
	return res
}

func (r *roster[K, S]) expire(now coordinator.Now, memberID string) coordinator.Result {
	mb := r.Member(memberID)
	if mb == nil {
		return r.settle(now)
	}
	res, s := coordinator.Result{Key: r.id}, r.session(memberID)
	late := now.Time.Sub(s.armed)
	s.armed = time.Time{}
	switch {
	case late > standstill: // the member's heartbeats may be queued, or were rejected
		if !s.rebalanceEnds.IsZero() {
			s.rebalanceEnds = now.Time.Add(mb.Profile.RebalanceTimeout)
		}
		r.renew(now, mb, &res)
		return res
	case s.deadline().After(now.Time):
		r.arm(now, mb.ID, s, &res)
		return res
	case s.ends.After(now.Time):
		r.m.o.Logger.Info("removed member after rebalance timeout", "group", r.id, "member", mb.ID, "timeout", mb.Profile.RebalanceTimeout)
	default:
		r.m.o.Logger.Info("removed member after session timeout", "group", r.id, "member", mb.ID, "session", r.rules.sessionTimeout(mb.Profile))
	}
	r.m.o.Metrics.evictions.Inc()
	r.remove(now, []string{mb.ID}, &res)
	return res
}

// remove removes distinct members, and starts a new group epoch.
func (r *roster[K, S]) remove(now coordinator.Now, ids []string, res *coordinator.Result) {
	for _, id := range ids {
		res.Records = append(res.Records, r.memberTombstones(id)...)
		r.setTimer(id, -1, res)
	}
	epoch := max(r.Epoch, r.TargetEpoch, 1) + 1
	res.Records = append(res.Records, r.epochRecord(epoch))
	if len(ids) == r.Len() {
		res.Records = append(res.Records, r.targetEpochRecord(now, epoch)) // the retention of offsets starts here
		r.notBefore = time.Time{}
	}
	res.Then = append(res.Then, r.settle)
}

func (r *roster[K, S]) evict(now coordinator.Now, leavers []Leaver, res *coordinator.Result) []error {
	errs, gone := make([]error, len(leavers)), map[string]bool{}
	for i, l := range leavers {
		id := l.MemberID
		if mb := r.Static(orEmpty(l.InstanceID)); id == "" && mb != nil {
			id = mb.ID // an admin client names only the instance
		}
		_, errs[i] = r.Find(id, orEmpty(l.InstanceID))
		if errs[i] == nil && !gone[id] {
			gone[id] = true
			r.m.o.Logger.Info("member left group", "group", r.id, "member", id, "reason", reason(l.Reason))
		}
	}
	if len(gone) > 0 {
		r.remove(now, slices.Sorted(maps.Keys(gone)), res)
	}
	return errs
}

func (r *roster[K, S]) close() []coordinator.Reply {
	var replies []coordinator.Reply
	for _, h := range r.parked {
		replies = append(replies, h.fail)
	}
	r.closed, r.parked = true, nil
	return replies
}
