package group

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// MaxMembers bounds the members of one group, whatever its size limit is.
const MaxMembers = 10_000

// Sender has the fields that the heartbeats of all modern groups share.
type Sender struct {
	Group, MemberID  string
	Epoch            int32
	InstanceID, Rack *string       // nil: unchanged
	RebalanceTimeout time.Duration // negative: unchanged
	Client           Client
}

// validate checks what does not depend on the group's state.
func (s *Sender) validate() error {
	blank := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	var problem string
	switch {
	case blank(&s.Group):
		problem = "the group id is empty"
	case blank(&s.MemberID):
		problem = "the member id is empty"
	case blank(s.InstanceID):
		problem = "the instance id is empty"
	case blank(s.Rack):
		problem = "the rack is empty"
	case s.Epoch < membership.AwayEpoch:
		problem = "the member epoch is below -2"
	case s.Epoch == membership.AwayEpoch && s.InstanceID == nil:
		problem = "only a static member can leave with epoch -2"
	case s.Epoch == membership.JoinEpoch && s.RebalanceTimeout < 0:
		problem = "a joining member must send its rebalance timeout"
	default:
		return nil
	}
	return fmt.Errorf("%w: %s", ErrInvalidRequest, problem)
}

// heartbeat is a member's request to a roster.
type heartbeat[K comparable, S membership.Spec] struct {
	Sender
	owned membership.Set[K] // nil: not reported
	full  bool              // the member sent all fields, and expects its assignment

	// update returns the member's spec after the request, and whether the change needs a new assignment. It gets the
	// zero value for a new member, and must have no side effects. An empty list must be nil, as in a parsed record.
	update func(old S) (spec S, reassign bool)
	// admit, if set, can reject a member that is new or needs a new assignment. It returns how much memory the group
	// will need in addition to the member's own.
	admit func(spec S) (bytes int, err error)
	// preempts, if set, reports whether the sender may replace a static member that has not left.
	preempts func(holder S) bool
	// accepted, if set, is called for a valid request of a member that stays, before an assignment can start.
	accepted func()

	// Exactly one of respond and fail is called. respond adds the reply to res, after the request's records were applied.
	respond func(now coordinator.Now, o outcome[K], res *coordinator.Result)
	fail    coordinator.Reply
}

// outcome is what a successful heartbeat reports to the member.
type outcome[K comparable] struct {
	epoch      int32
	assignment membership.Set[K] // nil: unchanged
}

// transition is the effect of a heartbeat on its member.
type transition[K comparable, S membership.Spec] struct {
	old     *membership.Member[K, S] // nil for a new member; it has another id if a static member is replaced
	next    membership.Member[K, S]
	records []coordinator.Record
}

// create handles the first join of a group that does not exist, or is empty and classic. r is a new roster that only
// validates the request, so that a rejected join changes nothing. retry repeats the request once the group exists.
func (r *roster[K, S]) create(now coordinator.Now, h *heartbeat[K, S], retry coordinator.Step) coordinator.Result {
	if _, err := r.plan(now, h); err != nil {
		return reject(r.id, err, h.fail)
	}
	res := coordinator.Result{Key: r.id, Then: []coordinator.Step{retry}}
	epoch := int32(1) // a member that joins before the first assignment needs an epoch above 0
	if g := r.m.groups[r.id]; g != nil {
		epoch, res.Records = max(epoch, g.generation), g.tombstones()
		r.m.resetClassic(now, g, &res)
	}
	res.Records = append(res.Records, r.firstRecords(now, epoch)...)
	return res
}

// firstRecords returns the records that create the group. In Kafka, any earlier offset of that name implies a classic group
// until its tombstone. Kafka converts such a group to the other types, but fails to load a share group after it.
func (r *roster[K, S]) firstRecords(now coordinator.Now, epoch int32) (records []coordinator.Record) {
	if r.format.typ == Share {
		records = append(records, groupTombstone(r.id))
	}
	return append(records, r.epochRecord(epoch), r.targetEpochRecord(now, epoch))
}

// heartbeat lets a member join, stay or leave.
func (r *roster[K, S]) heartbeat(now coordinator.Now, h *heartbeat[K, S]) coordinator.Result {
	if h.Epoch < 0 {
		return r.leave(now, h)
	}
	t, err := r.plan(now, h)
	if err != nil {
		res := reject(r.id, err, h.fail)
		if t.old != nil && t.old.ID == h.MemberID { // the member is alive, although its change has to wait
			r.renew(now, t.old, &res)
		}
		return res
	}
	res := coordinator.Result{Key: r.id, Records: t.records}
	r.track(now, h, &t, &res)
	if h.accepted != nil {
		h.accepted()
	}
	switch {
	case len(t.records) == 0:
		r.respond(now, h, &res)
		return res
	case t.old == nil:
		r.m.o.Logger.Info("member joined group", "group", r.id, "member", h.MemberID, "client_id", h.Client.ID)
		r.parked = append(r.parked, h)
	default:
		if t.old.ID != h.MemberID {
			r.m.o.Logger.Info("static member rejoined", "group", r.id, "old_member", t.old.ID, "member", h.MemberID)
			r.setTimer(t.old.ID, -1, &res)
		}
		res.Then = append(res.Then, r.respondStep(h))
	}
	res.Then = append(res.Then, r.settle)
	return res
}

// identify returns the member that a heartbeat continues or replaces, or nil for a new member.
func (r *roster[K, S]) identify(h *heartbeat[K, S]) (*membership.Member[K, S], error) {
	if h.Epoch != membership.JoinEpoch {
		mb, err := r.Find(h.MemberID, orEmpty(h.InstanceID))
		if err != nil {
			return nil, err
		}
		return mb, mb.Current.CheckEpoch(h.Epoch, h.owned)
	}
	switch mb, holder := r.Member(h.MemberID), r.Static(orEmpty(h.InstanceID)); {
	case holder == nil || holder == mb:
		return mb, nil
	case mb == nil && (holder.Current.Epoch == membership.AwayEpoch || h.preempts != nil && h.preempts(holder.Profile.Spec)):
		return holder, nil
	}
	return nil, ErrUnreleasedInstance
}

// plan validates a heartbeat and returns its effect, without changing anything.
func (r *roster[K, S]) plan(now coordinator.Now, h *heartbeat[K, S]) (t transition[K, S], err error) {
	old, err := r.identify(h)
	if err != nil {
		return t, err
	}
	before := membership.Member[K, S]{ID: h.MemberID, Profile: &membership.Profile[S]{}, Current: &membership.Current[K]{}}
	if t.old = old; old != nil {
		before = *old
	}
	t.next = before
	var reassign bool
	t.next.Profile, reassign = h.profile(before.Profile)
	reassign = reassign || old == nil
	if r.advances(now, h, &before) {
		t.next.Current = r.rules.reconcile(&t.next, h.owned)
	}
	t.next.ID = h.MemberID

	replaces := before.ID != h.MemberID
	if replaces {
		t.records = append(r.memberTombstones(before.ID), r.targetRecord(h.MemberID, before.Target))
	}
	if reassign || replaces || !reflect.DeepEqual(before.Profile, t.next.Profile) {
		if err := r.admit(now, h, &t, reassign); err != nil {
			return t, err
		}
		t.records = append(t.records, r.profileRecord(h.MemberID, t.next.Profile))
	}
	if reassign {
		t.records = append(t.records, r.epochRecord(r.Epoch+1))
	}
	if replaces || t.next.Current != before.Current {
		t.records = append(t.records, r.currentRecord(h.MemberID, t.next.Current))
	}
	if len(t.records) > 0 && now.Stalled {
		return t, coordinator.ErrUnavailable
	}
	return t, r.checkBatch("the member's records", coordinator.Size(t.records))
}

// profile returns the member's profile after the heartbeat.
func (h *heartbeat[K, S]) profile(old *membership.Profile[S]) (_ *membership.Profile[S], reassign bool) {
	p := *old
	p.InstanceID, p.Rack = cmp.Or(orEmpty(h.InstanceID), p.InstanceID), cmp.Or(orEmpty(h.Rack), p.Rack)
	p.ClientID, p.ClientHost = h.Client.ID, h.Client.Host
	if h.RebalanceTimeout >= 0 {
		p.RebalanceTimeout = h.RebalanceTimeout
	}
	p.Spec, reassign = h.update(old.Spec)
	return &p, reassign
}

// advances reports whether a heartbeat may move its member toward the target. Otherwise the member's current state
// is repeated.
func (r *roster[K, S]) advances(now coordinator.Now, h *heartbeat[K, S], mb *membership.Member[K, S]) bool {
	switch {
	case h.Epoch == membership.JoinEpoch:
		return true
	case h.Epoch != mb.Current.Epoch:
		return false // a response was lost; if the next epoch were lost too, the member would be fenced
	case mb.Current.State == membership.Unrevoked:
		return true // members report a release only once, so it must be recorded or fail
	case h.owned == nil && r.session(mb.ID).delivery == sentOnce:
		return false // a member that missed a partition would never confirm its release
	}
	return !now.Stalled
}

// admit checks the limits for a new or changed profile.
func (r *roster[K, S]) admit(now coordinator.Now, h *heartbeat[K, S], t *transition[K, S], reassign bool) error {
	more := t.next.Bytes()
	if t.old != nil {
		more -= t.old.Bytes()
	} else if limit := r.maxSize(); r.Len() >= limit {
		return fmt.Errorf("%w: it has the maximum of %d members (group.%s)", ErrGroupLimit, limit, r.property("max.size"))
	}
	if r.Len() == 0 {
		more += indexOverhead
	}
	if r.m.groups[r.id].modern() == nil {
		more += r.bytes() // the group is not in the account yet
	}
	if t.old == nil || len(h.MemberID) > len(t.old.ID) {
		// One request can remove all members, with three tombstones each.
		if err := r.checkBatch("the keys of its members", 3*r.keyBytes(h.MemberID)); err != nil {
			return err
		}
	}
	if reassign && h.admit != nil {
		extra, err := h.admit(t.next.Profile.Spec)
		if err != nil {
			return err
		}
		more += extra
	}
	if !r.m.o.Account.allowsMembers(more, t.old != nil) {
		return r.m.refuseMember(now, r.id)
	}
	return nil
}

func (r *roster[K, S]) maxSize() int {
	return min(r.m.settings(r.id).number(r.property("max.size")), MaxMembers)
}

// keyBytes bounds the size of a batch without its partitions, if it has a record for each member including a new one,
// and the two records of the epochs.
func (r *roster[K, S]) keyBytes(newID string) int {
	const perRecord = 56 // the record's framing, and the fixed fields of key and value
	return (r.Len()+3)*(perRecord+len(r.id)) + r.IDBytes() + len(newID)
}

// checkBatch returns an error if size bytes of records do not fit into one batch.
func (r *roster[K, S]) checkBatch(what string, size int) error {
	if !r.m.full(size) {
		return nil
	}
	return fmt.Errorf("%w: %s would take up to %d bytes, but one batch of %s holds %d; use fewer members or partitions, or shorter ids",
		ErrGroupLimit, what, size, Topic, r.m.o.MaxRecordBytes)
}

// respond reports the member's state, as soon as the member's own records are committed.
func (r *roster[K, S]) respond(now coordinator.Now, h *heartbeat[K, S], res *coordinator.Result) {
	c, s := r.Member(h.MemberID).Current, r.session(h.MemberID)
	o := outcome[K]{epoch: c.Epoch}
	if h.full || h.Epoch != c.Epoch || s.delivery != confirmed {
		o.assignment = c.Assigned.Set()
	}
	res.Reads, res.NoWait = true, s.position <= r.m.committed
	res.Lease = h.Epoch == c.Epoch // the member learns of no new epoch
	h.respond(now, o, res)
}

func (r *roster[K, S]) respondStep(h *heartbeat[K, S]) coordinator.Step {
	return func(now coordinator.Now) coordinator.Result {
		res := coordinator.Result{Key: r.id}
		r.respond(now, h, &res)
		return res
	}
}

// resumeJoins responds to the new members. They wait while an assignment is computed, because their next heartbeat is
// a whole interval away.
func (r *roster[K, S]) resumeJoins(coordinator.Now) (res coordinator.Result) {
	for _, h := range r.parked {
		res.Then = append(res.Then, func(now coordinator.Now) coordinator.Result { return r.resumeJoin(now, h) })
	}
	r.parked = nil
	return res
}

func (r *roster[K, S]) resumeJoin(now coordinator.Now, h *heartbeat[K, S]) coordinator.Result {
	mb := r.Member(h.MemberID)
	if mb == nil {
		return reject(r.id, ErrUnknownMember, h.fail)
	}
	res := coordinator.Result{Key: r.id, Then: []coordinator.Step{r.respondStep(h)}}
	if !r.session(mb.ID).isNew || now.Stalled {
		return res // a later request has overtaken this one, or no record can be written
	}
	if next := r.rules.reconcile(mb, nil); next != mb.Current {
		res.Records = append(res.Records, r.currentRecord(mb.ID, next))
		r.session(mb.ID).delivery = sentOnce
	}
	return res
}

// leave handles a heartbeat with a negative epoch.
func (r *roster[K, S]) leave(now coordinator.Now, h *heartbeat[K, S]) coordinator.Result {
	mb, err := r.Find(h.MemberID, orEmpty(h.InstanceID))
	if err == nil && now.Stalled {
		err = coordinator.ErrUnavailable
	}
	if err != nil {
		return reject(r.id, err, h.fail)
	}
	res := coordinator.Result{Key: r.id}
	r.m.o.Logger.Info("member left group", "group", r.id, "member", mb.ID, "temporarily", h.Epoch == membership.AwayEpoch)
	if h.Epoch == membership.AwayEpoch {
		res.Records = append(res.Records, r.currentRecord(mb.ID, mb.Current.Away()))
		s := r.session(mb.ID)
		s.rebalanceEnds, s.isNew = time.Time{}, false
		r.renew(now, mb, &res)
	} else {
		r.remove(now, []string{mb.ID}, &res)
	}
	h.respond(now, outcome[K]{epoch: h.Epoch}, &res)
	return res
}
