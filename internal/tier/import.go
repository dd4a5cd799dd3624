package tier

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// Restoring is a partition that this broker is restoring in a leader epoch.
type Restoring struct {
	manifest.Partition
	Name  string // of the topic
	Epoch int32
}

func (m *Manager) restoring(p Restoring) *leader {
	return &leader{m: m, id: p.Partition, topic: p.Name, epoch: p.Epoch}
}

// Import copies the tiered records of the partition from, which source lists, to a partition that is being restored.
// It commits its progress to the pointer, where any later call continues.
func (m *Manager) Import(ctx context.Context, to Restoring, from manifest.Partition, source *manifest.Root) error {
	l := m.restoring(to)
	for {
		v, _, err := l.pointerView()
		if err != nil || v.pointer.End >= source.Extent().End {
			return err
		}
		if err := v.importNext(ctx, from, source); err != nil {
			return err
		}
	}
}

// importNext copies the objects of one commit. After an error, it still commits the objects that it has copied.
func (v *view) importNext(ctx context.Context, from manifest.Partition, source *manifest.Root) error {
	root, err := v.m.loadManifest(ctx, v.id, v.pointer)
	if err != nil {
		return err
	}
	var (
		objects []manifest.Object
		size    int64
		failed  error
	)
	for o, err := range source.Objects(manifest.Above(max(source.Start, v.pointer.End)), v.m.pages(ctx, from)) {
		if err == nil {
			o, err = v.copyObject(ctx, from, o, source.Start)
		}
		if err != nil {
			failed = err
			break
		}
		objects, size = append(objects, o), size+o.Size
		if size >= objectBytes || len(objects) == commitSegments {
			break
		}
	}
	if len(objects) == 0 {
		return failed
	}
	root.Start = max(root.Start, source.Start)
	root.Append(objects, source.Epochs)
	// This state is right only in the last manifest. The partition is closed until then, so nothing reads the others.
	root.Producers, root.Aborted = source.Producers, source.Aborted
	v.adoption = v.owner.Adoption
	return cmp.Or(v.commit(ctx, root), failed)
}

var errNotWritable = errors.New("the tiered records need a new manifest, but this node cannot write to an object store; " +
	"set remote.storage.url to a store that it can write to, or delete the topic")

// Repair gives a partition of a cluster restore its own manifest, without the lost records. source lists all objects
// in its tail. The intact ones stay borrowed, and are copied after the partition has opened.
func (m *Manager) Repair(ctx context.Context, p Restoring, source *manifest.Root, lost object.Losses) error {
	v, _, err := m.restoring(p).pointerView()
	if err != nil {
		return err
	}
	if !m.Owned() {
		return errNotWritable
	}
	root := *source
	root.Tail = mergeLost(source.Tail, source.Start, lost)
	for i, o := range root.Tail {
		if !slices.ContainsFunc(lost, func(l object.Loss) bool { return l.Start < o.End && o.Start < l.End }) {
			continue
		}
		if root.Tail[i], err = v.copyObject(ctx, v.id, o, root.Start); err != nil {
			return err
		}
	}
	root.Original, root.BorrowedStart, root.BorrowedEnd = v.pointer.Manifest.Cluster, root.Start, v.pointer.End
	v.adoption = v.owner.Adoption
	return v.commit(ctx, &root)
}

// mergeLost replaces each run of objects that are lost completely with one object of size 0.
func mergeLost(objects []manifest.Object, logStart int64, lost object.Losses) (merged []manifest.Object) {
	for _, o := range objects {
		gone := slices.ContainsFunc(lost, func(l object.Loss) bool { return l.Start <= max(o.Start, logStart) && o.End <= l.End })
		switch last := len(merged) - 1; {
		case !gone:
			merged = append(merged, o)
		case last >= 0 && merged[last].Size == 0:
			merged[last].End, merged[last].RetainFrom = o.End, max(merged[last].RetainFrom, o.RetainFrom)
		default:
			merged = append(merged, manifest.Object{Extent: manifest.Extent{Start: o.Start, End: o.End}, RetainFrom: o.RetainFrom})
		}
	}
	return merged
}
