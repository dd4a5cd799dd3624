package tier

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// A fork starts with the pointers of its original, which does not know of it and continues to delete objects. The
// fork therefore copies them to its own prefix, the oldest first.

// copyBorrowed copies the next objects of the original, and commits them, also if a later one fails.
func (v *view) copyBorrowed(ctx context.Context) (worked bool, err error) {
	if !v.borrows() {
		return false, nil
	}
	root, err := v.m.loadManifest(ctx, v.id, v.pointer)
	if err != nil {
		return false, err
	}
	if !root.Borrows() { // the rest has expired
		v.summary.Store(nil)
		return true, nil
	}
	from, objects := max(root.BorrowedStart, root.Start), root.Tail
	page := slices.IndexFunc(root.Pages, func(p manifest.Page) bool { return p.End > from })
	if page >= 0 {
		if objects, err = v.m.pages(ctx, v.id)(root.Pages[page]); err != nil {
			return false, err
		}
	}
	var copied int64
	var failed error
	for i, o := range objects {
		if o.End <= from || o.Start >= root.BorrowedEnd || copied >= objectBytes {
			continue
		}
		o, failed = v.copyObject(ctx, v.id, o, root.Start)
		if failed != nil {
			break
		}
		objects[i], root.BorrowedStart, copied = o, o.End, copied+o.Size
	}
	if copied == 0 && failed != nil {
		return false, failed
	}
	if page >= 0 {
		if root.Pages[page], err = v.putPage(ctx, objects); err != nil {
			return false, err
		}
	}
	if err = v.commit(ctx, root); err == nil && !root.Borrows() {
		v.m.o.Logger.Info("copied the tiered records of the original cluster", "topic", v.topic, "partition", v.id.Index)
	}
	return true, err
}

func (v *view) borrows() bool {
	s := v.summary.Load()
	return !v.pointer.Empty() && (v.pointer.Manifest.Cluster != v.cluster || s != nil && s.borrows)
}

// recoverFork handles a missing object. If the original of a fork has deleted it, the manifest is rebuilt.
func (v *view) recoverFork(ctx context.Context, cause error) error {
	original := v.pointer.Manifest.Cluster
	if original == v.cluster {
		root, err := v.m.loadManifest(ctx, v.id, v.pointer)
		if err != nil && !errors.Is(err, objectstore.ErrNotFound) {
			return err
		}
		if err != nil || !root.Borrows() {
			return v.lost(v.pointer.End, cause)
		}
		original = root.Original
	}
	if v.pointer.Empty() {
		return cause
	}
	inv, err := v.takeInventory(ctx, original)
	if err != nil {
		return err
	}
	root, err := v.salvage(ctx, inv)
	if err != nil {
		return err
	}
	if root != nil && root.Start == v.pointer.Start && v.pointer.Manifest.Cluster == v.cluster {
		// Intact records may precede the missing object, so the operator decides.
		end, err := v.missingEnd(ctx, root, inv)
		if err != nil || end == 0 {
			return cmp.Or(err, cause)
		}
		return v.lost(min(end, v.log.LocalStart()), cause)
	}
	return v.commitSalvaged(ctx, root)
}
