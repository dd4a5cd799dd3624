// Package membership has the members, epochs and reconciliation of groups whose partitions the broker assigns
// (KIP-848). It is pure: it has no records, timers or goroutines.
//
// The group epoch rises whenever the group needs a new assignment. The target assignment is computed for one group
// epoch, the target epoch. Each member then converges on its own: it releases what it has to give up, advances to the
// target epoch, and receives each new partition once no other member holds it.
//
// The type parameter K is what a partition belongs to, such as a topic id. S is what a member of one group type
// declares about itself, such as its subscription.
package membership

import (
	"cmp"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"
)

// Reasons to reject a member's request.
var (
	ErrUnknownMember      = errors.New("unknown member id; rejoin the group")
	ErrFencedInstance     = errors.New("fenced by a newer member with the same group.instance.id")
	ErrUnreleasedInstance = errors.New("another member uses the group.instance.id; stop it, or wait until its session expires")
	ErrFencedEpoch        = errors.New("the member epoch is fenced; abandon all partitions and rejoin the group")
	ErrStaleEpoch         = errors.New("the member epoch is stale; retry after the next heartbeat")
)

// Spec is the part of a Profile that depends on the group type.
type Spec interface {
	// Bytes estimates the memory that the value refers to.
	Bytes() int
}

// Profile is what a member has declared about itself. It is immutable. Empty strings stand for null.
type Profile[S Spec] struct {
	InstanceID, Rack     string
	ClientID, ClientHost string
	RebalanceTimeout     time.Duration
	Spec                 S
}

// Member is a member of a group. Each part is stored in a separate record, and is nil without that record. The parts
// are replaced and never modified, so a copy of a Member is a snapshot.
type Member[K comparable, S Spec] struct {
	ID      string
	Profile *Profile[S]
	Current *Current[K]
	Target  Set[K]
}

// memberBytes is the estimated memory of a member with its session, without strings and partitions.
const memberBytes = 1536

// Bytes estimates the memory of a member. Partitions count from the moment they enter its target.
func (mb *Member[K, S]) Bytes() int {
	n, held := memberBytes+3*len(mb.ID), 0 // the session and its timer have copies of the id
	if p := mb.Profile; p != nil {
		n += len(p.InstanceID) + len(p.Rack) + len(p.ClientID) + len(p.ClientHost) + p.Spec.Bytes()
	}
	if c := mb.Current; c != nil {
		held = SetBytes(c.Assigned) + SetBytes(c.Revoking)
	}
	return n + max(held, SetBytes(mb.Target))
}

type partition[K comparable] struct {
	key   K
	index int32
}

// Group holds the members of a group. The zero value is an empty group.
//
// Its state depends only on the last value of each part of each member, and not on the order of the updates. While a
// compacted log is loaded, a member may lack parts, and an instance id or a partition may have several members.
type Group[K comparable, S Spec] struct {
	Epoch, TargetEpoch int32 // 0 without a record

	members        map[string]*Member[K, S]
	peak           int // see Delete
	static         index[string]
	holders        index[partition[K]]
	bytes, idBytes int
}

// Len returns the number of members.
func (g *Group[K, S]) Len() int { return len(g.members) }

// Bytes estimates the memory of all members.
func (g *Group[K, S]) Bytes() int { return g.bytes }

// IDBytes returns the total length of the member ids.
func (g *Group[K, S]) IDBytes() int { return g.idBytes }

// Member returns a member, or nil.
func (g *Group[K, S]) Member(id string) *Member[K, S] { return g.members[id] }

// Static returns the member with an instance id, or nil.
func (g *Group[K, S]) Static(instanceID string) *Member[K, S] {
	if ids := g.static.ids[instanceID]; len(ids) > 0 {
		return g.members[ids[0]]
	}
	return nil
}

// Find returns the member that sent a request. instanceID is empty if the request has none.
func (g *Group[K, S]) Find(id, instanceID string) (*Member[K, S], error) {
	mb := g.members[id]
	if instanceID != "" {
		mb = g.Static(instanceID)
	}
	switch {
	case mb == nil:
		return nil, ErrUnknownMember
	case mb.ID != id:
		return nil, ErrFencedInstance
	}
	return mb, nil
}

// All iterates over the members in no particular order.
func (g *Group[K, S]) All() iter.Seq[*Member[K, S]] { return maps.Values(g.members) }

// Snapshot returns copies of the members, sorted by id. Another goroutine may read them.
func (g *Group[K, S]) Snapshot() []Member[K, S] {
	list := make([]Member[K, S], 0, len(g.members))
	for _, mb := range g.members {
		list = append(list, *mb)
	}
	slices.SortFunc(list, func(a, b Member[K, S]) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// Holders returns the ids of the members that hold a partition. The caller must not modify the list.
func (g *Group[K, S]) Holders(key K, p int32) []string { return g.holders.ids[partition[K]{key, p}] }

// HeldByOther reports whether any member but the given one holds a partition.
func (g *Group[K, S]) HeldByOther(id string, key K, p int32) bool {
	return slices.ContainsFunc(g.Holders(key, p), func(holder string) bool { return holder != id })
}

// Reconciled reports whether every member has reached its target.
func (g *Group[K, S]) Reconciled() bool {
	for _, mb := range g.members {
		if c := mb.Current; c == nil || c.State != Stable || c.Epoch != g.TargetEpoch {
			return false
		}
	}
	return true
}

// SetProfile sets a member's profile, or removes it with nil.
func (g *Group[K, S]) SetProfile(id string, p *Profile[S]) {
	g.update(id, func(mb *Member[K, S]) {
		if mb.Profile != nil {
			g.static.remove(mb.Profile.InstanceID, id)
		}
		if mb.Profile = p; p != nil && p.InstanceID != "" {
			g.static.add(p.InstanceID, mb.ID)
		}
	})
}

// SetTarget sets a member's target assignment, or removes it with nil.
func (g *Group[K, S]) SetTarget(id string, target Set[K]) {
	g.update(id, func(mb *Member[K, S]) { mb.Target = target })
}

// SetCurrent sets a member's current assignment, or removes it with nil.
func (g *Group[K, S]) SetCurrent(id string, c *Current[K]) {
	g.update(id, func(mb *Member[K, S]) {
		mb.Current.eachHeld(func(p partition[K]) { g.holders.remove(p, id) })
		mb.Current = c
		mb.Current.eachHeld(func(p partition[K]) { g.holders.add(p, mb.ID) })
	})
}

func (c *Current[K]) eachHeld(f func(partition[K])) {
	if c == nil {
		return
	}
	for _, grants := range []Grants[K]{c.Assigned, c.Revoking} {
		for key, grant := range grants.All() {
			f(partition[K]{key, grant.Partition})
		}
	}
}

// update changes a member. A member exists while it has any part.
func (g *Group[K, S]) update(id string, change func(*Member[K, S])) {
	mb := g.members[id]
	if mb == nil {
		mb = &Member[K, S]{ID: id}
	} else {
		g.bytes, g.idBytes = g.bytes-mb.Bytes(), g.idBytes-len(id)
	}
	change(mb)
	if mb.Profile == nil && mb.Current == nil && mb.Target == nil {
		Delete(&g.members, &g.peak, id)
		return
	}
	if g.members == nil {
		g.members = map[string]*Member[K, S]{}
	}
	g.members[mb.ID] = mb
	g.bytes, g.idBytes = g.bytes+mb.Bytes(), g.idBytes+len(id)
}

// Inconsistent returns the sorted ids of the members that no complete log can produce: those that lack a part, are
// ahead of the target epoch, or share an instance id or an exclusive partition. In Kafka, the target epoch is 1
// before it has a record.
func (g *Group[K, S]) Inconsistent(exclusive func(K) bool) []string {
	var ids []string
	for id, mb := range g.members {
		if mb.Profile == nil || mb.Current == nil || mb.Target == nil && len(mb.Current.Assigned) > 0 ||
			mb.Current.Epoch > max(g.TargetEpoch, 1) || len(g.static.ids[mb.Profile.InstanceID]) > 1 {
			ids = append(ids, id)
		}
	}
	for p, holders := range g.holders.ids {
		if len(holders) > 1 && exclusive(p.key) {
			ids = append(ids, holders...)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// index maps keys to member ids.
type index[T comparable] struct {
	ids  map[T][]string
	peak int
}

func (x *index[T]) add(key T, id string) {
	if x.ids == nil {
		x.ids = map[T][]string{}
	}
	x.ids[key] = append(x.ids[key], id)
}

func (x *index[T]) remove(key T, id string) {
	if ids := slices.DeleteFunc(x.ids[key], func(other string) bool { return other == id }); len(ids) > 0 {
		x.ids[key] = ids
	} else {
		Delete(&x.ids, &x.peak, key)
	}
}
