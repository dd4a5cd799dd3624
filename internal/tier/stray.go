package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// A log that has failed is set aside, whether its replica is copied again or removed. Its files may have the last copy of
// uploaded records, so they need the same evidence as a discard, and repair the objects that they have completely.

var errStrayInsufficient = errors.New("these files cannot replace it, because they lack some of its records or the outcomes of its " +
	"transactions; restore the object, or save their records with 'chronik-server dump-log' and delete the directory")

// strayLifetime is how long the evidence for a stray log lasts. The files stay while their replica is out of sync, which can
// take days.
const strayLifetime = time.Hour

// strayCheck is the progress of verifying a stray log.
type strayCheck struct {
	log         storage.StrayLog
	since, next time.Time       // the first attempt, and the next one
	settled     map[string]bool // the keys of the objects that need no further check; only runStrays uses it
	verified    time.Time       // zero until then
	err         error           // of the last attempt
}

func (c strayCheck) expired() bool { return time.Since(c.verified) >= strayLifetime }

// NeedsStray implements replica.Tier.
func (m *Manager) NeedsStray(s storage.StrayLog) bool {
	img := m.o.Cluster.Image()
	p := img.Partition(s.ID.TopicID, s.ID.Partition)
	return p != nil && !p.Tier().Empty() && p.Tier().Manifest.Cluster == img.ClusterID() && (*m.strays.Load())[s.Path].expired()
}

func (m *Manager) runStrays(ctx context.Context) {
	for clock.Sleep(ctx, min(m.checkInterval(), failureGrace)) == nil {
		known, checks := *m.strays.Load(), map[string]strayCheck{}
		for _, s := range m.o.Replicas.Directories().Strays() {
			if c, found := known[s.Path]; found && (c.verified.IsZero() || !c.expired()) {
				checks[s.Path] = c
			} else if m.NeedsStray(s) {
				checks[s.Path] = strayCheck{log: s, since: time.Now(), settled: map[string]bool{}}
			}
		}
		m.strays.Store(new(maps.Clone(checks)))
		for _, path := range slices.Sorted(maps.Keys(checks)) {
			c := checks[path]
			if !m.NeedsStray(c.log) || time.Now().Before(c.next) {
				continue
			}
			c.err = m.verifyStray(ctx, c.log, c.settled)
			if c.err == nil {
				c.verified = time.Now()
			}
			c.next = time.Now().Add(clock.Backoff(time.Since(c.since), m.checkInterval(), slowestRecheck*m.checkInterval()))
			checks[path] = c
			m.strays.Store(new(maps.Clone(checks)))
		}
	}
}

// verifyStray returns nil if the store or the leader has all records of a stray log. It continues after an object that it
// cannot repair.
func (m *Manager) verifyStray(ctx context.Context, s storage.StrayLog, settled map[string]bool) (failure error) {
	if err := m.checkWritable(ctx); err != nil {
		return err
	}
	img, id := m.o.Cluster.Image(), manifest.Partition{Topic: s.ID.TopicID, Index: s.ID.Partition}
	p := img.Partition(id.Topic, id.Index)
	if p == nil || p.Restoring || p.Tier().Adopting {
		return errAdopting
	}
	root, err := m.loadManifest(ctx, id, p.Tier())
	if err != nil {
		return err
	}
	next, err := m.nextInStray(s, p.Tier().Start)
	if err != nil {
		return err
	}
	for o, err := range root.Objects(func(e manifest.Extent) bool { return e.End > next }, m.pages(ctx, id)) {
		if err != nil {
			return err
		}
		key := id.Key(o.Name, manifest.KindData)
		if settled[key] || o.Name.Cluster != img.ClusterID() {
			continue
		}
		if next, err = m.nextInStray(s, max(next, o.Start)); err != nil {
			return err
		}
		if next < o.End {
			err = m.verifyOrRewrite(ctx, s, root, fault{Object: o, kind: manifest.KindData, key: key})
		}
		if err != nil && !errors.Is(err, errStrayInsufficient) {
			return err
		}
		settled[key], failure = err == nil, cmp.Or(failure, err)
	}
	if failure != nil || next == math.MaxInt64 {
		return failure
	}
	return m.checkLeader(ctx, s.ID, p.Tier().End)
}

// nextInStray returns the first offset from another on at which a stray log has an intact batch, or math.MaxInt64.
func (m *Manager) nextInStray(s storage.StrayLog, from int64) (int64, error) {
	for from < math.MaxInt64 {
		found, err := m.o.Replicas.Directories().ReadStray(s, from, math.MaxInt64)
		if err != nil || !found.Missing {
			return from, err
		}
		from = max(found.Next, from+1)
	}
	return from, nil
}

func (m *Manager) verifyOrRewrite(ctx context.Context, s storage.StrayLog, root *manifest.Root, f fault) error {
	if f.Placeholder() {
		return fmt.Errorf("the object for offsets %d to %d is missing, and %w", f.Start, f.End-1, errStrayInsufficient)
	}
	cause := m.readBack(ctx, f.key, f.Object)
	if !isFault(cause) {
		return cause
	}
	err := m.rewriteFromStray(ctx, s, root, f)
	if errors.Is(err, errDiffers) {
		return fmt.Errorf("object %s is missing or corrupt, and %w", f.key, errStrayInsufficient)
	}
	if err == nil {
		m.o.Logger.Warn("uploaded lost records from a log that was set aside", "topic", s.ID.Topic, "partition", s.ID.Partition,
			"start", f.Start, "end", f.End)
	}
	return err
}

// rewriteFromStray is rewrite with the files of a stray log. Their aborted transactions are unknown, so it returns
// errDiffers for an object that has any.
func (m *Manager) rewriteFromStray(ctx context.Context, s storage.StrayLog, root *manifest.Root, f fault) error {
	file, err := m.createSpool()
	if err != nil {
		return err
	}
	defer m.removeSpool(file)
	b := object.NewBuilder(f.Start)
	lastEpoch, err := m.copyStray(s, f.End, b, file)
	if err != nil {
		return err
	}
	footer, info := b.Finish(nil)
	if !f.matches(info) || lastEpoch != root.EpochAt(f.End-1) {
		return errDiffers
	}
	return m.putVerified(ctx, f.key, info, b.Content(file, footer))
}

// copyStray adds the batches below an offset to an object and its file, and returns the leader epoch of the last one.
func (m *Manager) copyStray(s storage.StrayLog, below int64, b *object.Builder, file io.WriterAt) (lastEpoch int32, err error) {
	for b.End() < below {
		found, err := m.o.Replicas.Directories().ReadCopy(s.ID, b.End(), below) // the replica's new log may have the rest
		if err != nil {
			return 0, err
		}
		batches, _, err := found.Split(0)
		if err != nil || len(batches) == 0 {
			return 0, errDiffers
		}
		for _, batch := range batches {
			if _, err := file.WriteAt(batch, b.Size()); err != nil {
				return 0, err
			}
			if err := b.Add(batch); err != nil {
				return 0, err
			}
			lastEpoch = batch.LeaderEpoch()
		}
	}
	return lastEpoch, nil
}

// strayProblems is discardProblems for stray logs.
func (m *Manager) strayProblems() (problems []problem.Problem) {
	for path, c := range *m.strays.Load() {
		if !m.NeedsStray(c.log) || !c.verified.IsZero() || time.Since(c.since) < failureGrace {
			continue
		}
		p := problem.Problem{
			Kind: problem.ObjectStore, Topic: c.log.ID.Topic, Partition: c.log.ID.Partition, Warning: c.err == nil, Detail: "(" + path + ")",
			Message: fmt.Sprintf("with the files of a failed log that node %d keeps until it has verified the records in the "+
				"object store; keep that node's disk until this clears", m.o.NodeID),
		}
		if c.err != nil {
			p.Detail = fmt.Sprintf("(%s: %v)", path, c.err)
		}
		problems = append(problems, p)
	}
	slices.SortFunc(problems, byPartition)
	return problems
}
