package tier

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// replaceSweptRoot helps a restored or forked leader that lacks uploaded records, and cannot open because the other
// cluster has swept the pointer's root. It continues at the end of the newest manifest instead.
func (l *leader) replaceSweptRoot(ctx context.Context) (worked bool, err error) {
	v, p, err := l.pointerView()
	if err != nil || v.pointer.Empty() || !errors.Is(p.AlignmentError(), objectstore.ErrNotFound) {
		return false, err
	}
	writer := v.pointer.Manifest.Cluster
	if writer == v.cluster && !v.pointer.Adopting {
		return false, nil
	}
	inv, err := v.takeInventory(ctx, writer)
	if err != nil || !inv.lacks(v.pointer.Manifest) {
		return false, err
	}
	if writer != v.cluster && l.m.readsRestoreSource() { // a newer manifest of the source is not the point's history
		return false, fmt.Errorf("the source of the restore lacks %s, which the partition needs to open; replace the object, "+
			"start a replica with a complete log, or restore the cluster again", v.id.Key(v.pointer.Manifest, manifest.KindRoot))
	}
	v.version, v.adoption = max(v.version, inv.version+1), v.owner.Adoption
	newest, err := v.newestManifest(ctx, inv)
	switch {
	case err != nil:
		return false, err
	case newest != nil && newest.Extent().End >= v.pointer.End:
		return true, v.takeNewest(ctx, writer, newest)
	case !v.pointer.Adopting:
		return false, fmt.Errorf("the store has no manifest under %s that reaches offset %d; check remote.storage.url, "+
			"restore the objects, or delete the topic", v.id.Prefix(writer), v.pointer.End-1)
	case v.owner.Prefer != metadata.PreferStore:
		return false, fmt.Errorf("%w: the log is incomplete below offset %d, and the store has dropped those records; "+
			"only --prefer store can resume it", errConflict, v.pointer.End)
	}
	v.m.o.Logger.Warn("the store has dropped all tiered records; raising the log start",
		"topic", v.topic, "partition", v.id.Index, "old_start", v.pointer.Start, "start", v.pointer.End)
	return true, v.replacePointer(ctx, v.pointer.Cleared(v.pointer.End))
}

// takeNewest replaces the pointer's deleted root with a manifest that reaches its end. Another history needs the operator's consent.
func (v *view) takeNewest(ctx context.Context, writer string, newest *manifest.Root) error {
	last, err := v.entryAt(ctx, newest, v.pointer.End-1)
	switch {
	case err != nil && !isFault(err):
		return err
	case err != nil || last == nil || last.Start >= v.pointer.End || last.Placeholder(): // nothing remains to compare
	case last.End == v.pointer.End && last.MaxTimestamp <= v.pointer.MaxTimestamp:
	case !v.pointer.Adopting:
		return fmt.Errorf("the newest manifest under %s belongs to another history; check remote.storage.url, "+
			"restore the objects, or delete the topic", v.id.Prefix(writer))
	case v.owner.Prefer != metadata.PreferStore:
		return fmt.Errorf("%w: the log is incomplete below offset %d, and the store has other records there; "+
			"only --prefer store can resume it", errConflict, v.pointer.End)
	default:
		v.divergeFromReplicas(newest)
	}
	v.m.o.Logger.Warn("replacing a deleted manifest with the newest one", "topic", v.topic, "partition", v.id.Index,
		"old_start", v.pointer.Start, "tiered_start", newest.Start, "tiered_end", newest.Extent().End)
	return v.commitAdopted(ctx, newest)
}
