package tier

import (
	"context"
	"math"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// cutForFailback drops the objects that a failback invalidates. The replicas then verify the others, and empty their
// logs. They continue at the new tiered end, and the mirror copies the records from there on again.
func (l *leader) cutForFailback(ctx context.Context) (worked bool, err error) {
	state := l.m.o.Cluster.Image().Partition(l.id.Topic, l.id.Index)
	if state == nil || !state.CutsTier() {
		return false, nil
	}
	v, p, err := l.pointerView()
	if err != nil {
		return false, err
	}
	v.adoption = v.owner.Adoption // the other cluster decides the history, whatever an adopted store has
	return true, v.cut(ctx, p.LocalLog(), state.Mirror().GetTierLimit(), state.Mirror().GetPoint().GetLeaderEpoch())
}

// cut commits the result of manifestBelow, and abandons all other objects. The local log may be nil.
func (v *view) cut(ctx context.Context, log *storage.Log, end int64, lastEpoch int32) error {
	inv, err := v.takeInventory(ctx, v.cluster)
	if err != nil {
		return err
	}
	root, err := v.m.manifestBelow(ctx, v.id, v.pointer, end, lastEpoch)
	if err == nil {
		err = v.abandonUnlisted(ctx, inv, root)
	}
	if isFault(err) {
		v.m.o.Logger.Warn("cannot read the manifest for a failback; copying the partition from the start",
			"topic", v.topic, "partition", v.id.Index, "error", err)
	} else if err != nil {
		return err
	}
	if err != nil || root.Extent().End <= v.pointer.Start { // the next upload abandons the objects
		return v.replacePointer(ctx, v.pointer.Cleared(v.pointer.Start))
	}
	if err := keepSpanning(root, log); err != nil {
		v.m.o.Logger.Warn("cannot find the transactions that span the tiered end of a failback",
			"topic", v.topic, "partition", v.id.Index, "error", err)
	}
	return v.commit(ctx, root)
}

// keepSpanning adds the transactions that are open at the end of a cut manifest, if the local log still has that offset
// and their markers. A failover can precede the new copy of those markers, and the leader must then write them. Consumers
// here would follow the footers, but in every mirror of this log the transactions would stay open.
func keepSpanning(root *manifest.Root, log *storage.Log) error {
	end := root.Extent().End
	if log == nil || log.LocalStart() > end || log.LastStable(log.RetentionBound()) < end {
		return nil
	}
	snap, err := log.Snapshot(end, end)
	if err != nil {
		return err
	}
	defer snap.Release()
	state, err := producers.Decode(snap.EndProducers)
	if err != nil || snap.End != end {
		return err
	}
	state.Expire(math.MaxInt64)
	root.Producers, root.Aborted = state.Encode(), abortedFrom(snap, end)
	return nil
}

// KeptEnd returns where the objects would end after a failback with these limits. It changes nothing, and works on any broker.
func (m *Manager) KeptEnd(ctx context.Context, id manifest.Partition, p metadata.TierPointer, end int64, lastEpoch int32) (int64, error) {
	root, err := m.manifestBelow(ctx, id, p, end, lastEpoch)
	switch {
	case isFault(err): // cut then drops all objects
		return 0, nil
	case err != nil:
		return 0, err
	}
	return root.Extent().End, nil
}

// manifestBelow returns the manifest without the objects that end above an offset, or have a later leader epoch.
func (m *Manager) manifestBelow(ctx context.Context, id manifest.Partition, p metadata.TierPointer, end int64, lastEpoch int32) (*manifest.Root, error) {
	root, err := m.loadManifest(ctx, id, p)
	if err != nil {
		return nil, err
	}
	for _, e := range root.Epochs {
		if e.Epoch > lastEpoch {
			end = min(end, e.Start)
		}
	}
	pages := m.pages(ctx, id)
	if err := root.Cut(end, pages); err != nil {
		return nil, err
	}
	// The manifest has the producer state only at its old end. The footers have the outcomes of the remaining transactions.
	root.Producers, root.Aborted = producers.New().Encode(), nil
	return root, root.Cut(root.Extent().End, pages) // drops the epochs that start after the last object
}

// startsCut reports whether an image has a new failback that waits for cutForFailback.
func startsCut(img *metadata.Image, d *metadata.Delta) bool {
	if len(img.Mirrors()) == 0 {
		return false
	}
	for _, td := range d.Topics() {
		for p := range td.Partitions(img.TopicByID(td.ID)) {
			if p.CutsTier() {
				return true
			}
		}
	}
	return false
}
