package group

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/assign"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// shareGroup is a share group of KIP-932. Its members share partitions, so they never wait for each other. It has no
// committed offsets: the ledger lists the partitions that have delivery state, and only those are assigned.
type shareGroup struct {
	topicGroup
	ledger ledger.Ledger // replaced and never modified; Topics is nil without a record

	// These two fields are not in the log.
	covered  planInputs // for which the ledger has exactly the necessary topics
	attempts stateAttempts
}

var shareFormat = &format[consumer.TopicID, consumer.Subscription]{
	typ:      Share,
	groupKey: consumer.KeyShareGroup, targetEpochKey: consumer.KeyShareTargetEpoch,
	profileKey: consumer.KeyShareProfile, encodeProfile: consumer.EncodeShareProfile, parseProfile: consumer.ParseShareProfile,
	targetKey: consumer.KeyShareTarget, encodeTarget: consumer.EncodeTarget, parseTarget: consumer.ParseTarget,
	currentKey: consumer.KeyShareCurrent, encodeCurrent: consumer.EncodeShareCurrent, parseCurrent: consumer.ParseShareCurrent,
}

func newShareGroup(m *Machine, id string) *shareGroup {
	s := &shareGroup{}
	s.m, s.id, s.format, s.rules = m, id, shareFormat, s
	s.encodeGroup, s.parseGroup = consumer.EncodeShareGroup, consumer.ParseShareGroup
	return s
}

// shareGroup returns the share group with an id, or nil.
func (m *Machine) shareGroup(id string) *shareGroup {
	s, _ := m.groups[id].modern().(*shareGroup)
	return s
}

func (s *shareGroup) apply(key Key, r coordinator.Record) error {
	if key.Version != ledger.Key {
		return s.topicGroup.apply(key, r)
	}
	s.changes++
	return applyValue(r, ledger.Parse, func(l ledger.Ledger) { s.ledger, s.m.stateEpoch = l, max(s.m.stateEpoch, l.Epoch) })
}

func (s *shareGroup) hasRecords() bool { return s.roster.hasRecords() || s.ledger.Topics != nil }

func (s *shareGroup) bytes() int { return s.topicGroup.bytes() + s.ledger.Bytes() }

func (s *shareGroup) tombstones() []coordinator.Record {
	return append([]coordinator.Record{s.record(ledger.Key, "", nil)}, s.roster.tombstones()...)
}

func (s *shareGroup) dump(b *strings.Builder) {
	s.roster.dump(b)
	fmt.Fprintf(b, "  hash=%d subscribers=%v state-epoch=%d deleting=%t\n", s.hash, s.subscribers(), s.ledger.Epoch, s.ledger.DeletesGroup)
	for _, id := range consumer.SortedIDs(s.ledger.Topics) {
		fmt.Fprintf(b, "  topic %x %+v\n", id, *s.ledger.Topics[id])
	}
}

func (s *shareGroup) close() []coordinator.Reply {
	return append(s.roster.close(), s.attempts.takeWaiting()...)
}

// state returns one of the two states that clients know for a share group.
func (s *shareGroup) state() State {
	if s.Len() == 0 {
		return Empty
	}
	return Stable
}

func (s *shareGroup) reconcile(mb *consumer.Member, _ consumer.Set) *consumer.Current {
	return mb.Current.Reconcile(s.TargetEpoch, s.wanted(mb), consumer.Set{}, func(consumer.TopicID, int32) bool { return false })
}

func (s *shareGroup) exclusive(consumer.TopicID) bool { return false }

func (s *shareGroup) maintain(now coordinator.Now) coordinator.Result {
	res := s.cover(now)
	res.Then = append(res.Then, s.advanceState, s.assignInitialized)
	return res
}

func (s *shareGroup) assignInitialized(now coordinator.Now) (res coordinator.Result) {
	if !now.Time.Before(s.holdUntil) && s.needsPlan(now) {
		s.startPlan(consumer.Sharing(s.ledger.Initialized()), s.storeAssignment, &res)
	}
	return res
}

func (s *shareGroup) mayCommit(*CommitRequest) error { return errNotOfType(s.m.groups[s.id], Consumer) }

func (s *shareGroup) mayFetch(MemberEpoch) error { return nil } // the response has no offsets, as for an unknown group

func (s *shareGroup) evict(_ coordinator.Now, leavers []Leaver, _ *coordinator.Result) []error {
	return slices.Repeat([]error{ErrUnknownMember}, len(leavers))
}

// ShareRequest is a ShareGroupHeartbeat. Its sender has no instance id and no rebalance timeout.
type ShareRequest struct {
	Sender
	Topics []string // nil: unchanged
}

// Validate checks what does not depend on the group.
func (req *ShareRequest) Validate() error {
	if req.Epoch == membership.JoinEpoch && len(req.Topics) == 0 {
		return fmt.Errorf("%w: a joining member must send topic names", ErrInvalidRequest)
	}
	return cmp.Or(CheckShareMemberID(req.MemberID), req.validate())
}

// CheckShareMemberID validates the member id of any request of a share consumer.
func CheckShareMemberID(id string) error {
	const limit = 36 // a UUID in text form, as in Kafka
	if id == "" || javaLength(id) > limit {
		return fmt.Errorf("%w: the member id must have 1 to %d characters", ErrInvalidRequest, limit)
	}
	return nil
}

// ShareHeartbeat handles a valid ShareGroupHeartbeat. A join creates the group, but never converts one of another type.
func (m *Machine) ShareHeartbeat(now coordinator.Now, req ShareRequest, answer func(ConsumerAnswer)) coordinator.Result {
	s, g := m.shareGroup(req.Group), m.groups[req.Group]
	fail := func(err error) { answer(ConsumerAnswer{Err: err}) }
	switch {
	case g == nil && req.Epoch == membership.JoinEpoch:
		draft := newShareGroup(m, req.Group)
		retry := func(now coordinator.Now) coordinator.Result { return m.ShareHeartbeat(now, req, answer) }
		return draft.create(now, draft.shareHeartbeat(req, answer), retry)
	case s == nil:
		return reject(req.Group, m.errNoGroup(g, Share), fail)
	case s.ledger.DeletesGroup:
		return reject(req.Group, ErrDeletingState, fail)
	}
	return s.heartbeat(now, s.shareHeartbeat(req, answer))
}

func (s *shareGroup) shareHeartbeat(req ShareRequest, answer func(ConsumerAnswer)) *consumerHeartbeat {
	// A share consumer does not report its partitions. Its epoch confirms the assignment that came with that epoch.
	owned := consumer.Set{}
	if mb := s.Member(req.MemberID); mb != nil && mb.Current.Epoch == req.Epoch {
		owned = mb.Current.Assigned.Set()
	}
	h := s.newHeartbeat(&ConsumerRequest{Sender: req.Sender, Topics: req.Topics, Owned: owned}, answer)
	h.admit = func(subscription consumer.Subscription) (int, error) {
		if next := s.ledger.Clone(); next.Cover(s.m.o.View(), slices.Values(subscription.Topics)) {
			if err := s.checkLedger(next); err != nil {
				return 0, err
			}
		}
		return s.admitSubscription(req.MemberID, subscription)
	}
	return h
}

// DescribeShare describes a share group, once its records are committed.
func (m *Machine) DescribeShare(id string, answer func(ConsumerDescription, error)) coordinator.Result {
	if id == "" {
		return reject(id, ErrInvalidGroupID, func(err error) { answer(ConsumerDescription{}, err) })
	}
	return readModern(m, id, Share, answer, func(s *shareGroup) ConsumerDescription {
		return s.description(s.state(), assign.NameSimple)
	})
}
