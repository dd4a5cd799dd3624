package group

import (
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// Type is the protocol of a group.
type Type uint8

// The group types. All but Classic are modern: the broker computes their assignments.
const (
	Classic Type = iota
	Consumer
	Streams
	Share
	typeCount
)

// String returns Kafka's name of the type. It is also the prefix of the type's properties.
func (t Type) String() string { return [...]string{"classic", "consumer", "streams", "share"}[t] }

// modern is the part of a group that depends on its type, for all types but Classic. Apply creates it for the type's
// first record and drops it with the last tombstone. An implementation embeds a roster, which has most methods.
type modern interface {
	// apply applies a record of the type. It must accept records in any order, and must not keep their bytes.
	apply(key Key, r coordinator.Record) error
	hasRecords() bool
	// tombstones returns a tombstone for each record.
	tombstones() []coordinator.Record
	// bytes estimates the memory of the records' state. Only apply may change the result.
	bytes() int
	dump(b *strings.Builder)

	// start checks a group that was loaded, and starts its timers.
	start(now coordinator.Now) coordinator.Result
	// removeAll removes all members.
	removeAll(now coordinator.Now) coordinator.Result
	// expire handles the timer of a member, or with an empty id the timer of the group.
	expire(now coordinator.Now, memberID string) coordinator.Result
	// close is called when the machine drops the state. It returns the replies that still wait.
	close() []coordinator.Reply

	summary() summary
	state() State
	// subscribedTopics returns the topics whose offsets the members need, or false if they are not known.
	subscribedTopics() (map[string]struct{}, bool)
	// mayCommit and mayFetch validate the member of a request for offsets.
	mayCommit(req *CommitRequest) error
	mayFetch(sender MemberEpoch) error
	// evict handles a LeaveGroup, and returns the result for each leaver.
	evict(now coordinator.Now, leavers []Leaver, res *coordinator.Result) []error
}

// summary has the facts that all modern groups share.
type summary struct {
	typ     Type
	members int
	epoch   int32
	// targetMillis is the wall clock of the last target assignment. An empty group became empty at that time.
	targetMillis int64
}

// newModern returns the empty state of a group of a modern type.
func (m *Machine) newModern(t Type, id string) modern {
	switch t {
	case Consumer:
		return newConsumerGroup(m, id)
	case Streams:
		return newStreamsGroup(m, id)
	case Share:
		return newShareGroup(m, id)
	default:
		panic(fmt.Sprintf("group: type %v has records but no state", t))
	}
}

// modern returns the state of a modern group, or nil if g is classic or nil.
func (g *group) modern() modern {
	if g == nil {
		return nil
	}
	for _, state := range g.types {
		if state != nil {
			return state
		}
	}
	return nil
}

// size returns the number of members of a group of any type.
func (g *group) size() int {
	if state := g.modern(); state != nil {
		return state.summary().members
	}
	return len(g.members)
}

// empty reports whether a group of any type is in the state Empty.
func (g *group) empty() bool { return g.state == Empty && g.size() == 0 }

// listed returns the group's entry in a list, which is the zero value if g is nil.
func (g *group) listed() Listed {
	if g == nil {
		return Listed{}
	}
	if state := g.modern(); state != nil {
		t := state.summary().typ
		return Listed{Group: g.id, Type: t, ProtocolType: t.String(), State: state.state()}
	}
	return Listed{Group: g.id, ProtocolType: g.protocolType, State: g.state}
}

// tombstones returns the tombstones of the group's records, except for its offsets.
func (g *group) tombstones() []coordinator.Record {
	if state := g.modern(); state != nil {
		return state.tombstones()
	}
	if g.saved != nil {
		return []coordinator.Record{groupTombstone(g.id)}
	}
	return nil
}

// applyModern applies a record of a modern group.
func (m *Machine) applyModern(key Key, r coordinator.Record) error {
	g := m.ensure(key.Group)
	state := g.types[key.Type]
	if state == nil {
		state = m.newModern(key.Type, g.id)
	} else {
		m.chargeMembers(-state.bytes())
	}
	err := state.apply(key, r)
	if state.hasRecords() {
		g.types[key.Type] = state
		m.chargeMembers(state.bytes())
	} else {
		g.types[key.Type] = nil
		state.close() // no reply waits in a group without members
		m.dropIfUnused(g)
	}
	if r.Value != nil {
		g.lastType = key.Type
	}
	if err != nil {
		return fmt.Errorf("group %q, record type %d: %w", key.Group, key.Version, err)
	}
	return nil
}

// restoreModern schedules the start of a loaded group that has records of a modern type. If a lost tombstone has left
// records of several types, the type that was written last remains.
func (m *Machine) restoreModern(g *group, res *coordinator.Result) (remainsClassic bool) {
	keep := g.types[g.lastType]
	if keep == nil && g.saved == nil {
		keep = g.modern()
	}
	var stale []coordinator.Record
	if keep != nil && g.saved != nil {
		stale = append(stale, groupTombstone(g.id))
	}
	for _, state := range g.types {
		if state == nil {
			continue
		}
		if m.chargeMembers(state.bytes()); state != keep {
			stale = append(stale, state.tombstones()...)
		}
	}
	if len(stale) > 0 {
		m.o.Logger.Warn("deleting records of a group's former type", "group", g.id, "records", len(stale))
		res.Then = append(res.Then, write(g.id, stale...))
	}
	if keep != nil {
		if g.restored {
			res.Then = append(res.Then, keep.removeAll)
		}
		res.Then = append(res.Then, keep.start)
	}
	return keep == nil
}

// write returns a step that writes records of a group.
func write(groupID string, records ...coordinator.Record) coordinator.Step {
	return func(coordinator.Now) coordinator.Result { return coordinator.Result{Key: groupID, Records: records} }
}

// reject returns the result of a request that fails. It waits for the group's records, which may be the reason.
func reject(groupID string, err error, fail coordinator.Reply) coordinator.Result {
	res := coordinator.Result{Key: groupID, Reads: true}
	replyError(fail, err, &res)
	return res
}

// errNotOfType is the error for a request that needs a group of type t. g may be nil.
func errNotOfType(g *group, t Type) error {
	if g == nil {
		return ErrGroupNotFound
	}
	return fmt.Errorf("%w as a %v group: it is a %v group", ErrGroupNotFound, t, g.listed().Type)
}

// readModern responds with a value that is read from a group of type t, once the group's records are committed.
func readModern[G modern, V any](m *Machine, id string, t Type, answer func(V, error), read func(G) V) coordinator.Result {
	var v, none V
	var err error
	if state, ok := m.groups[id].modern().(G); ok {
		v = read(state)
	} else {
		err = errNotOfType(m.groups[id], t)
	}
	reply := func(uncommitted error) {
		if uncommitted != nil {
			v, err = none, uncommitted
		}
		answer(v, err)
	}
	return coordinator.Result{Key: id, Reads: true, NoWait: !m.uncommitted(id).hasModern(), Replies: []coordinator.Reply{reply}}
}

// convertToClassic replaces the records of a modern group with a classic group's record, in one batch.
func (m *Machine) convertToClassic(g *group, md Metadata) coordinator.Result {
	id := g.id
	restore := func(now coordinator.Now) coordinator.Result {
		res := coordinator.Result{Key: id}
		m.restore(now, m.groups[id], md, &res)
		return res
	}
	return coordinator.Result{Key: id, Records: append(g.tombstones(), groupRecord(id, md)), Then: []coordinator.Step{restore}}
}

// joinModern handles a JoinGroup for a modern group. An empty group becomes classic: its generation continues from the
// group epoch, and its offsets keep their retention. A share group keeps its type.
func (m *Machine) joinModern(now coordinator.Now, g *group, req JoinRequest, answer func(JoinAnswer)) coordinator.Result {
	s := g.modern().summary()
	_, pending := g.pendingJoin[req.MemberID]
	switch c, isConsumer := g.modern().(*consumerGroup); {
	case isConsumer && s.members > 0:
		return c.classicJoin(now, g, req, answer)
	case s.members > 0, s.typ == Share, !g.supports(req.ProtocolType, req.Protocols):
		return reject(g.id, ErrInconsistentProtocol, failJoin(req.MemberID, answer))
	case req.MemberID != "" && !pending:
		return reject(g.id, ErrUnknownMember, failJoin(req.MemberID, answer))
	}
	res := m.convertToClassic(g, Metadata{ProtocolType: consumerProtocol, Generation: s.epoch, StateMillis: s.targetMillis})
	res.Then = append(res.Then, func(now coordinator.Now) coordinator.Result { return m.Join(now, req, answer) })
	return res
}

func failJoin(memberID string, answer func(JoinAnswer)) coordinator.Reply {
	return func(err error) { answer(JoinAnswer{Err: err, MemberID: memberID, Generation: -1}) }
}

// resetClassic clears the classic state of a group that becomes modern. Pending member ids remain valid.
func (m *Machine) resetClassic(now coordinator.Now, g *group, res *coordinator.Result) {
	for len(g.order) > 0 {
		g.remove(g.order[0].id, res)
	}
	m.setJoinTimer(now, g, -1, res)
	m.endSync(g, res)
	g.state, g.initial, g.stateMillis, g.generation, g.protocolType, g.protocol = Empty, false, -1, 0, "", ""
}
