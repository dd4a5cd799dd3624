package group

import (
	"errors"
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// A classic group with members is upgraded when a member of the consumer protocol joins, and a consumer group is
// downgraded when only classic members remain. Either conversion is one batch, and leaves the offsets untouched.

// migrates reports whether group.consumer.migration.policy allows "upgrade" or "downgrade".
func (s settings) migrates(direction string) bool {
	policy := strings.ToLower(s.text("consumer.migration.policy"))
	return policy == "bidirectional" || policy == direction
}

// upgrade is roster.create for a classic group with members.
func (c *consumerGroup) upgrade(now coordinator.Now, g *group, h *consumerHeartbeat, retry coordinator.Step) coordinator.Result {
	m := c.m
	records, err := c.adopt(now, g)
	if err != nil {
		return reject(c.id, fmt.Errorf("%w as a consumer group, and the classic group cannot be upgraded: %w", ErrGroupNotFound, err), h.fail)
	}
	records = append(g.tombstones(), records...)
	if _, err = c.plan(now, h); err == nil {
		err = c.checkBatch("its conversion", coordinator.Size(records))
	}
	if err != nil {
		return reject(c.id, err, h.fail)
	}
	m.o.Logger.Info("upgraded classic group to consumer group", "group", c.id, "generation", g.generation, "members", len(g.members))
	startSessions := func(now coordinator.Now) (res coordinator.Result) {
		m.consumerGroup(c.id).startSessions(now, nil, &res)
		return res
	}
	settle := func(now coordinator.Now) coordinator.Result {
		return m.Expire(now, timerID{kind: modernTimer, group: c.id})
	}
	res := coordinator.Result{Key: c.id, Records: records, Then: []coordinator.Step{startSessions, retry, settle}}
	for _, mb := range g.order {
		g.answerSync(mb, SyncAnswer{Err: ErrRebalanceInProgress}, &res)
		if mb.join != nil {
			res.Then = append(res.Then, m.carryOverJoin(g, mb))
		}
	}
	m.resetClassic(now, g, &res)
	return res
}

// carryOverJoin detaches a waiting JoinGroup from its classic group, and returns a step that repeats it.
func (m *Machine) carryOverJoin(g *group, mb *member) coordinator.Step {
	answer := mb.join
	mb.join = nil
	g.awaiting--
	req := JoinRequest{
		Group: g.id, MemberID: mb.id, InstanceID: mb.instance, Client: mb.client, ProtocolType: g.protocolType,
		Protocols: mb.protocols, SessionTimeout: mb.session, RebalanceTimeout: mb.rebalance,
	}
	return func(now coordinator.Now) coordinator.Result { return m.Join(now, req, answer) }
}

// adopt fills a new consumer group with the members of a classic group, and returns its records.
func (c *consumerGroup) adopt(now coordinator.Now, g *group) ([]coordinator.Record, error) {
	settings := c.m.settings(c.id)
	switch {
	case !settings.migrates("upgrade"):
		return nil, errors.New("group.consumer.migration.policy does not allow it")
	case g.protocolType != consumerProtocol:
		return nil, fmt.Errorf("its protocol type is %q", g.protocolType)
	case g.supported[streamsAssignor] > 0:
		return nil, errors.New("it belongs to a Kafka Streams application")
	case len(g.members) > c.maxSize():
		return nil, errors.New("it has more members than group.consumer.max.size")
	}
	assigned, owned := make([]consumer.Set, len(g.order)), make([]consumer.Set, len(g.order))
	for i, mb := range g.order {
		s, err := consumer.ParseClassicSubscription(mb.protocols[0].Metadata, settings.view)
		if err != nil {
			return nil, err
		}
		if assigned[i], err = consumer.ParseClassicAssignment(mb.assignment, settings.view); err != nil {
			return nil, err
		}
		owned[i] = s.Owned
		c.SetProfile(mb.id, &consumer.Profile{
			InstanceID: orEmpty(mb.instance), Rack: s.Rack, ClientID: mb.client.ID, ClientHost: mb.client.Host, RebalanceTimeout: mb.rebalance,
			Spec: consumer.Subscription{Topics: s.Topics, Classic: &consumer.Classic{SessionTimeout: mb.session, Protocols: mb.protocols}},
		})
		c.count(mb.id, 1)
		c.claim(mb.id, g.generation, assigned[i])
	}
	// During a rebalance, a cooperative consumer still processes partitions that are in no assignment.
	c.TargetEpoch = max(g.generation, 1)
	c.Epoch = c.TargetEpoch
	var records []coordinator.Record
	for i, mb := range g.order {
		current := c.claim(mb.id, g.generation, assigned[i], owned[i])
		if g.state != Stable || !current.Assigned.Matches(assigned[i]) {
			c.Epoch = c.TargetEpoch + 1
		}
		c.SetTarget(mb.id, current.Assigned.Set())
		adopted := c.Member(mb.id)
		records = append(records, c.profileRecord(mb.id, adopted.Profile), c.targetRecord(mb.id, adopted.Target), c.currentRecord(mb.id, current))
	}
	return append(records, c.epochRecord(c.Epoch), c.targetEpochRecord(now, c.TargetEpoch)), nil
}

// streamsAssignor is the protocol of classic Kafka Streams members. It is recognized by name, because their
// assignments and the user data in them are absent during a rebalance.
const streamsAssignor = "stream"

// claim makes a member the holder of those partitions that no other member holds.
func (c *consumerGroup) claim(memberID string, epoch int32, sets ...consumer.Set) *consumer.Current {
	current := &consumer.Current{Epoch: epoch, PreviousEpoch: epoch}
	for _, set := range sets {
		for topic, partitions := range set {
			for _, p := range partitions {
				if !c.HeldByOther(memberID, topic, p) {
					current.Assigned.Add(topic, membership.Grant{Partition: p, Epoch: epoch})
				}
			}
		}
	}
	c.SetCurrent(memberID, current)
	return current
}

// downgrade converts the group to a classic group if that is due. It waits until all members are in one epoch, which
// becomes the generation: a member in another generation would lose its partitions without a last commit.
func (c *consumerGroup) downgrade(now coordinator.Now) (res coordinator.Result, ok bool) {
	m := c.m
	if c.Len() == 0 || c.census.Classic < c.Len() || len(c.parked) > 0 || m.o.MaxSize > 0 && c.Len() > m.o.MaxSize ||
		!m.settings(c.id).migrates("downgrade") {
		return res, false
	}
	members := c.Snapshot()
	md, ok := c.classicMetadata(now, members)
	if !ok {
		return res, false
	}
	if res = m.convertToClassic(m.groups[c.id], md); m.full(coordinator.Size(res.Records)) {
		return coordinator.Result{}, false
	}
	m.o.Logger.Info("downgraded consumer group to classic group", "group", c.id, "generation", md.Generation, "members", len(members))
	for _, mb := range members {
		c.setTimer(mb.ID, -1, &res)
	}
	res.Then = append(res.Then, func(coordinator.Now) coordinator.Result {
		g := m.groups[c.id]
		for _, was := range members { // the classic record has only the selected protocol
			mb := g.members[was.ID]
			g.count(mb, -1)
			mb.protocols = was.Profile.Spec.Classic.Protocols
			g.count(mb, 1)
		}
		return coordinator.Result{}
	})
	return res, true
}

// classicMetadata returns the record of a classic group with these members, if they share an epoch and a protocol.
func (c *consumerGroup) classicMetadata(now coordinator.Now, members []consumer.Member) (Metadata, bool) {
	first, view := members[0], c.m.o.View()
	protocol, ok := c.census.CommonProtocol(first.Profile.Spec.Classic.Protocols)
	md := Metadata{
		ProtocolType: consumerProtocol, Protocol: protocol, Generation: first.Current.Epoch, Leader: first.ID, StateMillis: now.Millis,
		NeedsRebalance: c.state() != Stable || c.checked.cluster != view.Version(),
	}
	for _, mb := range members {
		if mb.Current.Epoch != md.Generation {
			return md, false
		}
		p := mb.Profile
		if own, _ := c.census.CommonProtocol(p.Spec.Classic.Protocols); own != protocol {
			md.NeedsRebalance = true // its last JoinGroup response named another protocol
		}
		md.Members = append(md.Members, MetadataMember{
			ID: mb.ID, InstanceID: orNil(p.InstanceID), Client: Client{p.ClientID, p.ClientHost},
			RebalanceMillis: int32(p.RebalanceTimeout.Milliseconds()), SessionMillis: int32(p.Spec.Classic.SessionTimeout.Milliseconds()),
			Subscription: protocolMetadata(p.Spec.Classic.Protocols, protocol), Assignment: consumer.ClassicAssignment(&mb, view),
		})
	}
	return md, ok
}
