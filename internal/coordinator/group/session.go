package group

import (
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// Heartbeat handles a Heartbeat: it renews the session, and returns an error during a rebalance.
func (m *Machine) Heartbeat(now coordinator.Now, req HeartbeatRequest, answer func(error)) coordinator.Result {
	res := coordinator.Result{Key: req.Group, Reads: true}
	err := m.heartbeat(now, req, &res)
	// Many clients leave the group when a heartbeat is late, so it waits only if it rejects the member and an
	// uncommitted record of the group may be the reason.
	res.NoWait = err == nil || errors.Is(err, ErrRebalanceInProgress) || !m.uncommitted(req.Group).hasMetadata()
	res.Lease = err == nil
	replyError(answer, err, &res)
	return res
}

func (m *Machine) heartbeat(now coordinator.Now, req HeartbeatRequest, res *coordinator.Result) error {
	if req.Group == "" {
		return ErrInvalidGroupID
	}
	if c := m.consumerGroup(req.Group); c != nil {
		return c.classicHeartbeat(now, req, res)
	}
	g := m.groups[req.Group]
	if g == nil {
		return ErrUnknownMember
	}
	if err := g.check(req.MemberID, req.InstanceID); err != nil {
		return err
	}
	if req.Generation != g.generation {
		return ErrIllegalGeneration
	}
	mb := g.members[req.MemberID]
	g.renewSession(now, mb, mb.session, res)
	if g.state == PreparingRebalance {
		return ErrRebalanceInProgress
	}
	return nil
}

// Leave handles a LeaveGroup of one or more members.
func (m *Machine) Leave(now coordinator.Now, groupID string, leavers []Leaver, answer func(LeaveAnswer)) coordinator.Result {
	res := coordinator.Result{Key: groupID}
	a := m.leave(now, groupID, leavers, &res)
	res.Replies = append(res.Replies, func(err error) {
		if err != nil {
			a = LeaveAnswer{Err: err}
		}
		answer(a)
	})
	return res
}

func (m *Machine) leave(now coordinator.Now, groupID string, leavers []Leaver, res *coordinator.Result) LeaveAnswer {
	if groupID == "" {
		return LeaveAnswer{Err: ErrInvalidGroupID}
	}
	g := m.groups[groupID]
	if state := g.modern(); state != nil {
		return LeaveAnswer{Errs: state.evict(now, leavers, res)}
	}
	a := LeaveAnswer{Errs: make([]error, len(leavers))}
	left, members := 0, 0
	for i, l := range leavers {
		if g == nil {
			a.Errs[i] = ErrUnknownMember
			continue
		}
		id, err := g.leaver(l)
		a.Errs[i] = err
		if err != nil {
			continue
		}
		if g.members[id] != nil {
			members++
		}
		g.remove(id, res)
		left++
		m.o.Logger.Info("member left group", "group", g.id, "member", id, "reason", reason(l.Reason))
	}
	if left == 0 {
		return a
	}
	switch {
	case g.state == PreparingRebalance:
		m.completeIfAllJoined(now, g, res)
	case members > 0:
		m.prepare(now, g, fmt.Sprintf("%d members left", members), res)
	}
	m.dropIfUnused(g)
	return a
}

// leaver returns the member id of a leaver.
func (g *group) leaver(l Leaver) (string, error) {
	if l.MemberID == "" {
		if l.InstanceID != nil {
			if id, ok := g.static[*l.InstanceID]; ok {
				return id, nil
			}
		}
		return "", ErrUnknownMember
	}
	if _, pending := g.pendingJoin[l.MemberID]; pending && l.InstanceID == nil {
		return l.MemberID, nil
	}
	return l.MemberID, g.check(l.MemberID, l.InstanceID)
}

// standstill is the delay of a session timer from which the session does not end: this process, or the shard, has stood still,
// and the member's heartbeats may still wait to be handled.
const standstill = time.Second

// expireSession removes a member that has sent nothing within its session timeout, or an id that was given out and not used.
func (m *Machine) expireSession(now coordinator.Now, g *group, id string, res *coordinator.Result) {
	if g.removePending(id) {
		m.o.Logger.Info("pending member id expired", "group", g.id, "member", id)
		m.completeIfAllJoined(now, g, res)
		return
	}
	mb := g.members[id]
	if mb == nil {
		return
	}
	late := now.Time.Sub(mb.armed)
	mb.armed = time.Time{}
	if left := mb.deadline.Sub(now.Time); left > 0 {
		g.renewSession(now, mb, left, res)
		return
	}
	if !mb.isNew && (mb.join != nil || mb.sync != nil) {
		return // its request waits for this coordinator; the session is renewed with the response
	}
	if late > standstill {
		m.o.Logger.Info("extended member session after a coordinator stall", "group", g.id, "member", id, "late", late)
		g.renewSession(now, mb, mb.session, res)
		return
	}
	m.o.Logger.Info("removed member after session timeout", "group", g.id, "member", id, "session", mb.session)
	m.o.Metrics.evictions.Inc()
	wasStable := g.state == Stable || g.state == CompletingRebalance
	g.remove(id, res)
	if wasStable {
		m.prepare(now, g, fmt.Sprintf("the session of member %s timed out", id), res)
		return
	}
	m.completeIfAllJoined(now, g, res)
}

func replyError(answer func(error), result error, res *coordinator.Result) {
	res.Replies = append(res.Replies, func(err error) {
		if err != nil {
			result = err
		}
		answer(result)
	})
}
