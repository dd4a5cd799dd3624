package tier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// A rescue is the last upload from a log that is about to be discarded. Unlike an eviction, it does not wait for the
// leader to use the result. The sweeper keeps such spares; see mayFill.

// Rescue implements replica.Tier. The partition is offline meanwhile. So it ignores corrupt local records, which
// nothing can repair until the partition has opened, and archived objects.
func (m *Manager) Rescue(ctx context.Context, log *storage.Log) error {
	r, tiered := m.replicaOf(log)
	if !tiered || r.pointer.Manifest.Cluster != r.cluster || !m.hasUploaded(log, 0) {
		return nil
	}
	s, err := m.survey(ctx, r.id, r.pointer, r.cluster)
	if err != nil {
		return err
	}
	if err := m.surveyUnreadablePages(ctx, r, s); err != nil {
		return err
	}
	for _, o := range s.objects {
		if start, end := max(o.Start, log.LocalStart()), min(o.End, log.End()); start >= end || o.Name.Cluster != r.cluster {
			continue
		}
		key := r.id.Key(o.Name, manifest.KindData)
		switch err := m.readBack(ctx, key, o); {
		case isFault(err):
			s.faults = append(s.faults, fault{Object: o, kind: manifest.KindData, key: key, corrupt: isCorrupt(err)})
		case err != nil && !errors.Is(err, objectstore.ErrArchived):
			return err
		}
	}
	for _, f := range s.faults {
		if f.kind != manifest.KindData || f.Name.Cluster != r.cluster {
			continue
		}
		if s.sizes[f.key] == f.Size { // it is corrupt
			f.chunks, _ = errors.AsType[object.Losses](storedObject{ctx, m, f.key}.verify(f.Object))
		}
		err := m.rescue(ctx, r, s.root, f)
		if _, corrupt := errors.AsType[*segment.RangeError](err); err != nil && !corrupt {
			return err
		}
	}
	return nil
}

// surveyUnreadablePages adds the objects that such pages have listed to a survey, and placeholders for the lost ones.
func (m *Manager) surveyUnreadablePages(ctx context.Context, r replicaLog, s *survey) error {
	pages := slices.DeleteFunc(slices.Clone(s.faults), func(f fault) bool {
		return f.kind == manifest.KindData || f.End <= r.log.LocalStart() || f.Start >= r.log.End()
	})
	if len(pages) == 0 {
		return nil
	}
	if s.root == nil {
		return fmt.Errorf("the manifest %s is missing or corrupt", pages[0].key)
	}
	v := &view{leader: &leader{m: m, id: r.id, epoch: r.leaderEpoch}, cluster: r.cluster, pointer: r.pointer, version: r.pointer.Version + 1}
	listed := v.listedCandidates(s)
	unlisted, err := v.unlistedCandidates(ctx, s, listed, s.root.Epochs)
	if err != nil {
		return err
	}
	for _, o := range v.fillGaps(heaviestChain(append(unlisted, listed...))) {
		if slices.ContainsFunc(pages, func(page fault) bool { return page.Start < o.End && o.Start < page.End }) {
			s.add(r.id, o)
		}
	}
	return nil
}

// rescue returns nil when the store has all committed records of a faulty data object that the replica has.
func (m *Manager) rescue(ctx context.Context, r replicaLog, root *manifest.Root, f fault) (err error) {
	if r.predatesAdoption() {
		if r.continued, err = m.continues(ctx, r, root); err != nil {
			return err
		}
	}
	// The high watermark of a replica that has crashed may be outdated. Records of the manifest's history are committed.
	if shared := r.sharedEnd(root, r.pointer.End); root.EpochAt(shared-1) >= 0 && shared > r.log.RetentionBound() {
		r.log.SetRetentionBound(shared)
	}
	start, end := r.committedPart(root, f.Extent)
	if start >= end || len(f.chunks) > 0 && !overlapsAny(f.chunks, start, end) {
		return nil
	}
	if err := m.uploadLastCopy(ctx, r, root, f); err != nil {
		return fmt.Errorf("upload offsets %d to %d, which the store has lost: %w", start, end-1, err)
	}
	m.o.Logger.Warn("uploaded lost records from a log that is being discarded", "topic", r.log.ID().Topic, "partition", r.id.Index,
		"start", start, "end", end)
	return nil
}

// continues reports whether a manifest has the last batch of a log, which is the evidence that an adoption uses too.
func (m *Manager) continues(ctx context.Context, r replicaLog, root *manifest.Root) (bool, error) {
	v := &view{leader: &leader{m: m, id: r.id}, log: r.log}
	last := min(r.log.End(), r.pointer.End) - 1
	ours, localErr := v.localBatch(last)
	theirs, storeErr := v.storedBatch(ctx, root, last)
	if errors.Is(localErr, storage.ErrCorrupt) || isFault(storeErr) {
		return false, nil
	}
	return len(ours) > 0 && bytes.Equal(ours, theirs), cmp.Or(localErr, storeErr)
}

func (m *Manager) uploadLastCopy(ctx context.Context, r replicaLog, root *manifest.Root, f fault) error {
	if err := m.checkWritable(ctx); err != nil {
		return err
	}
	if m.rewrite(ctx, r, root, f) == nil {
		return m.readBack(ctx, f.key, f.Object)
	}
	if m.patch(ctx, r, f, f.key) == nil {
		return nil
	}
	if f.corrupt {
		if err := m.markCorrupt(ctx, f.key); err != nil {
			return err
		}
	}
	if m.patch(ctx, r, f, m.spareKey(r)) == nil {
		return nil
	}
	start, end := r.committedPart(root, f.Extent)
	if from, stable := r.localPart(root, f.Extent); from < stable {
		var err error
		if len(f.chunks) > 0 {
			err = m.split(ctx, r, f, from, stable)
		} else {
			err = m.uploadSpares(ctx, r, from, stable)
		}
		if err != nil {
			return err
		}
		start = stable
	}
	return m.uploadUndecided(ctx, r, start, end)
}

// markCorrupt writes the marker of a corrupt data object.
func (m *Manager) markCorrupt(ctx context.Context, key string) error {
	err := m.put(ctx, key+manifest.CorruptSuffix, nil)
	if errors.Is(err, objectstore.ErrLocked) { // the marker exists
		return nil
	}
	return err
}

// uploadUndecided saves the records from the first open transaction on. Its marker may be lost too, so no manifest can
// list them: consumers would see an aborted transaction as committed.
func (m *Manager) uploadUndecided(ctx context.Context, r replicaLog, start, end int64) error {
	if start >= end {
		return nil
	}
	if err := m.uploadRange(ctx, r, start, end, manifest.UndecidedSuffix); err != nil {
		return err
	}
	m.o.Logger.Warn("saved lost records with an undecided transaction; only dump-log can read them",
		"topic", r.log.ID().Topic, "partition", r.id.Index, "start", start, "end", end,
		"objects", r.id.Prefix(r.cluster)+"*"+manifest.UndecidedSuffix)
	return nil
}
