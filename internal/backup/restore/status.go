package restore

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// The states of a partition, as operators see them.
const (
	stateQueued      = "queued"
	stateTier        = "restoring tiered records"
	stateDownloading = "downloading"
	stateSurvey      = "searching for lost records"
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

// failure returns why the last attempt has failed, and the lost ranges for which it needs the operator's consent.
func (j *job) failure() (lost []lostRange, err error) {
	err = j.current().err
	if loss, isLoss := errors.AsType[*lossError](err); isLoss {
		lost = j.m.consents.missing(j.id, loss.ranges)
		if len(lost) == 0 {
			return nil, nil
		}
	}
	return lost, err
}

func setFailure(p *adminv1.PartitionRestore, lost []lostRange, err error) {
	if err != nil {
		p.Error = strings.ToValidUTF8(err.Error(), "?")
	}
	for _, r := range lost {
		p.Lost = append(p.Lost, r.message())
	}
}

// describeCopy returns the state of an open partition whose tiered records are still in the source.
func (m *Manager) describeCopy(id manifest.Partition, leader int32) *adminv1.PartitionRestore {
	status := &adminv1.PartitionRestore{Partition: id.Index, Leader: leader}
	if m.o.Tier == nil {
		return status
	}
	loss := ownLosses(m.o.Tier.CopyLosses(id))
	if lost := m.consents.missing(id, loss.ranges); len(lost) > 0 {
		setFailure(status, lost, loss)
	}
	return status
}

// fail records why an attempt has failed. It logs only the first of consecutive failures.
func (j *job) fail(err error) {
	if j.current().err == nil {
		j.logger.Warn("cannot restore the partition; retrying", "point", j.source.name.ID, "error", err)
	}
	j.update(func(p *progress) { p.err = err })
}

// PausedUntil is metadata.Image.PausedUntil with the current setting.
func (m *Manager) PausedUntil(t *metadata.Topic) int64 {
	return m.o.Cluster.Image().PausedUntil(t, m.o.Pause())
}

// Describe returns the state of a topic's restore, with the progress of the partitions that this broker leads.
// t.Restore must not be nil.
func (m *Manager) Describe(t *metadata.Topic) *adminv1.TopicRestore {
	r, jobs := t.Restore, *m.jobs.Load()
	status := &adminv1.TopicRestore{
		Topic: t.Name, TopicId: t.ID[:], Cluster: r.Point.Cluster, PointId: r.Point.ID, PointTimeMs: r.Point.Time,
		WholeCluster: r.WholeCluster, Partitions: int32(len(t.Partitions)),
	}
	img := m.o.Cluster.Image()
	if !r.Active() {
		status.FinishedMs, status.RetentionResumesMs = r.Finished, img.PausedUntil(t, m.o.Pause())
	}
	if status.GetRetentionResumesMs() == math.MaxInt64 { // the groups are still closed, so only the earliest time is known
		status.RetentionResumesMs = m.o.Clock.NowMillis() + m.o.Pause().Milliseconds()
	}
	cluster := img.ClusterID()
	for _, p := range t.Partitions {
		id := manifest.Partition{Topic: t.ID, Index: p.Index}
		if !p.Restoring {
			if r.WholeCluster && p.Tier().Borrows(cluster) {
				status.Copying = append(status.Copying, m.describeCopy(id, p.Leader))
			}
			continue
		}
		pending := &adminv1.PartitionRestore{Partition: p.Index, Leader: p.Leader}
		if j := jobs[id]; j != nil && j.epoch == p.LeaderEpoch {
			now := j.current()
			pending.State, pending.Start, pending.End, pending.Position = now.state, now.start, now.end, now.position
			lost, err := j.failure()
			setFailure(pending, lost, err)
		}
		status.Pending = append(status.Pending, pending)
	}
	return status
}

// Problems implements problem.Source.
func (m *Manager) Problems() (problems []problem.Problem) {
	img := m.o.Cluster.Image()
	for _, j := range *m.jobs.Load() {
		if p := img.Partition(j.id.Topic, j.id.Index); p == nil || !p.Restoring {
			continue // a job outlives its restore until Run has seen the image
		}
		lost, err := j.failure()
		if err == nil {
			// Applications must not start during a cluster restore, but one topic is no reason to stop a rolling restart.
			problems = append(problems, problem.Problem{
				Kind: problem.Backup, Topic: j.topic, Partition: j.id.Index, Warning: !j.restore.WholeCluster,
				Message: "closed to clients until the restore finishes; 'chronik-server backup status' shows the progress",
			})
			continue
		}
		p := problem.Problem{Kind: problem.Backup, Topic: j.topic, Partition: j.id.Index, Detail: "(" + err.Error() + ")"}
		switch {
		case len(lost) > 0:
			p.Message = "cannot be restored, because objects are missing or corrupt; replace the objects, or continue " +
				"without their records with 'chronik-server backup skip-lost'"
		case archive.IsFault(err):
			p.Message = "cannot be restored, because objects are missing or corrupt; replace the objects, or delete the topic"
		default:
			// A cluster must not look healthy while its partitions are closed.
			p.Message, p.Warning = "cannot be restored at the moment; the leader is retrying", !j.restore.WholeCluster
		}
		problems = append(problems, p)
	}
	slices.SortFunc(problems, func(a, b problem.Problem) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return problems
}
