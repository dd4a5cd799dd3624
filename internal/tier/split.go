package tier

import (
	"context"
	"io"
	"slices"

	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// A replica may have some corrupt chunks of an object, and lack others. A manifest cannot list a part of an object, so
// the replica uploads all that is readable as spares: the intact chunks, and its own records for the corrupt ones. The
// leader then replaces the object with those, and with placeholders for the rest; see demoteSuperseded.

// overlapsAny reports whether a half-open range has offsets of a corrupt chunk.
func overlapsAny(chunks object.Losses, start, end int64) bool {
	return slices.ContainsFunc(chunks, func(c object.Loss) bool { return c.Start < end && start < c.End })
}

// split uploads the spares for a corrupt object, of which the replica has a half-open range of offsets.
func (m *Manager) split(ctx context.Context, r replicaLog, f fault, start, end int64) error {
	file, err := m.createSpool()
	if err != nil {
		return err
	}
	defer m.removeSpool(file)
	c := &objectCopy{file: file, key: f.key, source: f.Object}
	if err := c.download(ctx, m); err != nil {
		return err
	}
	if c.index == nil {
		return m.uploadSpares(ctx, r, start, end)
	}
	isCorrupt := func(chunk object.Chunk) bool { return overlapsAny(c.lost, chunk.Base, chunk.End) }
	for rest := c.index.Chunks[c.index.Find(r.pointer.Start):]; len(rest) > 0; {
		corrupt, n := isCorrupt(rest[0]), 1
		for n < len(rest) && isCorrupt(rest[n]) == corrupt {
			n++
		}
		if corrupt {
			err = m.uploadSpares(ctx, r, max(start, rest[0].Base), min(end, rest[n-1].End))
		} else {
			err = m.uploadChunks(ctx, r, c, rest[:n])
		}
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// uploadChunks uploads consecutive intact chunks as a spare.
func (m *Manager) uploadChunks(ctx context.Context, r replicaLog, c *objectCopy, chunks []object.Chunk) error {
	b := object.NewBuilder(chunks[0].Base)
	for _, chunk := range chunks {
		batches, err := c.batchesFor(chunk)
		if err != nil {
			return err
		}
		for _, batch := range batches {
			if err := b.Add(batch); err != nil {
				return err
			}
		}
	}
	footer, info := b.Finish(c.index.AbortedIn(chunks[0].Base, b.End()))
	return m.putVerified(ctx, m.spareKey(r), info, b.Content(io.NewSectionReader(c.file, chunks[0].Pos, b.Size()), footer))
}

// demoteSuperseded lets a corrupt candidate count as missing if intact ones have all its readable records.
func (v *view) demoteSuperseded(ctx context.Context, all []candidate) error {
	intact := heaviestChain(slices.DeleteFunc(slices.Clone(all), func(c candidate) bool { return c.corrupt || c.weight == missingWeight }))
	gaps := gapsOf(v.fillGaps(intact))
	for i, c := range all {
		competes := func(other candidate) bool { return other.Name != c.Name && other.Start < c.End && c.Start < other.End }
		if !c.corrupt || !slices.ContainsFunc(all, competes) {
			continue
		}
		needed, err := v.readsAny(ctx, c.Object, gaps)
		if err != nil {
			return err
		}
		if !needed {
			all[i].weight = missingWeight
		}
	}
	return nil
}

// readsAny reports whether an intact chunk of an object overlaps some ranges of offsets.
func (v *view) readsAny(ctx context.Context, o manifest.Object, ranges []manifest.Extent) (bool, error) {
	stored := storedObject{ctx, v.m, v.id.Key(o.Name, manifest.KindData)}
	index, err := stored.verifyFooter(o)
	var corrupt object.Losses
	if err == nil {
		corrupt, err = stored.verifyChunks(index)
	}
	if isFault(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(index.Chunks, func(c object.Chunk) bool {
		overlaps := func(e manifest.Extent) bool { return e.Start < c.End && c.Base < e.End }
		return slices.ContainsFunc(ranges, overlaps) && !overlapsAny(corrupt, c.Base, c.End)
	}), nil
}
