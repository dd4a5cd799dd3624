package tier

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// When the operator resolves a conflict, the objects of the other history remain until sweeps, restore points and locks
// release them. They have valid offsets and leader epochs, so a repair would take them for spares. The leader therefore
// marks them before it completes the adoption.

const abandonWorkers = 8

// abandonUnlisted marks the data objects that a manifest does not list. root may be nil.
func (v *view) abandonUnlisted(ctx context.Context, inv *inventory, root *manifest.Root) error {
	listed := map[metadata.ObjectName]bool{}
	if root != nil && v.owner.Prefer != metadata.PreferNeither {
		for o, err := range root.Objects(manifest.Above(root.Start), v.m.pages(ctx, v.id)) {
			if err != nil {
				return err
			}
			listed[o.Name] = true
		}
	}
	return v.abandon(ctx, inv, func(name metadata.ObjectName) bool { return !listed[name] })
}

// abandon marks the matching data objects. Without a preference there was no conflict, and so only one history.
func (v *view) abandon(ctx context.Context, inv *inventory, match func(metadata.ObjectName) bool) error {
	if v.owner.Prefer == metadata.PreferNeither {
		return nil
	}
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(abandonWorkers)
	for _, name := range inv.data {
		if !match(name) {
			continue
		}
		workers.Go(func() error {
			err := v.m.put(ctx, v.id.Key(name, manifest.KindData)+manifest.AbandonedSuffix, nil)
			if errors.Is(err, objectstore.ErrLocked) { // an earlier attempt has written it
				return nil
			}
			return err
		})
	}
	return workers.Wait()
}
