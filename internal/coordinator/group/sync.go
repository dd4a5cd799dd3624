package group

import (
	"bytes"
	"fmt"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// Sync handles a SyncGroup. answer is called once, when the leader's assignments are in the log, or with an error.
func (m *Machine) Sync(now coordinator.Now, req SyncRequest, answer func(SyncAnswer)) coordinator.Result {
	res := coordinator.Result{Key: req.Group}
	if c := m.consumerGroup(req.Group); c != nil {
		replySync(answer, c.classicSync(now, req, &res), &res)
		return res
	}
	g, err := m.checkSync(req)
	if err != nil {
		replySync(answer, SyncAnswer{Err: err}, &res)
		return res
	}
	mb := g.members[req.MemberID]
	if g.state == CompletingRebalance && g.leader == mb.id && !m.o.Account.allowsMembers(g.assigned(req.Assignments), true) {
		replySync(answer, SyncAnswer{Err: m.refuseMember(now, g.id)}, &res)
		return res
	}
	m.hasSynced(g, mb, &res)
	if g.state == Stable {
		g.renewSession(now, mb, mb.session, &res)
		replySync(answer, g.syncAnswer(mb), &res)
		return res
	}
	// If an earlier SyncGroup still waits, the client has given up its connection.
	g.answerSync(mb, SyncAnswer{Err: ErrRebalanceInProgress}, &res)
	mb.sync = answer
	if g.leader == mb.id {
		m.assign(now, g, req, &res)
	}
	return res
}

// checkSync checks a SyncGroup and returns its group, which is Stable or CompletingRebalance.
func (m *Machine) checkSync(req SyncRequest) (*group, error) {
	if req.Group == "" {
		return nil, ErrInvalidGroupID
	}
	g := m.groups[req.Group]
	if g == nil || g.state == Empty {
		return nil, ErrUnknownMember
	}
	if err := g.check(req.MemberID, req.InstanceID); err != nil {
		return nil, err
	}
	switch {
	case req.Generation != g.generation:
		return nil, ErrIllegalGeneration
	case g.state == PreparingRebalance && req.Protocol != nil && *req.Protocol != g.protocol && g.supported[*req.Protocol] == len(g.members):
		return nil, ErrRebalanceInProgress // before a downgrade, each member was told the protocol that it prefers
	case req.ProtocolType != nil && *req.ProtocolType != g.protocolType, req.Protocol != nil && *req.Protocol != g.protocol:
		return nil, ErrInconsistentProtocol
	case g.state == PreparingRebalance:
		return nil, ErrRebalanceInProgress
	}
	return g, nil
}

func (g *group) syncAnswer(mb *member) SyncAnswer {
	return SyncAnswer{ProtocolType: g.protocolType, Protocol: g.protocol, Assignment: mb.assignment}
}

// assign writes the assignments of the leader's SyncGroup, and answers the members that wait for them.
func (m *Machine) assign(now coordinator.Now, g *group, req SyncRequest, res *coordinator.Result) {
	for _, mb := range g.order {
		g.setAssignment(mb, bytes.Clone(req.Assignments[mb.id])) // the rest of the request's body need not stay for it
	}
	since := g.stateMillis
	g.enter(now, Stable)
	rec, ok := m.record(g, false)
	if !ok {
		g.state, g.stateMillis = CompletingRebalance, since
		for _, mb := range g.order {
			g.setAssignment(mb, nil)
			if g.answerSync(mb, SyncAnswer{Err: ErrGroupTooLarge}, res) {
				g.renewSession(now, mb, mb.session, res)
			}
		}
		m.prepare(now, g, "the assignments do not fit into one record", res)
		return
	}
	res.Records = append(res.Records, rec)
	m.o.Logger.Info("group is stable", "group", g.id, "generation", g.generation, "members", len(g.members), "leader", g.leader)
	m.o.Metrics.rebalances.Inc()
	for _, mb := range g.order {
		if g.answerSync(mb, g.syncAnswer(mb), res) {
			// Its session did not end while it waited, and it has no timer.
			g.renewSession(now, mb, mb.session, res)
		}
	}
}

// awaitSync starts the time in which every member must send its SyncGroup: the rebalance timeout.
func (m *Machine) awaitSync(now coordinator.Now, g *group, res *coordinator.Result) {
	for _, mb := range g.order {
		g.pendingSync[mb.id] = struct{}{}
	}
	m.setSyncTimer(now, g, res)
}

func (m *Machine) setSyncTimer(now coordinator.Now, g *group, res *coordinator.Result) {
	d := g.rebalanceTimeout()
	g.syncEnds = now.Time.Add(d)
	res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{kind: syncTimer, group: g.id}, After: d})
}

// hasSynced notes that the member has sent its SyncGroup.
func (m *Machine) hasSynced(g *group, mb *member, res *coordinator.Result) {
	if _, ok := g.pendingSync[mb.id]; !ok {
		return
	}
	if delete(g.pendingSync, mb.id); len(g.pendingSync) == 0 {
		m.endSync(g, res)
	}
}

// endSync ends the wait for SyncGroups.
func (m *Machine) endSync(g *group, res *coordinator.Result) {
	clear(g.pendingSync)
	res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{kind: syncTimer, group: g.id}, After: -1})
}

// expireSync removes the members that have not sent SyncGroup in time, and rebalances.
func (m *Machine) expireSync(now coordinator.Now, g *group, res *coordinator.Result) {
	if g.state != CompletingRebalance && g.state != Stable || len(g.pendingSync) == 0 {
		return
	}
	if m.noticedLate(now, g, g.syncEnds) {
		m.setSyncTimer(now, g, res)
		return
	}
	var late []string
	for _, mb := range g.order {
		if _, ok := g.pendingSync[mb.id]; ok {
			late = append(late, mb.id)
		}
	}
	for _, id := range late {
		g.remove(id, res)
	}
	m.o.Metrics.evictions.Add(float64(len(late)))
	m.prepare(now, g, fmt.Sprintf("removed members whose SyncGroup timed out: %v", late), res)
}
