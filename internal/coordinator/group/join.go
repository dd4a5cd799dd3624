package group

import (
	"fmt"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// Join handles a JoinGroup. answer is called once: when the join phase ends, or at once with an error.
func (m *Machine) Join(now coordinator.Now, req JoinRequest, answer func(JoinAnswer)) coordinator.Result {
	res := coordinator.Result{Key: req.Group}
	req.Protocols = distinct(req.Protocols)
	g, err := m.checkJoin(req)
	if err != nil {
		replyJoin(answer, JoinAnswer{Err: err, MemberID: req.MemberID, Generation: -1}, &res)
		return res
	}
	switch {
	case g.modern() != nil:
		return m.joinModern(now, g, req, answer)
	case !m.hasRoomFor(g, req):
		g.remove(req.MemberID, &res)
		replyJoin(answer, JoinAnswer{Err: ErrGroupFull, Generation: -1}, &res)
		m.completeIfAllJoined(now, g, &res)
	case !m.o.Account.allowsMembers(g.growth(req)):
		replyJoin(answer, JoinAnswer{Err: m.refuseMember(now, g.id), MemberID: req.MemberID, Generation: -1}, &res)
	case !g.supports(req.ProtocolType, req.Protocols):
		replyJoin(answer, JoinAnswer{Err: ErrInconsistentProtocol, MemberID: req.MemberID, Generation: -1}, &res)
	case req.MemberID == "":
		m.joinNew(now, g, req, answer, &res)
	default:
		m.joinKnown(now, g, req, answer, &res)
	}
	m.dropIfUnused(g)
	return res
}

// checkJoin checks a JoinGroup as far as that does not depend on the group's state, and returns the group.
func (m *Machine) checkJoin(req JoinRequest) (*group, error) {
	switch {
	case req.Group == "":
		return nil, ErrInvalidGroupID
	case req.SessionTimeout < m.o.MinSessionTimeout || req.SessionTimeout > m.o.MaxSessionTimeout:
		return nil, fmt.Errorf("%w: %v is not between %v and %v",
			ErrInvalidSessionTimeout, req.SessionTimeout, m.o.MinSessionTimeout, m.o.MaxSessionTimeout)
	case req.MemberID != "" && m.groups[req.Group] == nil:
		return nil, ErrUnknownMember
	}
	return m.ensure(req.Group), nil
}

// hasRoomFor reports whether group.max.size allows the member. While a rebalance is prepared, the JoinGroups that wait count and
// not the members, because some members may not join again. If the limit was lowered, the last members to join are refused.
func (m *Machine) hasRoomFor(g *group, req JoinRequest) bool {
	if m.o.MaxSize <= 0 {
		return true
	}
	mb := g.senderOf(req)
	switch g.state {
	case PreparingRebalance:
		return mb != nil && mb.join != nil || g.awaiting < m.o.MaxSize
	case CompletingRebalance, Stable:
		return mb != nil || len(g.members) < m.o.MaxSize
	default:
		return true
	}
}

// senderOf returns the member that a JoinGroup comes from, which may be a static member that was restarted; nil if it is new.
func (g *group) senderOf(req JoinRequest) *member {
	mb := g.members[req.MemberID]
	if mb == nil && req.InstanceID != nil {
		mb = g.members[g.static[*req.InstanceID]]
	}
	return mb
}

// growth returns how many bytes a JoinGroup adds to the members, and whether it comes from a known member.
func (g *group) growth(req JoinRequest) (more int, known bool) {
	if mb := g.senderOf(req); mb != nil {
		return size(req.Protocols) - size(mb.protocols), true
	}
	return memberOverhead + len(req.Client.ID) + size(req.Protocols), false
}

// maxMemberPrefix leaves room for the unique part of a member id: Kafka's strings have at most 32,767 bytes.
const maxMemberPrefix = 32_000

// newMemberID makes a member id that begins with the client's or the instance's id, as people know it from Kafka.
func (m *Machine) newMemberID(prefix string) string {
	if len(prefix) > maxMemberPrefix {
		prefix = strings.ToValidUTF8(prefix[:maxMemberPrefix], "")
	}
	return prefix + "-" + m.o.NewID()
}

// joinNew handles a JoinGroup without a member id.
func (m *Machine) joinNew(now coordinator.Now, g *group, req JoinRequest, answer func(JoinAnswer), res *coordinator.Result) {
	if req.InstanceID != nil {
		id := m.newMemberID(*req.InstanceID)
		if old, ok := g.static[*req.InstanceID]; ok {
			m.replaceStatic(now, g, old, id, req, answer, res)
			return
		}
		m.addMember(now, g, id, req, answer, res)
		return
	}
	id := m.newMemberID(req.Client.ID)
	switch {
	case !req.RequireMemberID:
		m.addMember(now, g, id, req, answer, res)
		return
	case m.o.MaxSize > 0 && len(g.pendingJoin) >= m.o.MaxSize:
		// Some of these may never be used. The client tries again; at ErrGroupFull it would give up.
		replyJoin(answer, JoinAnswer{Err: ErrNoRoom, Generation: -1}, res)
		return
	case !m.o.Account.allowsID():
		replyJoin(answer, JoinAnswer{Err: m.refuseID(now, g.id), Generation: -1}, res)
		return
	}
	// A client gives up a JoinGroup that takes long, and sends another. If each of them made a member, the group would wait for
	// members that do not exist. So a new member joins in two steps.
	g.addPending(id)
	res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{sessionTimer, g.id, id}, After: req.SessionTimeout})
	replyJoin(answer, JoinAnswer{Err: ErrMemberIDRequired, MemberID: id, Generation: -1}, res)
	res.NoWait = true
}

// joinKnown handles a JoinGroup with a member id.
func (m *Machine) joinKnown(now coordinator.Now, g *group, req JoinRequest, answer func(JoinAnswer), res *coordinator.Result) {
	if _, pending := g.pendingJoin[req.MemberID]; pending && req.InstanceID == nil {
		m.addMember(now, g, req.MemberID, req, answer, res)
		return
	}
	if err := g.check(req.MemberID, req.InstanceID); err != nil {
		replyJoin(answer, JoinAnswer{Err: err, MemberID: req.MemberID, Generation: -1}, res)
		return
	}
	mb := g.members[req.MemberID]
	leads := g.leader == mb.id
	switch {
	case g.state == CompletingRebalance && mb.matches(req.Protocols),
		g.state == Stable && !leads && mb.matches(req.Protocols):
		// The response to an earlier JoinGroup was lost. It is sent again.
		a := g.joinAnswer(mb)
		if leads {
			a.Members = g.joinMembers()
		}
		g.renewSession(now, mb, mb.session, res)
		replyJoin(answer, a, res)
	default:
		// The leader of a stable group joins again if it wants to assign the partitions again.
		m.update(g, mb, req, answer, res)
		m.rebalance(now, g, fmt.Sprintf("member %s rejoined: %s", mb.id, reason(req.Reason)), res)
	}
}

// joinAnswer is the successful answer for a member, as a follower.
func (g *group) joinAnswer(mb *member) JoinAnswer {
	return JoinAnswer{
		MemberID: mb.id, Generation: g.generation,
		ProtocolType: g.protocolType, Protocol: g.protocol, Leader: g.leader,
	}
}

// addMember makes the sender a member, and rebalances.
func (m *Machine) addMember(now coordinator.Now, g *group, id string, req JoinRequest, answer func(JoinAnswer), res *coordinator.Result) {
	mb := &member{
		id: id, instance: req.InstanceID, client: req.Client, isNew: true,
		session: req.SessionTimeout, rebalance: req.RebalanceTimeout, protocols: cloned(req.Protocols),
	}
	if len(g.members) == 0 {
		g.protocolType = req.ProtocolType
	}
	if g.state == PreparingRebalance && g.initial {
		g.newMember = true
	}
	g.add(mb)
	g.parkJoin(mb, answer, res)
	// A new member sends no heartbeats until it has its response, and while a response waits the coordinator does not notice that
	// the client has gone. This timer replaces the one that the id had while it was pending.
	g.renewSession(now, mb, m.o.NewMemberTimeout, res)
	m.rebalance(now, g, fmt.Sprintf("new member %s: %s", id, reason(req.Reason)), res)
}

// update sets the member's protocols and timeouts to those of the request, and lets that wait.
func (m *Machine) update(g *group, mb *member, req JoinRequest, answer func(JoinAnswer), res *coordinator.Result) {
	g.count(mb, -1)
	mb.client, mb.protocols, mb.session, mb.rebalance = req.Client, cloned(req.Protocols), req.SessionTimeout, req.RebalanceTimeout
	g.count(mb, 1)
	g.parkJoin(mb, answer, res)
}

// replaceStatic gives a static member that was restarted a new member id. The old id is fenced.
func (m *Machine) replaceStatic(now coordinator.Now, g *group, oldID, newID string, req JoinRequest, answer func(JoinAnswer), res *coordinator.Result) {
	mb := g.members[oldID]
	g.answerJoin(mb, JoinAnswer{Err: ErrFencedInstance, MemberID: oldID, Generation: -1}, res)
	g.answerSync(mb, SyncAnswer{Err: ErrFencedInstance}, res)
	g.disarm(mb, res)
	delete(g.members, oldID)
	if _, ok := g.pendingSync[oldID]; ok {
		delete(g.pendingSync, oldID)
		g.pendingSync[newID] = struct{}{}
	}
	formerLeader, subscribed := g.leader, mb.metadata(g.protocol)
	mb.id, mb.isNew = newID, false
	g.members[newID] = mb
	g.static[*req.InstanceID] = newID
	if g.leader == oldID {
		g.leader = newID
	}
	g.renewSession(now, mb, req.SessionTimeout, res)
	m.update(g, mb, req, answer, res)
	why := fmt.Sprintf("static member %s rejoined as %s: %s", oldID, newID, reason(req.Reason))
	switch {
	case g.state == Stable && g.selectProtocol() == g.protocol && g.sameTopics(subscribed, mb.metadata(g.protocol)) && m.keepsStable(g, mb, formerLeader, req, res):
		m.o.Logger.Info("static member rejoined without a rebalance", "group", g.id, "generation", g.generation, "old_member", oldID, "member", newID)
	case g.state == Stable, g.state == CompletingRebalance:
		// In the sync phase the leader may assign partitions to the old id, so it must learn of the new one.
		m.prepare(now, g, why, res)
	default:
		m.completeIfAllJoined(now, g, res)
	}
}

// keepsStable writes the group with the static member's new id and answers the member without a rebalance. It returns false if
// the group does not fit into a record.
func (m *Machine) keepsStable(g *group, mb *member, formerLeader string, req JoinRequest, res *coordinator.Result) bool {
	rec, ok := m.record(g, false)
	if !ok {
		return false
	}
	res.Records = append(res.Records, rec)
	a := g.joinAnswer(mb)
	switch leads := g.leader == mb.id; {
	case req.CanSkipAssignment && leads:
		a.SkipAssignment, a.Members = true, g.joinMembers()
	case !req.CanSkipAssignment:
		// An older client would assign the partitions again if it were the leader, and its SyncGroup would change nothing. So its
		// response names its old member id as the leader.
		a.Leader = formerLeader
	}
	g.answerJoin(mb, a, res)
	return true
}

// rebalance starts a rebalance, or completes the one under way if all have joined.
func (m *Machine) rebalance(now coordinator.Now, g *group, why string, res *coordinator.Result) {
	if g.state == PreparingRebalance {
		m.completeIfAllJoined(now, g, res)
		return
	}
	m.prepare(now, g, why, res)
}

// prepare enters the join phase.
func (m *Machine) prepare(now coordinator.Now, g *group, why string, res *coordinator.Result) {
	m.o.Logger.Info("preparing to rebalance group", "group", g.id, "state", g.state, "generation", g.generation, "reason", why)
	if g.state == CompletingRebalance {
		for _, mb := range g.order {
			g.setAssignment(mb, nil)
			if g.answerSync(mb, SyncAnswer{Err: ErrRebalanceInProgress}, res) {
				g.renewSession(now, mb, mb.session, res)
			}
		}
	}
	m.endSync(g, res)
	first := g.state == Empty
	g.enter(now, PreparingRebalance)
	if first {
		g.newMember = false
		g.delayed = m.o.InitialRebalanceDelay
		g.delayLeft = max(g.rebalanceTimeout()-g.delayed, 0)
		m.setJoinTimer(now, g, g.delayed, res)
		return
	}
	if g.allJoined() {
		m.complete(now, g, res)
		return
	}
	m.setJoinTimer(now, g, g.rebalanceTimeout(), res)
}

// minAbsentWait is the least time between two looks for static members that are all away.
const minAbsentWait = time.Second

func (m *Machine) setJoinTimer(now coordinator.Now, g *group, d time.Duration, res *coordinator.Result) {
	g.joinEnds = now.Time.Add(d)
	res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{kind: joinTimer, group: g.id}, After: d})
}

// completeIfAllJoined ends the join phase if it need not wait. The first
// rebalance of an empty group always waits for its delay.
func (m *Machine) completeIfAllJoined(now coordinator.Now, g *group, res *coordinator.Result) {
	if g.state == PreparingRebalance && !g.initial && g.allJoined() {
		m.complete(now, g, res)
	}
}

// expireJoin ends the join phase when its time is over. The first join phase of a group goes on while new members keep joining,
// up to the rebalance timeout.
func (m *Machine) expireJoin(now coordinator.Now, g *group, res *coordinator.Result) {
	if g.state != PreparingRebalance {
		return
	}
	if g.initial && g.newMember && g.delayLeft > 0 {
		g.newMember = false
		d := min(m.o.InitialRebalanceDelay, g.delayLeft)
		g.delayLeft = max(g.delayLeft-g.delayed, 0)
		g.delayed = d
		m.setJoinTimer(now, g, d, res)
		return
	}
	if !g.initial && !g.allJoined() && m.noticedLate(now, g, g.joinEnds) {
		m.setJoinTimer(now, g, g.rebalanceTimeout(), res)
		return
	}
	m.complete(now, g, res)
}

// noticedLate reports whether the end of a phase was noticed so late that members may have been unable to answer meanwhile: the shard has stood still, or
// the log took no records. They get the whole time again.
func (m *Machine) noticedLate(now coordinator.Now, g *group, ends time.Time) bool {
	late := now.Time.Sub(ends)
	if late <= standstill {
		return false
	}
	m.o.Logger.Info("extended rebalance timeout after a coordinator stall", "group", g.id, "state", g.state, "late", late)
	return true
}

// complete ends the join phase and begins the next generation. It removes the members that have not joined again, except for
// static ones.
func (m *Machine) complete(now coordinator.Now, g *group, res *coordinator.Result) {
	m.setJoinTimer(now, g, -1, res)
	var gone []string
	for _, mb := range g.order {
		if mb.join == nil && mb.instance == nil {
			gone = append(gone, mb.id)
		}
	}
	for _, id := range gone {
		g.remove(id, res)
	}
	if len(gone) > 0 {
		m.o.Logger.Info("removed members that did not rejoin in time", "group", g.id, "members", gone)
	}
	if len(g.members) > 0 && !g.electLeader() {
		// Only static members are left, and none has joined again. Wait until one does, or their sessions end. With a rebalance
		// timeout of a millisecond the timer would fire a thousand times a second until then, so there is a least time.
		m.setJoinTimer(now, g, max(g.rebalanceTimeout(), minAbsentWait), res)
		return
	}
	g.generation++
	clear(g.pendingSync)
	if len(g.members) == 0 {
		m.becomeEmpty(now, g, res)
		return
	}
	g.protocol = g.selectProtocol()
	for _, mb := range g.order {
		g.setAssignment(mb, nil)
	}
	g.enter(now, CompletingRebalance)
	m.announce(now, g, res)
}

// becomeEmpty ends a generation that has no members left.
func (m *Machine) becomeEmpty(now coordinator.Now, g *group, res *coordinator.Result) {
	g.protocol, g.leader = "", ""
	g.enter(now, Empty)
	if rec, ok := m.record(g, false); ok {
		res.Records = append(res.Records, rec)
	}
	m.o.Logger.Info("group is empty", "group", g.id, "generation", g.generation)
}

// announce writes the new generation and answers the members that have joined.
func (m *Machine) announce(now coordinator.Now, g *group, res *coordinator.Result) {
	rec, ok := m.record(g, true)
	if !ok {
		for _, mb := range g.order {
			mb.isNew = false
			g.answerJoin(mb, JoinAnswer{Err: ErrGroupTooLarge, MemberID: mb.id, Generation: -1}, res)
			g.renewSession(now, mb, mb.session, res)
		}
		g.enter(now, PreparingRebalance)
		m.setJoinTimer(now, g, g.rebalanceTimeout(), res)
		return
	}
	res.Records = append(res.Records, rec)
	for _, mb := range g.order {
		a := g.joinAnswer(mb)
		if g.leader == mb.id {
			a.Members = g.joinMembers()
		}
		g.answerJoin(mb, a, res)
		mb.isNew = false
		g.renewSession(now, mb, mb.session, res)
	}
	m.awaitSync(now, g, res)
	m.o.Logger.Info("group started a new generation", "group", g.id, "generation", g.generation,
		"members", len(g.members), "protocol", g.protocol, "leader", g.leader)
}

// record makes the record of the group, and returns false if it is too large.
func (m *Machine) record(g *group, awaitsSync bool) (coordinator.Record, bool) {
	rec := groupRecord(g.id, g.metadata(awaitsSync))
	size := coordinator.Size([]coordinator.Record{rec})
	if m.o.MaxRecordBytes > 0 && size > m.o.MaxRecordBytes {
		m.o.Logger.Error("group metadata exceeds the record size limit",
			"group", g.id, "members", len(g.members), "bytes", size, "limit", m.o.MaxRecordBytes,
			"advice", "use fewer members, or shorter subscriptions and assignments")
		return rec, false
	}
	return rec, true
}

// maxReason is how many characters of a client's reason are logged. Clients cut it to the same length.
const maxReason = 255

func reason(s string) string {
	if s == "" {
		return "no reason given"
	}
	n := 0
	for i := range s {
		if n == maxReason {
			return s[:i]
		}
		n++
	}
	return s
}
