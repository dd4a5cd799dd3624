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
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	appendBytes = 4 << 20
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

	faulty []archive.Range // see survey; only run uses it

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
			j.fail(err)
		}
		if clock.Sleep(j.ctx, clock.Backoff(time.Since(began), shortestRetry, longestRetry)) != nil {
			return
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
	if err := to.AwaitReplicas(ctx); err != nil {
		return err
	}
	if err := j.complete(ctx, to.End()); err != nil {
		return err
	}
	j.setState(stateComplete)
	return nil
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
	start, ranges, err := j.restoreTier(ctx, l)
	if err != nil {
		return nil, err
	}
	p, err := j.m.o.Replicas.ByID(j.id.Topic, j.id.Index)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errInterrupted, err)
	}
	j.setState(stateDownloading)
	to, err := p.BeginCopy(ctx, j.epoch, start)
	if err != nil {
		return nil, err
	}
	if err := j.download(ctx, to, ranges, l.End); err != nil {
		return nil, j.survey(ctx, err, above(ranges, to.End()))
	}
	j.update(func(p *progress) { p.position = l.End })
	// In a cluster restore, that is the coordinators' task, unless some of the logs have an earlier state. A mirror
	// gets its markers from the source, or at its cutover.
	if !j.restore.WholeCluster || j.source.name.Partial && !from.Partitions[j.id.Index].ReadOnly() {
		err = j.endTransactions(ctx, to, from.Name, l)
	}
	return to, err
}

// download appends the batches from the log end up to an offset. It reads ahead while the ISR flushes an append.
func (j *job) download(ctx context.Context, to *replica.Copy, ranges []archive.Range, end int64) error {
	var (
		batches  []record.Batch
		size     int
		previous *replica.PendingWrite
	)
	next := to.End()
	for b, err := range j.source.archive.Read(ctx, above(ranges, next), next, end) {
		if err != nil {
			return err
		}
		if batches, size, next = append(batches, b), size+len(b), b.LastOffset()+1; size < appendBytes {
			continue
		}
		if err := awaitCommit(ctx, previous); err != nil {
			return err
		}
		write, err := to.Append(batches)
		if err != nil {
			return err
		}
		batches, size, previous = nil, 0, &write
		j.update(func(p *progress) { p.position, p.err = next, nil })
	}
	if next < end { // compaction has removed the last records, and their offsets must not be reused
		batches = append(batches, record.NewEmpty(end-1))
	}
	if len(batches) == 0 {
		return nil
	}
	_, err := to.Append(batches)
	return err
}

// above returns the ranges that end above an offset.
func above(ranges []archive.Range, offset int64) []archive.Range {
	for len(ranges) > 0 && ranges[0].End <= offset {
		ranges = ranges[1:]
	}
	return ranges
}

func awaitCommit(ctx context.Context, write *replica.PendingWrite) error {
	if write == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := write.Wait(ctx)
	if errors.Is(err, replica.ErrTimedOut) {
		return fmt.Errorf("the restored records were not replicated within %v; check that min.insync.replicas replicas are running", patience)
	}
	return err
}

// endTransactions appends a marker for each open transaction. The markers and their order depend only on the point,
// so a later leader appends the same ones.
func (j *job) endTransactions(ctx context.Context, to *replica.Copy, sourceTopic string, l *point.Log) error {
	var markers []record.Batch
	for _, p := range to.Producers() {
		if p.TxnStartOffset < 0 {
			continue
		}
		o, err := j.source.outcomes.get(ctx)
		if err != nil {
			return err
		}
		commit := o.commits(txn.Producer{ID: p.ProducerID, Epoch: p.Epoch}, sourceTopic, l)
		b := record.NewMarker(p.ProducerID, p.Epoch, record.Marker{Commit: commit}, j.source.name.Time)
		b.SetBaseOffset(to.End() + int64(len(markers)))
		markers = append(markers, b)
	}
	if len(markers) == 0 {
		return nil
	}
	_, err := to.Append(markers)
	return err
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

// restoreTier makes the tiered records of a log readable in the new partition. It returns where the local log starts,
// and the ranges to download.
func (j *job) restoreTier(ctx context.Context, l *point.Log) (storage.Prefix, []archive.Range, error) {
	start, ranges := storage.Prefix{End: l.Floor()}, j.source.archive.Ranges(l, 0)
	if l.Tier.Empty() {
		return start, ranges, nil
	}
	j.setState(stateTier)
	tiered, err := j.source.archive.Tiered(ctx, l)
	if err != nil {
		return start, nil, err
	}
	all := append(tiered.Ranges, ranges...)
	switch t := j.m.o.Cluster.Image().TopicByID(j.id.Topic); {
	case t == nil || !t.Tiered() || j.m.o.Tier == nil: // tiering was disabled after the log's state was recorded
		return storage.Prefix{End: l.Tier.Start}, all, nil
	case j.restore.WholeCluster: // the pointer refers to the source's objects, which are copied in the background
		err = j.probe(ctx, tiered.Ranges)
	default:
		err = j.m.o.Tier.Import(ctx, j.id, j.epoch, manifest.Partition{Topic: l.Topic, Index: l.Index}, tiered.Root)
	}
	if err != nil {
		return start, nil, j.survey(ctx, err, all)
	}
	start.Producers = tiered.Root.Producers
	for _, e := range tiered.Root.Epochs {
		start.Epochs = append(start.Epochs, storage.Epoch(e))
	}
	return start, ranges, nil
}
