package group

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
)

// group is one group. Only saved, offsets, pending and types are in the log, and only Apply changes them.
type group struct {
	id      string
	account *Account
	saved   []byte // value of the group's last record; nil: it has none
	offsets map[TopicPartition]Committed
	pending map[TopicPartition][]pendingOffset // of open transactions, in the order of their records
	loaded  Metadata                           // the parsed value of saved, only between Apply and Loaded

	// restored is set if the last record of the membership is from the source of a cluster restore.
	restored bool

	// types has the state of a modern group. Only while the log is loaded can a group have records of several types.
	types    [typeCount]modern
	lastType Type // of the last loaded record

	// The remaining fields are the state of a classic group. A modern group uses only pendingJoin.
	state       State
	initial     bool  // PreparingRebalance was entered from Empty
	stateMillis int64 // the wall clock when state was entered; -1: not known
	generation  int32

	protocolType, protocol, leader string // empty: none

	members map[string]*member
	order   []*member         // the members, in the order in which they joined
	static  map[string]string // member id of each group instance id
	// supported counts the members that support a protocol.
	supported map[string]int
	// awaiting counts the members whose JoinGroup waits.
	awaiting int
	// pendingJoin holds member ids that were given out and not used yet; see addPending and removePending.
	pendingJoin map[string]struct{}
	// pendingSync holds the members that have not sent SyncGroup in this generation.
	pendingSync map[string]struct{}
	// joinEnds and syncEnds are when the timers of the two phases were to fire.
	joinEnds, syncEnds time.Time

	// The initial rebalance waits while new members keep joining.
	newMember          bool
	delayed, delayLeft time.Duration
}

// member is a member of a group.
type member struct {
	id                 string
	instance           *string
	client             Client
	session, rebalance time.Duration
	protocols          []Protocol // each name once
	assignment         []byte
	isNew              bool // its first JoinGroup has not been answered

	join func(JoinAnswer) // answers its JoinGroup; nil: none waits
	sync func(SyncAnswer) // answers its SyncGroup; nil: none waits

	// The session ends at deadline. A heartbeat moves only deadline. When the timer fires, at armed, it is set again if the
	// deadline has moved.
	deadline, armed time.Time
}

func newGroup(id string, account *Account) *group {
	return &group{
		id: id, account: account, stateMillis: -1,
		members: map[string]*member{}, static: map[string]string{}, supported: map[string]int{},
		pendingJoin: map[string]struct{}{}, pendingSync: map[string]struct{}{},
	}
}

// enter changes the state.
func (g *group) enter(now coordinator.Now, s State) {
	g.initial = s == PreparingRebalance && g.state == Empty
	g.state, g.stateMillis = s, now.Millis
}

// add makes mb a member.
func (g *group) add(mb *member) {
	if mb.instance != nil {
		g.static[*mb.instance] = mb.id
	}
	if g.leader == "" {
		g.leader = mb.id
	}
	g.members[mb.id] = mb
	g.order = append(g.order, mb)
	g.count(mb, 1)
	g.removePending(mb.id)
}

// remove removes a member, or an id that was given out and not used yet.
func (g *group) remove(id string, res *coordinator.Result) {
	delete(g.pendingSync, id)
	if g.removePending(id) {
		res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{sessionTimer, g.id, id}, After: -1})
	}
	mb := g.members[id]
	if mb == nil {
		return
	}
	g.answerJoin(mb, JoinAnswer{Err: ErrUnknownMember, Generation: -1}, res)
	g.answerSync(mb, SyncAnswer{Err: ErrUnknownMember}, res)
	g.disarm(mb, res)
	g.count(mb, -1)
	delete(g.members, id)
	g.order = slices.DeleteFunc(g.order, func(o *member) bool { return o == mb })
	if mb.instance != nil && g.static[*mb.instance] == id {
		delete(g.static, *mb.instance)
	}
	if g.leader == id {
		g.leader = ""
		if len(g.order) > 0 {
			g.leader = g.order[0].id
		}
	}
}

// count adds a member to supported and to the account with n = 1, and removes it with n = -1.
func (g *group) count(mb *member, n int) {
	g.account.bytes.Add(int64(n * mb.bytes()))
	for _, p := range mb.protocols {
		g.supported[p.Name] += n
		if g.supported[p.Name] == 0 {
			delete(g.supported, p.Name)
		}
	}
}

// supports reports whether a member with these protocols can be in the group.
func (g *group) supports(protocolType string, protocols []Protocol) bool {
	if g.state == Empty {
		return protocolType != "" && len(protocols) > 0
	}
	return protocolType == g.protocolType && slices.ContainsFunc(protocols, func(p Protocol) bool {
		return g.supported[p.Name] == len(g.members)
	})
}

// selectProtocol returns the protocol with the most votes. Each member votes for the first of its protocols that all members
// support. Among equals the one that got a vote first wins.
func (g *group) selectProtocol() string {
	votes := map[string]int{}
	var order []string
	for _, mb := range g.order {
		i := slices.IndexFunc(mb.protocols, func(p Protocol) bool { return g.supported[p.Name] == len(g.members) })
		if i < 0 {
			continue
		}
		name := mb.protocols[i].Name
		if votes[name] == 0 {
			order = append(order, name)
		}
		votes[name]++
	}
	invariant.Check(len(order) > 0, "group-has-protocol", "group %q has no protocol that all members support", g.id)
	if len(order) == 0 {
		return ""
	}
	return slices.MaxFunc(order, func(a, b string) int { return cmp.Compare(votes[a], votes[b]) })
}

// electLeader keeps the leader if it has joined again, else takes the first member that has. It returns false if none has.
func (g *group) electLeader() bool {
	if mb := g.members[g.leader]; mb != nil && mb.join != nil {
		return true
	}
	for _, mb := range g.order {
		if mb.join != nil {
			g.leader = mb.id
			return true
		}
	}
	return false
}

// allJoined reports whether all members have joined again, and no id is pending.
func (g *group) allJoined() bool {
	return g.awaiting == len(g.members) && len(g.pendingJoin) == 0
}

// rebalanceTimeout returns the longest rebalance timeout of the members.
func (g *group) rebalanceTimeout() time.Duration {
	var d time.Duration
	for _, mb := range g.order {
		d = max(d, mb.rebalance)
	}
	return d
}

// check returns an error if there is no such member, or another one has its group instance id.
func (g *group) check(id string, instance *string) error {
	if instance != nil {
		switch current, ok := g.static[*instance]; {
		case !ok:
			return ErrUnknownMember
		case current != id:
			return ErrFencedInstance
		}
	}
	if g.members[id] == nil {
		return ErrUnknownMember
	}
	return nil
}

// parkJoin lets the member's JoinGroup wait. If an earlier one still waits, the client has given up its connection.
func (g *group) parkJoin(mb *member, answer func(JoinAnswer), res *coordinator.Result) {
	g.answerJoin(mb, JoinAnswer{Err: ErrRebalanceInProgress, MemberID: mb.id, Generation: -1}, res)
	mb.join = answer
	g.awaiting++
}

// answerJoin answers the member's JoinGroup, if one waits.
func (g *group) answerJoin(mb *member, a JoinAnswer, res *coordinator.Result) {
	if mb.join == nil {
		return
	}
	replyJoin(mb.join, a, res)
	mb.join = nil
	g.awaiting--
}

func replyJoin(answer func(JoinAnswer), a JoinAnswer, res *coordinator.Result) {
	res.Replies = append(res.Replies, func(err error) {
		if err != nil {
			a = JoinAnswer{Err: err, MemberID: a.MemberID, Generation: -1}
		}
		answer(a)
	})
}

// answerSync answers the member's SyncGroup, if one waits.
func (g *group) answerSync(mb *member, a SyncAnswer, res *coordinator.Result) bool {
	if mb.sync == nil {
		return false
	}
	replySync(mb.sync, a, res)
	mb.sync = nil
	return true
}

func replySync(answer func(SyncAnswer), a SyncAnswer, res *coordinator.Result) {
	res.Replies = append(res.Replies, func(err error) {
		if err != nil {
			a = SyncAnswer{Err: err}
		}
		answer(a)
	})
}

// renewSession lets the member's session end after d.
func (g *group) renewSession(now coordinator.Now, mb *member, d time.Duration, res *coordinator.Result) {
	mb.deadline = now.Time.Add(d)
	if mb.armed.IsZero() || mb.armed.After(mb.deadline) {
		mb.armed = mb.deadline
		res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{sessionTimer, g.id, mb.id}, After: d})
	}
}

func (g *group) disarm(mb *member, res *coordinator.Result) {
	if !mb.armed.IsZero() {
		mb.armed = time.Time{}
		res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{sessionTimer, g.id, mb.id}, After: -1})
	}
}

// metadata returns the content of the group's record.
func (g *group) metadata(awaitsSync bool) Metadata {
	md := Metadata{
		ProtocolType: g.protocolType, Generation: g.generation, Protocol: g.protocol, Leader: g.leader,
		StateMillis: g.stateMillis, AwaitsSync: awaitsSync,
	}
	for _, mb := range g.order {
		md.Members = append(md.Members, MetadataMember{
			ID: mb.id, InstanceID: mb.instance, Client: mb.client,
			RebalanceMillis: int32(mb.rebalance.Milliseconds()), SessionMillis: int32(mb.session.Milliseconds()),
			Subscription: mb.metadata(g.protocol), Assignment: mb.assignment,
		})
	}
	return md
}

// joinMembers returns the members for the leader's JoinAnswer.
func (g *group) joinMembers() []JoinMember {
	list := make([]JoinMember, len(g.order))
	for i, mb := range g.order {
		list[i] = JoinMember{mb.id, mb.instance, mb.metadata(g.protocol)}
	}
	return list
}

// metadata returns the member's metadata for a protocol.
func (mb *member) metadata(protocol string) []byte { return protocolMetadata(mb.protocols, protocol) }

func protocolMetadata(protocols []Protocol, protocol string) []byte {
	for _, p := range protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return nil
}

// matches reports whether the member has exactly these protocols with this metadata.
func (mb *member) matches(protocols []Protocol) bool {
	return slices.EqualFunc(mb.protocols, protocols, func(a, b Protocol) bool {
		return a.Name == b.Name && string(a.Metadata) == string(b.Metadata)
	})
}

// sortedOffsets returns the committed offsets that are wanted; nil wants all.
func (g *group) sortedOffsets(wanted func(*Committed) bool) []Committed {
	return sortOffsets(g.offsets, wanted)
}

func sortOffsets(offsets map[TopicPartition]Committed, wanted func(*Committed) bool) []Committed {
	var list []Committed
	if wanted == nil {
		list = make([]Committed, 0, len(offsets))
	}
	for _, c := range offsets {
		if wanted == nil || wanted(&c) {
			list = append(list, c)
		}
	}
	slices.SortFunc(list, func(a, b Committed) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return list
}

// consumerProtocol is the protocol type whose metadata names topics.
const consumerProtocol = "consumer"

// subscribedTopics reads the topics of the generation from the members' metadata. It returns false if the group's protocol does
// not have them. The result is not cached: a set of short names takes ten times as much memory as the metadata.
func (g *group) subscribedTopics() (map[string]struct{}, bool) {
	if state := g.modern(); state != nil {
		return state.subscribedTopics()
	}
	if g.protocolType != consumerProtocol || g.generation == 0 {
		return nil, false
	}
	topics := map[string]struct{}{}
	for _, mb := range g.order {
		if !mb.isNew && !subscription(mb.metadata(g.protocol), topics) {
			return nil, false
		}
	}
	return topics, true
}

// sameTopics reports whether a member's assignment still fits after its metadata has changed from a to b. It does not if a consumer
// subscribes to other topics. Of metadata that names no topics the coordinator cannot tell, and keeps the assignment.
func (g *group) sameTopics(a, b []byte) bool {
	before, after := map[string]struct{}{}, map[string]struct{}{}
	return g.protocolType != consumerProtocol || !subscription(a, before) || !subscription(b, after) || maps.Equal(before, after)
}

// subscription adds the topics of a consumer's subscription to topics. A subscription begins with an int16 version and an array
// of strings; later versions only add fields at the end.
func subscription(b []byte, topics map[string]struct{}) bool {
	if len(b) < 6 {
		return false
	}
	n := int32(binary.BigEndian.Uint32(b[2:]))
	b = b[6:]
	for ; n > 0; n-- {
		if len(b) < 2 {
			return false
		}
		l := int(int16(binary.BigEndian.Uint16(b)))
		if l < 0 || len(b) < 2+l {
			return false
		}
		topics[string(b[2:2+l])] = struct{}{}
		b = b[2+l:]
	}
	return true
}
