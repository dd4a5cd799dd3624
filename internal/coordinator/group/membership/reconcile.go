package membership

import "fmt"

// Member epochs with a special meaning in a heartbeat.
const (
	JoinEpoch  int32 = 0
	LeaveEpoch int32 = -1
	// AwayEpoch is the epoch of a static member that has shut down. It keeps its partitions until its session expires.
	AwayEpoch int32 = -2
)

// State is a member's progress toward its target assignment.
type State int8

// The states have the numbers of a consumer group's records.
const (
	Stable     State = iota
	Unrevoked        // the member has to release partitions before it advances to the target epoch
	Unreleased       // the member waits for partitions that other members still hold
)

// Current is a member's epoch and the partitions that it holds. It is immutable.
type Current[K comparable] struct {
	Epoch, PreviousEpoch int32
	State                State
	Assigned, Revoking   Grants[K]
}

// Holds returns the grant of a partition that the member was given and has not released.
func (c *Current[K]) Holds(key K, partition int32) (Grant, bool) {
	if grant, ok := c.Assigned.Find(key, partition); ok {
		return grant, true
	}
	return c.Revoking.Find(key, partition)
}

// Held returns the partitions that the member was given and has not released.
func (c *Current[K]) Held() Set[K] {
	held := Set[K]{}
	c.eachHeld(func(p partition[K]) { held[p.key] = append(held[p.key], p.index) })
	return Normalize(held)
}

// CheckEpoch validates the epoch of a heartbeat. The previous epoch is valid because the response with the current
// epoch may have been lost, unless the member claims a partition that it does not hold.
func (c *Current[K]) CheckEpoch(epoch int32, owned Set[K]) error {
	if epoch == c.Epoch || epoch == c.PreviousEpoch && epoch < c.Epoch && c.holdsAll(owned) {
		return nil
	}
	return fmt.Errorf("%w (received epoch %d, current epoch %d)", ErrFencedEpoch, epoch, c.Epoch)
}

func (c *Current[K]) holdsAll(owned Set[K]) bool {
	for key, partitions := range owned {
		for _, p := range partitions {
			if _, ok := c.Holds(key, p); !ok {
				return false
			}
		}
	}
	return true
}

// MayCommit reports whether an offset commit in an epoch is valid for a partition: in the current epoch, or in any
// epoch since the member received the partition (KIP-1251).
func (c *Current[K]) MayCommit(epoch int32, key K, partition int32) bool {
	if epoch >= c.Epoch {
		return epoch == c.Epoch
	}
	grant, ok := c.Holds(key, partition)
	return ok && epoch >= grant.Epoch
}

// Away returns the state of a static member that has shut down, and so has released what it had to revoke.
func (c *Current[K]) Away() *Current[K] {
	return &Current[K]{Epoch: AwayEpoch, PreviousEpoch: c.Epoch, Assigned: c.Assigned}
}

// Reconcile moves a member one step toward its target, and returns c itself if no step is possible. owned is what the
// member reports, or nil without a report. blocked reports whether another member keeps it from receiving a partition.
func (c *Current[K]) Reconcile(targetEpoch int32, target, owned Set[K], blocked func(K, int32) bool) *Current[K] {
	if !c.Revoking.releasedBy(owned) || c.State == Stable && c.Epoch == targetEpoch && c.Assigned.Matches(target) {
		return c
	}
	next := &Current[K]{Epoch: c.Epoch, PreviousEpoch: c.PreviousEpoch}
	var surplus Grants[K]
	for key, grant := range c.Assigned.All() {
		if Contains(target, key, grant.Partition) {
			next.Assigned.Add(key, grant)
		} else {
			surplus.Add(key, grant)
		}
	}
	if !surplus.releasedBy(owned) {
		next.State, next.Revoking = Unrevoked, surplus
		return next
	}
	if c.Epoch != targetEpoch {
		next.Epoch, next.PreviousEpoch = targetEpoch, max(c.Epoch, JoinEpoch)
	}
	changed := len(surplus) > 0
	for key, partitions := range target {
		for _, p := range partitions {
			switch _, has := next.Assigned.Find(key, p); {
			case has:
			case blocked(key, p):
				next.State = Unreleased
			default:
				next.Assigned.Add(key, Grant{p, targetEpoch})
				changed = true
			}
		}
	}
	if !changed && next.Epoch == c.Epoch && next.State == c.State {
		return c
	}
	return next
}
