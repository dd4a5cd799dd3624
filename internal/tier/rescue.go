package tier

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// A rescue is the last upload from a log that is about to be discarded. Unlike an audit, it also uploads a part of a
// corrupt object, and does not wait for the leader to use the result. The sweeper keeps such spares; see mayFill.

// Rescue implements replica.Tier. The partition is offline meanwhile, so it relies on a listing and reads no records.
// It ignores unreadable pages and corrupt local records, which nothing can repair until the partition has opened.
func (m *Manager) Rescue(ctx context.Context, log *storage.Log) error {
	r, tiered := m.replicaOf(log)
	if !tiered || r.pointer.Manifest.Cluster != r.cluster || !m.hasUploaded(log, 0) {
		return nil
	}
	s, err := m.survey(ctx, r.id, r.pointer, r.cluster)
	if err != nil {
		return err
	}
	for _, f := range s.faults {
		if f.kind != manifest.KindData || f.Name.Cluster != r.cluster {
			continue
		}
		err := m.rescue(ctx, r, s.root, f)
		if _, corrupt := errors.AsType[*segment.RangeError](err); err != nil && !corrupt {
			return err
		}
	}
	return nil
}

// rescue returns nil when the store has all stable records of a faulty data object that the replica has.
func (m *Manager) rescue(ctx context.Context, r replicaLog, root *manifest.Root, f fault) error {
	if r.predatesAdoption() {
		return nil
	}
	// The high watermark of a replica that has crashed may be outdated. Records of the manifest's history are committed.
	last := min(f.End, r.log.End()) - 1
	if epoch := root.EpochAt(last); epoch >= 0 && epoch == r.log.EpochAt(last) && last >= r.log.RetentionBound() {
		r.log.SetRetentionBound(last + 1)
	}
	start, end := r.localPart(root, f.Extent)
	if start >= end {
		return nil
	}
	if err := m.uploadLastCopy(ctx, r, f, start, end); err != nil {
		return fmt.Errorf("upload offsets %d to %d, which the store has lost: %w", start, end-1, err)
	}
	m.o.Logger.Warn("uploaded lost records from a log that is being discarded", "topic", r.log.ID().Topic, "partition", r.id.Index,
		"start", start, "end", end)
	return nil
}

func (m *Manager) uploadLastCopy(ctx context.Context, r replicaLog, f fault, start, end int64) error {
	if err := m.checkWritable(ctx); err != nil {
		return err
	}
	if start == f.Start && end == f.End && !f.Placeholder() && m.rewrite(ctx, r, f) == nil {
		return m.readBack(ctx, f.key, f.Object)
	}
	if f.corrupt {
		if err := m.put(ctx, f.key+corruptSuffix, nil); err != nil && !errors.Is(err, objectstore.ErrLocked) {
			return err
		}
	}
	return m.uploadSpares(ctx, r, start, end)
}

// predatesAdoption reports whether an adoption has replaced the history of the log. Its epochs then prove nothing,
// because both histories may have used them.
func (r replicaLog) predatesAdoption() bool {
	return r.pointer.Adoption > 0 && r.leaderEpoch-r.log.EpochAt(r.log.End()-1) >= metadata.AdoptionLeap
}
