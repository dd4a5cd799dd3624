package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// A fork starts with the pointers of its original, which does not know of it and continues to delete objects. The
// fork therefore copies them to its own prefix, the oldest first.

// copyBorrowed copies the next objects of the original, and commits them.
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
	for i, o := range objects {
		if o.End <= from || o.Start >= root.BorrowedEnd || copied >= objectBytes {
			continue
		}
		if objects[i].Name, err = v.copyObject(ctx, v.id, o); err != nil {
			return false, err
		}
		root.BorrowedStart, copied = o.End, copied+o.Size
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

// copyObject copies a data object of the partition from. It rejects a corrupt one, which the operator can replace
// only while the original is still in use.
func (v *view) copyObject(ctx context.Context, from manifest.Partition, o manifest.Object) (metadata.ObjectName, error) {
	name, store := v.newName(), v.m.o.Store
	if err := v.m.request(ctx, opGet, func(ctx context.Context) error { return v.verifyObject(ctx, from, o) }); err != nil {
		return name, fmt.Errorf("object %s: %w", from.Key(o.Name, manifest.KindData), err)
	}
	return name, v.m.putData(ctx, o.Size, func(ctx context.Context) error {
		src := v.download(ctx, from, o)
		defer src.close()
		if err := src.seek(0); err != nil {
			return err
		}
		return store.Put(ctx, v.id.Key(name, manifest.KindData), io.NewSectionReader(src, 0, o.Size), o.Size)
	})
}

func (v *view) verifyObject(ctx context.Context, from manifest.Partition, o manifest.Object) error {
	src := v.download(ctx, from, o)
	defer src.close()
	footer := make([]byte, o.IndexSize)
	if _, err := src.ReadAt(footer, o.Size-o.IndexSize); err != nil {
		return err
	}
	index, err := object.DecodeFooter(footer)
	if err != nil {
		return err
	}
	var p []byte
	for _, c := range index.Chunks {
		p = slices.Grow(p[:0], int(c.Size))[:c.Size]
		if _, err := src.ReadAt(p, c.Pos); err != nil {
			return err
		}
		if err := c.Verify(object.Checksum(0, p)); err != nil {
			return err
		}
	}
	return nil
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

// download is an io.ReaderAt on an object, which needs one request for each sequential pass.
type download struct {
	open func(off int64) (io.ReadCloser, error)

	mu   sync.Mutex
	body io.ReadCloser
	off  int64
}

func (v *view) download(ctx context.Context, from manifest.Partition, o manifest.Object) *download {
	return &download{open: func(off int64) (io.ReadCloser, error) {
		return v.m.o.Store.Get(ctx, from.Key(o.Name, manifest.KindData), off, o.Size-off)
	}}
}

// ReadAt implements io.ReaderAt.
func (d *download) ReadAt(p []byte, off int64) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.seek(off); err != nil {
		return 0, err
	}
	n, err := io.ReadFull(d.body, p)
	d.off += int64(n)
	return n, err
}

func (d *download) seek(off int64) error {
	if d.body != nil && d.off == off {
		return nil
	}
	body, err := d.open(off)
	if err == nil {
		d.close()
		d.body, d.off = body, off
	}
	return err
}

func (d *download) close() {
	if d.body != nil {
		d.body.Close()
	}
}
