package tier

import (
	"context"

	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// Import copies the tiered records of the partition from, which source lists, to a partition that this broker is
// restoring in a leader epoch. The records do not pass through the local disk. Import commits its progress to the
// pointer, where any later call continues.
func (m *Manager) Import(ctx context.Context, to manifest.Partition, epoch int32, from manifest.Partition, source *manifest.Root) error {
	l := &leader{m: m, id: to, epoch: epoch}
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

// importNext copies the objects of one commit.
func (v *view) importNext(ctx context.Context, from manifest.Partition, source *manifest.Root) error {
	root, err := v.m.loadManifest(ctx, v.id, v.pointer)
	if err != nil {
		return err
	}
	var objects []manifest.Object
	var size int64
	for o, err := range source.Objects(manifest.Above(max(source.Start, v.pointer.End)), v.m.pages(ctx, from)) {
		if err == nil {
			o.Name, err = v.copyObject(ctx, from, o)
		}
		if err != nil {
			return err
		}
		if objects, size = append(objects, o), size+o.Size; size >= objectBytes || len(objects) == commitSegments {
			break
		}
	}
	root.Start = max(root.Start, source.Start)
	root.Append(objects, source.Epochs)
	// This state is right only in the last manifest. The partition is closed until then, so nothing reads the others.
	root.Producers, root.Aborted = source.Producers, source.Aborted
	v.adoption = v.owner.Adoption
	return v.commit(ctx, root)
}
