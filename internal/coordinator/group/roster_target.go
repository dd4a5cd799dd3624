package group

import (
	"context"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

const (
	// watchInterval is how often a group with members looks for changes of topics, ACLs and settings.
	watchInterval = time.Second
	// assignmentBackoff is the delay after an assignment that could not be stored.
	assignmentBackoff = 10 * time.Second
)

// settle lets the group type react to a change, and keeps the group's timer running.
func (r *roster[K, S]) settle(now coordinator.Now) (res coordinator.Result) {
	if r.closed {
		return res
	}
	if !now.Stalled {
		res = r.rules.maintain(now)
	}
	res.Key = r.id
	if r.Len() > 0 || now.Stalled {
		after := watchInterval
		if wait := r.notBefore.Sub(now.Time); wait > 0 {
			after = min(after, wait)
		}
		r.setTimer("", after, &res)
	}
	res.Then = append(res.Then, func(now coordinator.Now) coordinator.Result {
		if r.Len() > 0 && (r.busy || now.Time.Before(r.holdUntil)) {
			return coordinator.Result{}
		}
		return r.resumeJoins(now)
	})
	return res
}

// mayCompute reports whether a job may start: none is running, and the assignment interval has passed.
func (r *roster[K, S]) mayCompute(now coordinator.Now) bool {
	return !r.busy && r.Len() > 0 && !now.Time.Before(r.notBefore)
}

// compute starts the group's job. Its step is skipped if the log is stalled, or if the group was deleted, converted or
// empty in the meantime.
func (r *roster[K, S]) compute(job coordinator.Job, res *coordinator.Result) {
	r.busy = true
	targetEpoch := r.TargetEpoch
	res.Jobs = append(res.Jobs, func(ctx context.Context) coordinator.Step {
		finish := job(ctx)
		return func(now coordinator.Now) (res coordinator.Result) {
			r.busy = false
			if !r.closed && r.TargetEpoch == targetEpoch && !now.Stalled {
				res = finish(now)
			}
			res.Key = r.id
			res.Then = append(res.Then, r.resumeJoins, r.settle)
			return res
		}
	})
}

// targetRecords returns the records of the targets that have changed, and the memory that they add. targets[i] was
// computed for members[i] of an earlier snapshot. Members that have left since get nothing, and a static member's
// target goes to its successor.
func (r *roster[K, S]) targetRecords(members []membership.Member[K, S], targets []membership.Set[K]) (records []coordinator.Record, growth int) {
	computed := make(map[string]membership.Set[K], len(members))
	for i, was := range members {
		if mb := r.Static(was.Profile.InstanceID); mb != nil && r.Member(was.ID) == nil {
			was.ID = mb.ID
		}
		computed[was.ID] = targets[i]
	}
	for _, mb := range r.Snapshot() {
		if target := computed[mb.ID]; !membership.Equal(mb.Target, target) {
			records = append(records, r.targetRecord(mb.ID, target))
			growth += membership.SetBytes(target) - membership.SetBytes(mb.Target)
		}
	}
	return records, growth
}

// storeTarget writes an assignment for a group epoch as one batch. It returns false if that exceeds a limit.
func (r *roster[K, S]) storeTarget(now coordinator.Now, epoch int32, records []coordinator.Record, growth int, res *coordinator.Result) bool {
	records = append(records, r.targetEpochRecord(now, epoch))
	if !r.store(now, records, growth, res) {
		return false
	}
	r.notBefore = now.Time.Add(r.m.settings(r.id).millis(r.property("assignment.interval.ms")))
	r.m.o.Metrics.rebalances.Inc()
	r.m.o.Logger.Info("computed target assignment", "group", r.id, "epoch", epoch, "members", r.Len())
	return true
}

// store writes the records of a job, which add growth bytes of memory. It returns false if that exceeds a limit.
func (r *roster[K, S]) store(now coordinator.Now, records []coordinator.Record, growth int, res *coordinator.Result) bool {
	err := r.checkBatch("the assignment", coordinator.Size(records))
	if err == nil && !r.m.o.Account.allowsMembers(growth, true) {
		err = ErrNoRoom
	}
	if err != nil {
		r.postpone(now, err)
		return false
	}
	res.Records = append(res.Records, records...)
	return true
}

// postpone reports a failed assignment. The members keep their partitions until a later attempt succeeds.
func (r *roster[K, S]) postpone(now coordinator.Now, err error) {
	r.notBefore = now.Time.Add(assignmentBackoff)
	if r.m.o.Account.warns(now, ofAssignments) {
		r.m.o.Logger.Error("cannot update the group's assignment", "group", r.id, "error", err, "retry_in", assignmentBackoff)
	}
}
