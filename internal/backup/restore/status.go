package restore

import (
	"cmp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/problem"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// The states of a partition, as operators see them.
const (
	stateQueued      = "queued"
	stateTier        = "restoring tiered records"
	stateDownloading = "downloading"
	stateTopics      = "waiting for the other topics"
	stateReplicas    = "waiting for replicas"
	stateComplete    = "waiting for the other partitions"
)

type progress struct {
	state                string
	start, end, position int64
	err                  error // of the last attempt, until a later one makes progress
}

func (j *job) update(change func(*progress)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change(&j.progress)
}

func (j *job) setState(state string) { j.update(func(p *progress) { p.state = state }) }

func (j *job) current() progress {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.progress
}

// fail records why an attempt has failed. It logs only the first of consecutive failures.
func (j *job) fail(err error) {
	if j.current().err == nil {
		j.logger.Warn("cannot restore the partition; retrying", "point", j.source.name.ID, "error", err)
	}
	j.update(func(p *progress) { p.err = err })
}

// Describe returns the state of a topic's restore, with the progress of the partitions that this broker leads.
// t.Restore must not be nil.
func (m *Manager) Describe(t *metadata.Topic) *adminv1.TopicRestore {
	r, jobs := t.Restore, *m.jobs.Load()
	status := &adminv1.TopicRestore{
		Topic: t.Name, TopicId: t.ID[:], Cluster: r.Point.Cluster, PointId: r.Point.ID, PointTimeMs: r.Point.Time,
		WholeCluster: r.WholeCluster, Partitions: int32(len(t.Partitions)),
	}
	if !r.Active() {
		status.FinishedMs, status.RetentionResumesMs = r.Finished, r.PausedUntil(m.o.Pause())
	}
	for _, p := range t.Partitions {
		if !p.Restoring {
			continue
		}
		pending := &adminv1.PartitionRestore{Partition: p.Index, Leader: p.Leader}
		if j := jobs[manifest.Partition{Topic: t.ID, Index: p.Index}]; j != nil && j.epoch == p.LeaderEpoch {
			now := j.current()
			pending.State, pending.Start, pending.End, pending.Position = now.state, now.start, now.end, now.position
			if now.err != nil {
				pending.Error = strings.ToValidUTF8(now.err.Error(), "?")
			}
		}
		status.Pending = append(status.Pending, pending)
	}
	return status
}

// Problems implements problem.Source.
func (m *Manager) Problems() (problems []problem.Problem) {
	for _, j := range *m.jobs.Load() {
		err := j.current().err
		if err == nil {
			// Applications must not start during a cluster restore, but one topic is no reason to stop a rolling restart.
			problems = append(problems, problem.Problem{
				Kind: problem.Backup, Topic: j.topic, Partition: j.id.Index, Warning: !j.restore.WholeCluster,
				Message: "closed to clients until the restore finishes; 'chronik-server backup status' shows the progress",
			})
			continue
		}
		p := problem.Problem{Kind: problem.Backup, Topic: j.topic, Partition: j.id.Index, Detail: "(" + err.Error() + ")"}
		if p.Warning = !archive.IsFault(err); p.Warning {
			p.Message = "cannot be restored at the moment; the leader is retrying"
		} else {
			p.Message = "cannot be restored, because objects are missing or corrupt; replace the objects, or delete the topic"
		}
		problems = append(problems, p)
	}
	slices.SortFunc(problems, func(a, b problem.Problem) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return problems
}
