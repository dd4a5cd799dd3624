package tier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// After an adoption, a partition has two histories: its log and the newest manifest. If one continues the other, the
// longer one remains. Otherwise only the operator knows which is right, because a restored cluster looks the same
// as an original whose copy has taken the store. Until the operator decides, the partition is not swept.

// verifiedAtOnce is the size of the reads that check the log.
const verifiedAtOnce = 1 << 20

var errConflict = errors.New("the histories conflict")

// resume completes "cluster adopt-store" for the partition.
func (v *view) resume(ctx context.Context) (worked bool, err error) {
	if v.adoption = v.owner.Adoption; v.adoption == v.pointer.Adoption {
		return false, nil
	}
	inv, err := v.takeInventory(ctx, v.cluster)
	if err != nil {
		return false, err
	}
	v.version = max(v.version, inv.version+1) // later manifests must sort after all existing ones
	if !v.pointer.Adopting {
		return true, v.startHistory(ctx, inv)
	}
	root, err := v.chooseManifest(ctx, inv)
	switch {
	case err != nil:
		return false, err
	case root != nil:
		v.m.o.Logger.Warn("resuming from the newest manifest", "topic", v.topic, "partition", v.id.Index,
			"log_start", v.log.Start(), "log_end", v.log.End(), "tiered_start", root.Start, "tiered_end", root.Extent().End)
		if err := v.abandonRejected(ctx, inv, root); err != nil {
			return false, err
		}
		return true, v.commitAdopted(ctx, root)
	case v.pointer.Empty() || v.pointer.Manifest.Cluster != v.cluster:
		if err := v.abandonRejected(ctx, inv, nil); err != nil {
			return false, err
		}
		return true, v.replacePointer(ctx, v.pointer)
	}
	root, err = v.salvage(ctx, inv)
	switch start := max(v.pointer.Start, v.log.LocalStart()); {
	case (errors.Is(err, errNoManifest) || errors.Is(err, manifest.ErrCorrupt)) && len(inv.data) > 0:
		return true, v.keepPointer(ctx, inv, v.pointer.Start)
	case err == nil && root == nil && start < v.pointer.End && !v.pointer.Borrows(v.cluster):
		// This log has all the records, but it may be corrupt, and other replicas may have deleted theirs.
		return true, v.keepPointer(ctx, inv, start)
	case err == nil:
		err = v.abandonRejected(ctx, inv, root)
	}
	if err != nil {
		return false, err
	}
	return true, v.commitSalvaged(ctx, root)
}

// startHistory completes the adoption for a partition that was not tiered then. Its objects belong to a history that the
// operator has discarded, but restore points may keep them for a long time.
func (v *view) startHistory(ctx context.Context, inv *inventory) error {
	if v.pointer.Empty() {
		if err := v.abandonUnlisted(ctx, inv, nil); err != nil {
			return err
		}
	}
	return v.replacePointer(ctx, v.pointer)
}

// keepPointer completes the adoption with the pointer's objects from an offset on. An audit then uploads the missing ones
// again, and rebuilds a lost root.
func (v *view) keepPointer(ctx context.Context, inv *inventory, start int64) error {
	root, err := v.m.loadManifest(ctx, v.id, v.pointer)
	if err == nil {
		err = v.abandonRejected(ctx, inv, root)
	}
	if isFault(err) {
		err = v.abandon(ctx, inv, func(name metadata.ObjectName) bool {
			return v.owner.Prefer != metadata.PreferNeither && name.Version > v.pointer.Version
		})
	}
	if err != nil {
		return err
	}
	next := v.pointer
	next.Start = start
	if err := v.replacePointer(ctx, next); err != nil {
		return err
	}
	v.m.Suspect(v.id, "")
	return nil
}

// commitAdopted commits the manifest of another cluster. That cluster has assigned the same producer ids to other
// clients, so its producer state would make new batches look like retries. Only open transactions remain, because
// the leader has to write their markers.
func (v *view) commitAdopted(ctx context.Context, root *manifest.Root) error {
	state, err := producers.Decode(root.Producers)
	if err != nil {
		return fmt.Errorf("producer state of the newest manifest: %w", err)
	}
	state.Expire(math.MaxInt64)
	root.Producers = state.Encode()
	return v.commit(ctx, root)
}

// chooseManifest returns the manifest that replaces or completes the log, or nil if the log needs none.
func (v *view) chooseManifest(ctx context.Context, inv *inventory) (*manifest.Root, error) {
	if v.owner.Prefer == metadata.PreferLocal {
		return nil, nil
	}
	err := inv.checkNewestRoot(v.pointer)
	if err == nil && v.owner.Prefer == metadata.PreferNeither {
		err = v.checkLastUpload(ctx, inv)
	}
	if err != nil || len(inv.roots) == 0 || inv.roots[0] == v.pointer.Manifest {
		return nil, err
	}
	newest, err := v.newestManifest(ctx, inv)
	if errors.Is(err, manifest.ErrCorrupt) {
		return nil, fmt.Errorf("%w: the newest manifest is unreadable (%s); restore it from the bucket's versions, or delete the "+
			"store's later records with --prefer local", errConflict, err.Error())
	}
	if err != nil || newest == nil || newest.Extent().End <= newest.Start {
		return nil, err
	}
	end, logEnd := newest.Extent().End, v.log.End()
	needed := end > logEnd
	if !needed && inv.roots[0].Version > v.pointer.Version { // an earlier root has records that this cluster has deleted
		if needed, err = v.logLacks(max(v.pointer.End, newest.Start), end); err != nil {
			return nil, err
		}
	}
	switch err := v.compare(ctx, inv, newest, logEnd, needed); {
	case errors.Is(err, errConflict) && v.owner.Prefer == metadata.PreferStore:
		if err := v.saveLastCopies(ctx, newest); err != nil {
			return nil, err
		}
		v.divergeFromReplicas(newest)
	case err != nil:
		return nil, err
	case !needed:
		return nil, nil
	case end > logEnd && v.log.End() != logEnd:
		return nil, interrupted(errors.New("the log has grown during the comparison"))
	}
	return newest, nil
}

// divergeFromReplicas gives a manifest's last offset an epoch that no replica has, so that every replica finds that its log
// diverges. Both histories may have used the same leader epochs.
func (v *view) divergeFromReplicas(root *manifest.Root) {
	unused := manifest.Epoch{Epoch: max(v.epoch, root.LastEpoch()) + 1, Start: root.Extent().End - 1}
	root.Epochs = append(slices.DeleteFunc(root.Epochs, func(e manifest.Epoch) bool { return e.Start >= unused.Start }), unused)
}

// logLacks reports whether any record of a half-open range below the log end is corrupt, or no longer on the disk. The log
// has deleted its copies of later uploads if it is newer than the metadata.
func (v *view) logLacks(start, end int64) (bool, error) {
	for start < end {
		slice, err := v.log.ReadVerified(start, v.log.End(), verifiedAtOnce, true)
		if errors.Is(err, storage.ErrCorrupt) || errors.Is(err, storage.ErrOutOfRange) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		slice.Release()
		if slice.Len == 0 {
			return true, nil
		}
		start = slice.Next
	}
	return false, nil
}

// compare returns errConflict unless the longer of the log and a manifest continues the other. It compares the last
// batch that both have, because copies of a cluster assign the same leader epochs to different records. needed means that
// the manifest has records that the log lacks.
func (v *view) compare(ctx context.Context, inv *inventory, newest *manifest.Root, logEnd int64, needed bool) error {
	start := v.log.LocalStart() // of the records that this cluster can still read
	own, err := v.m.loadManifest(ctx, v.id, v.pointer)
	if err == nil {
		if err = v.dropDeleted(ctx, own, inv, anyDeletion); own.Start < v.pointer.End {
			start = min(start, own.Start)
		}
	}
	if err != nil && !isFault(err) {
		return err
	}
	end := newest.Extent().End
	last := min(end, logEnd) - 1
	if v.pointer.End <= last && last < v.log.LocalStart() { // only the leader epoch remains of that batch
		if epoch := v.log.EpochAt(last); needed && epoch >= 0 && epoch != newest.EpochAt(last) {
			return fmt.Errorf("%w: the leader epoch of offset %d differs", errConflict, last)
		}
		last = v.pointer.End - 1
	}
	switch {
	case last < start:
		return nil
	case needed && newest.Start > start:
		return fmt.Errorf("%w: the store continues to offset %d, but has dropped offsets %d to %d, which this cluster has",
			errConflict, end-1, start, min(newest.Start, logEnd)-1)
	}
	var ours record.Batch
	if last >= v.log.LocalStart() || own == nil {
		ours, err = v.localBatch(last)
	} else {
		ours, err = v.storedBatch(ctx, own, last)
	}
	var theirs record.Batch
	if err == nil {
		theirs, err = v.storedBatch(ctx, newest, last)
	}
	if isFault(err) {
		return v.compareEntries(ctx, own, newest, last, err)
	}
	if err == nil && !bytes.Equal(ours, theirs) {
		err = fmt.Errorf("%w: offset %d differs; the log ends at offset %d, and the store at %d", errConflict, last, logEnd-1, end-1)
	}
	return err
}

// localBatch returns the first batch of the log that reaches an offset.
func (v *view) localBatch(offset int64) (record.Batch, error) {
	slice, err := v.log.ReadVerified(offset, v.log.End(), 1, true)
	if err != nil {
		return nil, err
	}
	defer slice.Release()
	return slice.ReadBytes(nil)
}

// storedBatch returns the first batch of a manifest that reaches an offset, or nil.
func (v *view) storedBatch(ctx context.Context, root *manifest.Root, offset int64) (batch record.Batch, err error) {
	for o, err := range root.Objects(manifest.Above(offset), v.m.pages(ctx, v.id)) {
		if err != nil {
			return nil, err
		}
		batch, err = readBatch(storedObject{ctx, v.m, v.id.Key(o.Name, manifest.KindData)}, o.Size, offset)
		if err != nil || batch != nil {
			return batch, err
		}
	}
	return nil, nil
}

func readBatch(src io.ReaderAt, size, offset int64) (record.Batch, error) {
	index, err := object.ReadIndex(src, size)
	if err != nil {
		return nil, err
	}
	for _, chunk := range index.Chunks[index.Find(offset):] {
		content := make([]byte, chunk.Size)
		if _, err := src.ReadAt(content, chunk.Pos); err != nil {
			return nil, err
		}
		for batch, err := range chunk.Batches(content) {
			if err != nil || batch.LastOffset() >= offset {
				return batch, err
			}
		}
	}
	return nil, nil
}
