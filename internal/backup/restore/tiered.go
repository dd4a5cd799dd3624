package restore

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/tier"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

const parallelProbes = 16

// restoreTier makes the tiered records of a log readable in the new partition. It returns where the local log starts,
// and the ranges to download.
func (j *job) restoreTier(ctx context.Context, p *replica.Partition, l *point.Log) (storage.Prefix, []archive.Range, error) {
	start, ranges := storage.Prefix{End: l.Floor()}, j.source.archive.Ranges(l, 0)
	if l.Tier.Empty() {
		return start, ranges, nil
	}
	img := j.m.o.Cluster.Image()
	t := img.TopicByID(j.id.Topic)
	if t == nil {
		return start, nil, errInterrupted
	}
	j.setState(stateTier)
	// Tiering may have been disabled after the log's state was recorded.
	tiered, pointer := t.Tiered() && j.m.o.Tier != nil, t.Partitions[j.id.Index].Tier()
	if tiered && pointer.Manifest.Cluster == img.ClusterID() && pointer.End == l.Tier.End { // an earlier attempt has finished
		state, err := j.m.o.Tier.EndState(ctx, p)
		start.Epochs, start.Producers = state.Epochs, state.Producers
		return start, ranges, err
	}
	h, err := j.readHistory(ctx, l)
	if err != nil {
		return start, nil, err
	}
	all, to := slices.Concat(h.Ranges, ranges), tier.Restoring{Partition: j.id, Name: j.topic, Epoch: j.epoch}
	switch {
	case !tiered:
		return storage.Prefix{End: l.Tier.Start}, all, nil
	case j.restore.WholeCluster:
		err = j.borrow(ctx, to, l, h, all)
	default:
		err = j.m.o.Tier.Import(ctx, to, manifest.Partition{Topic: l.Topic, Index: l.Index}, h.Root)
		err = j.explain(ctx, err, all, max(l.Tier.Start, pointer.End), l.End)
	}
	start.Producers = h.Root.Producers
	for _, e := range h.Root.Epochs {
		start.Epochs = append(start.Epochs, storage.Epoch(e))
	}
	return start, ranges, err
}

func (j *job) readHistory(ctx context.Context, l *point.Log) (archive.History, error) {
	if j.history == nil {
		j.history = j.source.archive.HistoryReader(l)
	}
	h, err := j.history.Read(ctx)
	if err != nil {
		return h, err
	}
	if h.Root.Producers == nil { // the footers have the outcomes of the tiered transactions
		h.Root.Producers = producers.New().Encode()
	}
	if len(h.Faults) > 0 && !j.rebuilt {
		j.logger.Warn("rebuilt a tier manifest from its data objects", "error", h.Faults[0])
		j.rebuilt = true
	}
	return h, nil
}

// borrow checks the history of a cluster restore, whose pointer refers to the source's manifest. The objects are
// copied after the partition has opened. If some are lost, the partition needs its own manifest first.
func (j *job) borrow(ctx context.Context, to tier.Restoring, l *point.Log, h archive.History, all []archive.Range) error {
	complete, err := j.probe(ctx, h.Ranges)
	if err != nil {
		return err
	}
	if complete && len(h.Faults) == 0 {
		return nil
	}
	if complete {
		return j.m.o.Tier.Repair(ctx, to, h.Root, nil)
	}
	lost, err := j.survey(ctx, all, l.Tier.Start, l.End)
	if err != nil {
		return err
	}
	if err := j.requireConsent(ownLosses(lost)); err != nil {
		return err
	}
	if len(h.Faults) == 0 && (len(lost) == 0 || lost[0].Start >= l.Tier.End) { // the operator has replaced the objects
		return nil
	}
	return j.m.o.Tier.Repair(ctx, to, h.Root, lost)
}

// probe reports whether no range is missing, truncated or known to be corrupt. It reads one byte of each range, once
// during a job.
func (j *job) probe(ctx context.Context, ranges []archive.Range) (complete bool, err error) {
	if slices.ContainsFunc(ranges, func(r archive.Range) bool { return r.Size == 0 || j.conditions[r] == faulty }) {
		return false, nil
	}
	found := make([]bool, len(ranges))
	probes, probing := errgroup.WithContext(ctx)
	probes.SetLimit(parallelProbes)
	for i, r := range ranges {
		if j.conditions[r] != unexamined {
			continue
		}
		probes.Go(func() error {
			if probing.Err() != nil {
				return probing.Err()
			}
			// A failure does not cancel the running requests, whose results the next attempt can use.
			if err := objectstore.ReadAt(ctx, j.m.o.Store, r.Key, make([]byte, 1), r.Pos+r.Size-1); err != nil {
				return fmt.Errorf("object %s: %w", r.Key, err)
			}
			found[i] = true
			return nil
		})
	}
	err = probes.Wait()
	for i, r := range ranges {
		if found[i] {
			j.conditions[r] = present
		}
	}
	if archive.IsFault(err) {
		return false, nil
	}
	return err == nil, err
}
