package tier

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// An adoption compares one batch of the two histories; see compare. If the store has lost that batch, the manifest's entry
// for its object may prove the same. Otherwise the operator decides.

// compareEntries is compare for an offset whose batch is unreadable. own is the pointer's manifest, or nil.
func (v *view) compareEntries(ctx context.Context, own, newest *manifest.Root, offset int64, cause error) error {
	theirs, err := v.entryAt(ctx, newest, offset)
	if err == nil && theirs != nil {
		err = v.matchEntry(ctx, own, newest, *theirs, offset)
		if err == nil {
			return nil
		}
	}
	if err != nil && !isFault(err) && !errors.Is(err, errDiffers) {
		return err
	}
	// cause is not wrapped, because the caller must not repair a manifest of either history.
	return fmt.Errorf("%w: offset %d is unreadable in the store (%s), so they cannot be compared until that object is restored; "+
		"the log ends at offset %d, and the store at %d", errConflict, offset, cause.Error(), v.log.End()-1, newest.Extent().End-1)
}

// matchEntry returns errDiffers unless this cluster has uploaded the object with an offset, or its log yields that object.
func (v *view) matchEntry(ctx context.Context, own, newest *manifest.Root, o manifest.Object, offset int64) error {
	if o.Placeholder() {
		return errDiffers
	}
	if v.log.LocalStart() <= o.Start && o.End <= v.log.End() && v.log.EpochAt(o.End-1) == newest.EpochAt(o.End-1) {
		// The upload must precede the adoption, which may discard the log.
		err := v.m.rewriteFrom(ctx, v.log, fault{Object: o, kind: manifest.KindData, key: v.id.Key(o.Name, manifest.KindData)})
		if !errors.Is(err, errDiffers) && !errors.Is(err, objectstore.ErrLocked) {
			return err
		}
	}
	if own == nil || offset >= v.log.LocalStart() {
		return errDiffers
	}
	ours, err := v.entryAt(ctx, own, offset)
	if err == nil && (ours == nil || ours.Name != o.Name) {
		return errDiffers
	}
	return err
}

// entryAt returns the first object of a manifest that reaches an offset, or nil.
func (v *view) entryAt(ctx context.Context, root *manifest.Root, offset int64) (*manifest.Object, error) {
	for o, err := range root.Objects(manifest.Above(offset), v.m.pages(ctx, v.id)) {
		return &o, err
	}
	return nil, nil
}

// saveLastCopies uploads the log's records at the offsets that a conflicting manifest has lost, before that manifest replaces
// the log. They may belong to both histories or only to this one, so no manifest may list them.
func (v *view) saveLastCopies(ctx context.Context, newest *manifest.Root) error {
	r := replicaLog{id: v.id, cluster: v.cluster, log: v.log, pointer: v.pointer, leaderEpoch: v.epoch}
	logEnd := min(v.log.RetentionBound(), v.log.End())
	local := func(e manifest.Extent) bool { return max(e.Start, v.log.LocalStart()) < min(e.End, logEnd) }
	for o, err := range newest.Objects(local, v.m.pages(ctx, v.id)) {
		if isFault(err) {
			return nil // abandonRejected stops at the same page, and names the remedy
		}
		if err != nil {
			return err
		}
		lost, err := v.confirmLoss(ctx, o)
		if err != nil {
			return err
		}
		if !lost {
			continue
		}
		start, end := max(o.Start, v.log.LocalStart()), min(o.End, logEnd)
		err = v.m.uploadRange(ctx, r, start, end, manifest.UndecidedSuffix)
		if _, corrupt := errors.AsType[*segment.RangeError](err); corrupt {
			continue
		}
		if err != nil {
			return err
		}
		v.m.o.Logger.Warn("saved local records at offsets that the adopted store has lost; only dump-log can read them",
			"topic", v.topic, "partition", v.id.Index, "start", start, "end", end,
			"objects", v.id.Prefix(v.cluster)+"*"+manifest.UndecidedSuffix)
	}
	return nil
}

// confirmLoss reports whether an object is missing or corrupt. It marks a corrupt one, because sweeps keep the other copies of
// its records only while a listing shows the loss.
func (v *view) confirmLoss(ctx context.Context, o manifest.Object) (lost bool, err error) {
	if o.Placeholder() {
		return true, nil
	}
	key := v.id.Key(o.Name, manifest.KindData)
	switch err := v.m.readBack(ctx, key, o); {
	case isCorrupt(err):
		return true, v.m.markCorrupt(ctx, key)
	case isFault(err):
		return true, nil
	case errors.Is(err, objectstore.ErrArchived):
		return false, nil
	default:
		return false, err
	}
}
