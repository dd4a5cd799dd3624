package tier

import (
	"context"
	"errors"
	"fmt"
	"math"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// When the operator resolves a conflict, fails back or undoes a drill, the objects of the other history remain until
// sweeps, restore points and locks release them. A repair would take them for spares: they may have the right offsets and
// leader epochs, but other records or other outcomes of transactions. So the leader marks them before it continues.

const abandonWorkers = 8

// abandonRejected is abandonUnlisted for an adoption. Without a preference there was no conflict, and so only one history.
func (v *view) abandonRejected(ctx context.Context, inv *inventory, root *manifest.Root) error {
	if v.owner.Prefer == metadata.PreferNeither {
		return nil
	}
	err := v.abandonUnlisted(ctx, inv, root)
	if isFault(err) {
		return fmt.Errorf("cannot distinguish the objects of the two histories: %w; restore that page from the bucket's "+
			"versions, or delete its records with 'chronik-server topic truncate'", err)
	}
	return err
}

// abandonUnlisted marks the data objects that a manifest does not list. root may be nil.
func (v *view) abandonUnlisted(ctx context.Context, inv *inventory, root *manifest.Root) error {
	listed := map[metadata.ObjectName]bool{}
	if root != nil {
		for o, err := range root.Objects(manifest.Above(root.Start), v.m.pages(ctx, v.id)) {
			if err != nil {
				return err
			}
			listed[o.Name] = true
		}
	}
	return v.abandon(ctx, inv, func(name metadata.ObjectName) bool { return !listed[name] })
}

// abandonCleared marks the earlier objects of a partition with an empty pointer, except those that have expired. If a
// failback or the undoing of a drill invalidates all objects, the controller clears the pointer without the leader.
func (v *view) abandonCleared(ctx context.Context) error {
	inv, err := v.takeInventory(ctx, v.cluster)
	if err != nil {
		return err
	}
	retained := []manifest.Extent{{Start: v.pointer.Start, End: math.MaxInt64}}
	return v.abandon(ctx, inv, func(name metadata.ObjectName) bool {
		uploading := name.Version == v.version && name.Epoch == v.epoch
		return !uploading && v.m.mayFill(ctx, v.id.Key(name, manifest.KindData), inv.sizes, retained)
	})
}

// abandon marks the matching data objects. It calls match concurrently.
func (v *view) abandon(ctx context.Context, inv *inventory, match func(metadata.ObjectName) bool) error {
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(abandonWorkers)
	for _, name := range inv.data {
		workers.Go(func() error {
			mark := v.id.Key(name, manifest.KindData) + manifest.AbandonedSuffix
			if inv.sizes.has(mark) || !match(name) {
				return nil
			}
			err := v.m.put(ctx, mark, nil)
			if errors.Is(err, objectstore.ErrLocked) { // an earlier attempt has written it
				return nil
			}
			return err
		})
	}
	return workers.Wait()
}
