package group

import (
	"context"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
)

// planInputs identifies the inputs of a consumer.Plan. While they stay the same, no job runs.
type planInputs struct{ cluster, profiles uint64 }

// consumerJob resolves a snapshot of a group's subscriptions, and computes an assignment if one is needed.
type consumerJob struct {
	inputs  planInputs
	epoch   int32
	members []consumer.Member

	plan    *consumer.Plan
	targets []consumer.Set // nil if the target assignment is up to date
	err     error
}

func (c *consumerGroup) maintain(now coordinator.Now) coordinator.Result {
	if res, ok := c.downgrade(now); ok {
		return res
	}
	var res coordinator.Result
	for _, pattern := range c.patterns() {
		if c.census.Patterns[pattern] == 0 {
			res.Then = append(res.Then, write(c.id, c.record(consumer.KeyPattern, pattern, nil)))
		}
	}
	settings := c.m.settings(c.id)
	inputs, due := planInputs{settings.view.Version(), c.profileChanges}, c.Epoch > c.TargetEpoch
	if !c.mayCompute(now) || !due && inputs == c.checked {
		return res
	}
	job := &consumerJob{inputs: inputs, epoch: c.Epoch, members: c.Snapshot()}
	assignor, hash := c.census.Assignor(settings.assignors()), c.hash
	c.compute(func(ctx context.Context) coordinator.Step {
		job.plan, job.err = consumer.NewPlan(ctx, job.members, assignor, settings.view)
		if job.err == nil && (due || job.plan.Hash != hash) {
			job.targets = job.plan.Assign()
		}
		return func(now coordinator.Now) coordinator.Result { return c.storeMatches(now, job) }
	}, &res)
	return res
}

// storeMatches writes the topics of the patterns that have changed, and then the assignment.
func (c *consumerGroup) storeMatches(now coordinator.Now, job *consumerJob) (res coordinator.Result) {
	if job.err != nil {
		c.postpone(now, job.err)
		return res
	}
	var records []coordinator.Record
	growth := 0
	for _, pattern := range slices.Sorted(maps.Keys(job.plan.Matches)) {
		topics := job.plan.Matches[pattern]
		if old, resolved := c.matches[pattern]; c.census.Patterns[pattern] > 0 && (!resolved || !slices.Equal(old, topics)) {
			v := consumer.PatternValue{Topics: topics, Version: int64(job.inputs.cluster), Millis: now.Millis}
			records = append(records, c.record(consumer.KeyPattern, pattern, v.Encode()))
			growth += matchBytes(pattern, topics) - consumer.NamesBytes(old)
		}
	}
	if c.store(now, records, growth, &res) {
		res.Then = append(res.Then, func(now coordinator.Now) coordinator.Result { return c.storeAssignment(now, job) })
	}
	return res
}

// storeAssignment writes a job's assignment. The group epoch may have risen since the snapshot. The assignment is still
// used, so that a group whose members keep changing makes progress.
func (c *consumerGroup) storeAssignment(now coordinator.Now, job *consumerJob) coordinator.Result {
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
	records = append(records, c.record(consumer.KeyGroup, "", value.Encode()))
	if epoch == c.TargetEpoch {
		res.Records = records // only the hash is new
	} else if !c.storeTarget(now, epoch, records, growth, &res) {
		return res
	}
	c.checked = job.inputs
	return res
}
