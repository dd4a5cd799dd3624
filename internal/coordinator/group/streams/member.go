package streams

import (
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// Role is a subtopology that a member runs either actively or as a standby. It takes the place that a topic has
// in a consumer group's assignment.
type Role struct {
	Subtopology string
	Standby     bool
}

func (r Role) other() Role { return Role{r.Subtopology, !r.Standby} }

// The membership types of a streams group.
type (
	Group   = membership.Group[Role, Spec]
	Member  = membership.Member[Role, Spec]
	Profile = membership.Profile[Spec]
	Current = membership.Current[Role]
	Set     = membership.Set[Role]
)

// Spec is what a stream thread declares about itself.
type Spec struct {
	TopologyEpoch int32
	Process       string    // identifies the application instance
	Endpoint      *Endpoint // nil unless the instance serves interactive queries
	Tags          []KeyValue
}

// Bytes implements membership.Spec.
func (s Spec) Bytes() int {
	n := len(s.Process) + entryBytes(s.Tags)
	if s.Endpoint != nil {
		n += len(s.Endpoint.Host)
	}
	return n
}

func entryBytes(entries []KeyValue) (n int) {
	const overhead = 64
	for _, e := range entries {
		n += overhead + len(e.Key) + len(e.Value)
	}
	return n
}

// AssignmentOf splits a set by role.
func AssignmentOf(s Set) Assignment {
	var active, standby []Task
	for role, partitions := range s {
		for _, p := range partitions {
			if role.Standby {
				standby = append(standby, Task{role.Subtopology, p})
			} else {
				active = append(active, Task{role.Subtopology, p})
			}
		}
	}
	return Assignment{NewTasks(active), NewTasks(standby)}
}

// Set is the inverse of AssignmentOf. The result is not nil.
func (a Assignment) Set() Set {
	s := Set{}
	for id, partitions := range a.Active.BySubtopology() {
		s[Role{id, false}] = partitions
	}
	for id, partitions := range a.Standby.BySubtopology() {
		s[Role{id, true}] = partitions
	}
	return s
}

// Reconcile moves a member one step toward its target, as membership.Current.Reconcile does. A task that stays
// on the member changes its role within one step, so the member never closes the task's stores. An in-memory
// store would otherwise be restored from the start of its changelog.
func Reconcile(g *Group, mb *Member, owned Set) *Current {
	wanted, promoted := mb.Target, Set{}
	for role, grant := range mb.Current.Assigned.All() {
		if role.Standby && membership.Contains(mb.Target, role.other(), grant.Partition) {
			promoted[role] = append(promoted[role], grant.Partition)
		}
	}
	if len(promoted) > 0 { // these remain standbys until the active task is free
		wanted = maps.Clone(wanted)
		for role, partitions := range promoted {
			wanted[role] = append(partitions, wanted[role]...)
			slices.Sort(wanted[role])
		}
	}
	next := mb.Current.Reconcile(g.TargetEpoch, wanted, owned, func(role Role, p int32) bool { return blocked(g, mb, role, p) })
	if next == mb.Current {
		return next
	}
	var assigned membership.Grants[Role]
	for role, grant := range next.Assigned.All() {
		if !isPromoted(next, role, grant.Partition) {
			assigned.Add(role, grant)
		}
	}
	for role, grant := range next.Revoking.All() {
		if !role.Standby && membership.Contains(mb.Target, role.other(), grant.Partition) {
			assigned.Add(role.other(), grant)
		}
	}
	next.Assigned = assigned
	return next
}

// blocked reports whether another member runs the task actively, or has it in any role within mb's process,
// whose threads share one state directory.
func blocked(g *Group, mb *Member, role Role, p int32) bool {
	sibling := func(id string) bool {
		return id != mb.ID && g.Member(id).Profile.Spec.Process == mb.Profile.Spec.Process
	}
	return !role.Standby && g.HeldByOther(mb.ID, role, p) ||
		slices.ContainsFunc(g.Holders(role, p), sibling) || slices.ContainsFunc(g.Holders(role.other(), p), sibling)
}

func isPromoted(c *Current, role Role, p int32) bool {
	_, both := c.Assigned.Find(role.other(), p)
	return role.Standby && both
}

// DropPromoted removes the standbys that have become active from a member's report. A member that missed the
// promotion still reports them, and must not be fenced for that.
func DropPromoted(c *Current, owned Set) {
	for role, partitions := range owned {
		owned[role] = slices.DeleteFunc(partitions, func(p int32) bool { return isPromoted(c, role, p) })
	}
	membership.Normalize(owned)
}
