package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// patience bounds the wait for followers during a download, so that other partitions get their turn. It also bounds
	// the wait for the controller.
	patience = 30 * time.Second

	shortestRetry, longestRetry = 10 * time.Millisecond, 10 * time.Second
)

// errInterrupted marks an attempt that the state of the cluster has prevented. It is not a failure of the restore.
var errInterrupted = errors.New("interrupted")

// job restores a partition during one leader epoch.
type job struct {
	m        *Manager
	id       manifest.Partition
	topic    string
	internal bool
	epoch    int32
	restore  metadata.Restore
	source   *source
	logger   *slog.Logger

	ctx    context.Context // canceled after the leadership
	cancel context.CancelFunc

	wake chan struct{} // capacity 1; ends the pause before the next attempt

	// Only run uses these. They keep an attempt from repeating the requests of the earlier ones.
	history    *archive.HistoryReader
	conditions map[archive.Range]condition
	offsets    *replay[*offsets]
	rebuilt    bool // a part of the tier manifest is unreadable
	mayHaveGap bool // of lost records, which this job or an earlier leader has skipped

	mu       sync.Mutex
	progress progress
}

// run retries until the partition is complete, or has another leader epoch.
func (j *job) run() {
	for began := time.Now(); ; {
		err := j.attempt(j.ctx)
		if err == nil || j.ctx.Err() != nil {
			return
		}
		if !errors.Is(err, errInterrupted) && !errors.Is(err, replica.ErrNotLeader) {
			if j.current().err == nil { // the job has made progress since its last failure
				began = time.Now()
			}
			j.fail(err)
		}
		select {
		case <-j.ctx.Done():
			return
		case <-j.wake:
			began = time.Now()
		case <-time.After(clock.Backoff(time.Since(began), shortestRetry, longestRetry)):
		}
	}
}

func (j *job) attempt(ctx context.Context) error {
	j.setState(stateQueued)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case j.m.downloads <- struct{}{}:
	}
	to, err := j.fill(ctx)
	<-j.m.downloads
	if err != nil {
		return err
	}
	j.update(func(p *progress) { p.err = nil })
	// A coordinator would write markers to closed partitions, and time out transactions while they stay closed.
	if j.internal {
		j.setState(stateTopics)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-j.m.topicsOpen:
		}
	}
	j.setState(stateReplicas)
	if err := j.awaitReplicas(ctx, to); err != nil {
		return err
	}
	if err := j.complete(ctx, to.End()); err != nil {
		return err
	}
	j.setState(stateComplete)
	return nil
}

// awaitReplicas waits for the followers, and reports a long wait as a failure until it ends.
func (j *job) awaitReplicas(ctx context.Context, to *replica.Copy) error {
	if err := awaitFollowers(ctx, to); !errors.Is(err, errNotReplicated) {
		return err
	}
	j.fail(errNotReplicated)
	defer j.update(func(p *progress) { p.err = nil })
	return to.AwaitReplicas(ctx)
}

// fill appends all that the leader's log lacks.
func (j *job) fill(ctx context.Context) (*replica.Copy, error) {
	c, err := j.source.contents.get(ctx)
	if err != nil {
		return nil, err
	}
	l, from := c.Log(j.restore.Source, j.id.Index), c.image.TopicByID(j.restore.Source)
	if l == nil || from == nil {
		return nil, fmt.Errorf("restore point %d lacks the partition", j.source.name.ID)
	}
	j.update(func(p *progress) { p.start, p.end, p.position = l.Start, l.End, max(p.position, l.Start) })
	p, err := j.m.o.Replicas.ByID(j.id.Topic, j.id.Index)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errInterrupted, err)
	}
	start, ranges, err := j.restoreTier(ctx, p, l)
	if err != nil {
		return nil, j.locateBorrowed(err, c, l)
	}
	j.setState(stateDownloading)
	to, err := p.BeginCopy(ctx, j.epoch, start)
	if err != nil {
		return nil, err
	}
	j.mayHaveGap = j.mayHaveGap || to.End() > start.End
	end, err := j.download(ctx, to, ranges, l.End)
	if err != nil {
		return nil, j.locateBorrowed(j.explain(ctx, err, ranges, to.End(), l.End), c, l)
	}
	j.update(func(p *progress) { p.position = l.End })
	return to, j.finish(ctx, to, c, l, end)
}

// complete reports to the controller that the partition can be opened.
func (j *job) complete(ctx context.Context, end int64) error {
	j.logger.Info("restored partition", "point", j.source.name.ID, "end_offset", end)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	answer, err := j.m.o.Cluster.Submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_CompleteRestore{CompleteRestore: &clusterv1.CompleteRestore{
		BrokerId: j.m.o.NodeID, TopicId: j.id.Topic[:], Index: j.id.Index, LeaderEpoch: j.epoch, End: end, NowMs: j.m.o.Clock.NowMillis(),
	}}})
	if err = cmp.Or(err, metadata.AnswerError(answer)); err != nil {
		return fmt.Errorf("%w: %w", errInterrupted, err)
	}
	return nil
}
