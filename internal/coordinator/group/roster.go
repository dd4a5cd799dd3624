package group

import (
	"fmt"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/wire"
)

// roster runs a membership.Group inside the machine, in the same way for all modern group types. This file has its
// records; the other roster files have heartbeats, sessions and target assignments.
type roster[K comparable, S membership.Spec] struct {
	membership.Group[K, S]
	targetMillis int64

	m      *Machine
	id     string
	format *format[K, S]
	rules  rules[K, S]

	// The remaining fields are not in the log.
	sessions  map[string]*session // one for each member
	peak      int                 // of sessions
	parked    []*heartbeat[K, S]  // joins that wait for the running job
	busy      bool                // a job is running
	notBefore time.Time           // when the next job may start
	holdUntil time.Time           // until when joins wait for a job that cannot start yet
	closed    bool
}

// format describes the records that every modern group type has.
type format[K comparable, S membership.Spec] struct {
	typ Type

	groupKey, profileKey, targetEpochKey, targetKey, currentKey int16

	encodeProfile func(*membership.Profile[S]) []byte
	parseProfile  func([]byte) (*membership.Profile[S], error)
	encodeTarget  func(membership.Set[K]) []byte
	parseTarget   func([]byte) (membership.Set[K], error) // an empty target is not nil
	encodeCurrent func(*membership.Current[K]) []byte
	parseCurrent  func([]byte) (*membership.Current[K], error)
}

// rules are the decisions that a roster leaves to its group type.
type rules[K comparable, S membership.Spec] interface {
	// groupValue encodes the group's own record with a new epoch.
	groupValue(epoch int32) []byte
	sessionTimeout(p *membership.Profile[S]) time.Duration
	// reconcile moves a member one step toward its target, by way of membership.Current.Reconcile.
	reconcile(mb *membership.Member[K, S], owned membership.Set[K]) *membership.Current[K]
	// exclusive reports whether the partitions of a key have at most one holder.
	exclusive(key K) bool
	// maintain runs after every change, and every watchInterval while the group has members. It starts the job that
	// computes an assignment.
	maintain(now coordinator.Now) coordinator.Result
}

// apply applies the records of members and of the target epoch. The group type applies its other records, and sets
// Epoch.
func (r *roster[K, S]) apply(key Key, rec coordinator.Record) error {
	f, id := r.format, key.Name
	var err error
	switch key.Version {
	case f.targetEpochKey:
		return applyValue(rec, ParseTargetEpoch, func(v TargetEpoch) { r.TargetEpoch, r.targetMillis = v.Epoch, v.Millis })
	case f.profileKey:
		err = applyValue(rec, f.parseProfile, func(p *membership.Profile[S]) { r.SetProfile(id, p) })
	case f.targetKey:
		err = applyValue(rec, f.parseTarget, func(s membership.Set[K]) { r.SetTarget(id, s) })
	case f.currentKey:
		err = applyValue(rec, f.parseCurrent, func(c *membership.Current[K]) { r.SetCurrent(id, c) })
	}
	switch {
	case r.Member(id) == nil:
		membership.Delete(&r.sessions, &r.peak, id)
	case key.Version != f.targetKey: // no response depends on the target alone
		r.session(id).position = rec.Position
	}
	return err
}

// applyValue calls set with the value of a record, or with the zero value for a tombstone.
func applyValue[V any](rec coordinator.Record, parse func([]byte) (V, error), set func(V)) (err error) {
	var v V
	if rec.Value != nil {
		if v, err = parse(rec.Value); err != nil {
			return err
		}
	}
	set(v)
	return nil
}

// TargetEpoch is the value of a target assignment's metadata record.
type TargetEpoch struct {
	Epoch  int32
	Millis int64
}

// ParseTargetEpoch reads a TargetEpoch, which has the same format for all group types.
func ParseTargetEpoch(b []byte) (TargetEpoch, error) {
	r := wire.ReadValue(b)
	v := TargetEpoch{Epoch: r.Int32()}
	r.TaggedFields(func(tag uint32, field *wire.Reader) {
		if tag == 0 {
			v.Millis = field.Int64()
		}
	})
	return v, r.Err()
}

// record returns a record of the group. name is the second field of the key, if the key has one.
func (r *roster[K, S]) record(version int16, name string, value []byte) coordinator.Record {
	return coordinator.Record{Key: modernKey(version, r.id, name), Value: value}
}

func (r *roster[K, S]) epochRecord(epoch int32) coordinator.Record {
	return r.record(r.format.groupKey, "", r.rules.groupValue(epoch))
}

func (r *roster[K, S]) targetEpochRecord(now coordinator.Now, epoch int32) coordinator.Record {
	w := wire.NewValue()
	w.Int32(epoch)
	w.Tags(1)
	w.Tag(0, func(w *wire.Writer) { w.Int64(now.Millis) })
	return r.record(r.format.targetEpochKey, "", w.B)
}

func (r *roster[K, S]) profileRecord(id string, p *membership.Profile[S]) coordinator.Record {
	return r.record(r.format.profileKey, id, r.format.encodeProfile(p))
}

func (r *roster[K, S]) targetRecord(id string, target membership.Set[K]) coordinator.Record {
	return r.record(r.format.targetKey, id, r.format.encodeTarget(target))
}

func (r *roster[K, S]) currentRecord(id string, c *membership.Current[K]) coordinator.Record {
	return r.record(r.format.currentKey, id, r.format.encodeCurrent(c))
}

func (r *roster[K, S]) memberTombstones(id string) []coordinator.Record {
	f := r.format
	return []coordinator.Record{r.record(f.currentKey, id, nil), r.record(f.targetKey, id, nil), r.record(f.profileKey, id, nil)}
}

func (r *roster[K, S]) tombstones() []coordinator.Record {
	var records []coordinator.Record
	for _, mb := range r.Snapshot() {
		records = append(records, r.memberTombstones(mb.ID)...)
	}
	return append(records, r.record(r.format.targetEpochKey, "", nil), r.record(r.format.groupKey, "", nil))
}

func (r *roster[K, S]) hasRecords() bool { return r.Epoch != 0 || r.TargetEpoch != 0 || r.Len() > 0 }

// indexOverhead is the estimated memory of the maps that only a group with members has. An empty group stays as long
// as its offsets, so it must not fill the account of members faster than they fill theirs.
const indexOverhead = 2 << 10

func (r *roster[K, S]) bytes() int {
	return groupOverhead + len(r.id) + min(r.Len(), 1)*indexOverhead + r.Bytes()
}

func (r *roster[K, S]) summary() summary {
	return summary{typ: r.format.typ, members: r.Len(), epoch: r.Epoch, targetMillis: r.targetMillis}
}

func (r *roster[K, S]) state() State {
	switch {
	case r.Len() == 0:
		return Empty
	case r.Epoch > r.TargetEpoch:
		return Assigning
	case !r.Reconciled():
		return Reconciling
	default:
		return Stable
	}
}

func (r *roster[K, S]) dump(b *strings.Builder) {
	fmt.Fprintf(b, "  %v epoch=%d target-epoch=%d at=%d bytes=%d\n", r.format.typ, r.Epoch, r.TargetEpoch, r.targetMillis, r.Bytes())
	for _, mb := range r.Snapshot() {
		fmt.Fprintf(b, "  member %q current=%v target=%v", mb.ID, mb.Current, mb.Target)
		if mb.Profile != nil {
			fmt.Fprintf(b, " profile=%q", r.format.encodeProfile(mb.Profile))
		}
		b.WriteByte('\n')
	}
}

// property returns the full name of one of the group type's properties.
func (r *roster[K, S]) property(name string) string { return r.format.typ.String() + "." + name }

// checkCommit validates the member epoch of an offset commit. keyOf returns the key that an offset's partition has in
// assignments.
func (r *roster[K, S]) checkCommit(req *CommitRequest, keyOf func(*Offset) K) error {
	mb := r.Member(req.MemberID)
	if mb == nil {
		return ErrUnknownMember
	}
	for i := range req.Offsets {
		if o := &req.Offsets[i]; !mb.Current.MayCommit(req.Generation, keyOf(o), o.Partition) {
			return ErrStaleEpoch
		}
	}
	return nil
}

func (r *roster[K, S]) mayFetch(sender MemberEpoch) error {
	switch mb := r.Member(sender.ID); {
	case mb == nil:
		return ErrUnknownMember
	case mb.Current.Epoch != sender.Epoch:
		return ErrStaleEpoch
	}
	return nil
}
