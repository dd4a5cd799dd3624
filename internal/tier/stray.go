package tier

import (
	"context"
	"io"

	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// A replica whose log has failed sets the files aside, and copies only the leader's local records. The files may have the
// last copy of uploaded records. So they remain until an audit finds no fault, and audits repair objects from them.

// NeedsStray implements replica.Tier.
func (m *Manager) NeedsStray(id storage.LogID) bool {
	partition := manifest.Partition{Topic: id.TopicID, Index: id.Partition}
	p := m.o.Cluster.Image().Partition(partition.Topic, partition.Index)
	if p == nil || p.Tier().Empty() || m.ledger.takeClearance(partition) {
		return false
	}
	m.Suspect(partition, "")
	return true
}

// rewriteFromStray is rewrite with the files of a failed log. Their aborted transactions are unknown, so it returns
// errDiffers for an object that has any.
func (m *Manager) rewriteFromStray(ctx context.Context, r replicaLog, root *manifest.Root, f fault) error {
	if f.Placeholder() || !m.ledger.awaitsClearance(r.id) {
		return errDiffers
	}
	file, err := m.createSpool()
	if err != nil {
		return err
	}
	defer m.removeSpool(file)
	b := object.NewBuilder(f.Start)
	lastEpoch, err := m.copyStray(r.log.ID(), f.End, b, file)
	if err != nil {
		return err
	}
	footer, info := b.Finish(nil)
	if !f.matches(info) || lastEpoch != root.EpochAt(f.End-1) {
		return errDiffers
	}
	err = m.putData(ctx, f.Size, func(ctx context.Context) error { return m.o.Store.Put(ctx, f.key, b.Content(file, footer), f.Size) })
	if err != nil {
		return err
	}
	return m.readBack(ctx, f.key, f.Object)
}

// copyStray adds the batches below an offset to an object and its file, and returns the leader epoch of the last one.
func (m *Manager) copyStray(id storage.LogID, below int64, b *object.Builder, file io.WriterAt) (lastEpoch int32, err error) {
	for b.End() < below {
		found, err := m.o.Replicas.Directory().ReadCopy(id, b.End(), below)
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
