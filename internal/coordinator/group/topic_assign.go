package group

import (
	"context"
	"maps"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
)

// planInputs identifies the inputs of a consumer.Plan. While they stay the same, no job runs.
type planInputs struct{ cluster, group uint64 }

// planJob resolves a snapshot of a group's subscriptions, and computes an assignment if one is needed.
type planJob struct {
	inputs  planInputs
	epoch   int32
	members []consumer.Member

	plan    *consumer.Plan
	targets []consumer.Set // nil if the target assignment is up to date
}

func (c *topicGroup) inputs(view View) planInputs { return planInputs{view.Version(), c.changes} }

// needsPlan reports whether a planJob is due and may start.
func (c *topicGroup) needsPlan(now coordinator.Now) bool {
	return c.mayCompute(now) && (c.Epoch > c.TargetEpoch || c.inputs(c.m.o.View()) != c.checked)
}

// startPlan starts a planJob, whose result goes to store.
func (c *topicGroup) startPlan(assignor consumer.Assignor, store func(coordinator.Now, *planJob) coordinator.Result, res *coordinator.Result) {
	view, due, hash := importedView{c.m.o.View(), maps.Clone(c.matches)}, c.Epoch > c.TargetEpoch, c.hash
	job := &planJob{inputs: c.inputs(view), epoch: c.Epoch, members: c.Snapshot()}
	c.compute(func(ctx context.Context) coordinator.Step {
		var err error
		if job.plan, err = consumer.NewPlan(ctx, job.members, assignor, view); err == nil && (due || job.plan.Hash != hash) {
			job.targets = job.plan.Assign()
		}
		return func(now coordinator.Now) coordinator.Result {
			if err != nil {
				c.postpone(now, err)
				return coordinator.Result{}
			}
			return store(now, job)
		}
	}, res)
}

// storeAssignment writes a job's assignment. The group epoch may have risen since the snapshot. The assignment is still
// used, so that a group whose members keep changing makes progress.
func (c *topicGroup) storeAssignment(now coordinator.Now, job *planJob) coordinator.Result {
	res := coordinator.Result{Key: c.id}
	if job.targets == nil {
		c.checked = job.inputs
		return res
	}
	records, growth := c.targetRecords(job.members, job.targets)
	value, epoch := consumer.GroupValue{Epoch: c.Epoch, Hash: job.plan.Hash}, job.epoch
	if epoch == c.TargetEpoch && len(records) > 0 { // the cluster has changed, and no member has started an epoch for that
		value.Epoch++
		epoch++
	}
	records = append(records, c.record(c.format.groupKey, "", c.encodeGroup(value)))
	if epoch == c.TargetEpoch {
		res.Records = records // only the hash is new
	} else if !c.storeTarget(now, epoch, records, growth, &res) {
		return res
	}
	c.checked = job.inputs
	return res
}
