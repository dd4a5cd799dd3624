package archive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// readBytes is the size of a request. A response is read whole, so that a slow reader holds no request open.
const readBytes = 4 << 20

// Range is a run of batches in the store: an extent, or a tiered object.
type Range struct {
	Key string
	// Pos and Size locate the range in its object. Its last FooterSize bytes are the footer.
	Pos, Size, FooterSize int64
	Start, End            int64
}

// Ranges returns the ranges with a log's records at or above an offset, without the tiered ones.
func (a *Archive) Ranges(l *point.Log, from int64) (ranges []Range) {
	for _, e := range l.Extents(from) {
		ranges = append(ranges, Range{e.Object.Key(a.cluster, point.KindData), e.Pos, e.Size, int64(e.FooterSize), e.Start, e.End})
	}
	return ranges
}

// Tiered is the tiered history of a log.
type Tiered struct {
	Root   *manifest.Root
	Keys   []string // of the root and its pages
	Ranges []Range
}

// Tiered reads the manifest of a log whose tier pointer is not empty.
func (a *Archive) Tiered(ctx context.Context, l *point.Log) (Tiered, error) {
	root, err := a.tierRoot(ctx, l)
	if err != nil {
		return Tiered{}, err
	}
	return a.expand(ctx, l, root)
}

// TieredKeys has the keys of a tiered history, grouped by manifest page. The zero page stands for the root.
type TieredKeys map[manifest.Page][]string

// TieredKeys returns the keys that Tiered would name. It does not read the pages that an earlier result has.
func (a *Archive) TieredKeys(ctx context.Context, l *point.Log, known TieredKeys) (TieredKeys, error) {
	root, err := a.tierRoot(ctx, l)
	if err != nil {
		return nil, err
	}
	parts := map[manifest.Page]*manifest.Root{{}: {Tail: root.Tail}}
	for _, p := range root.Pages {
		part := &manifest.Root{Pages: []manifest.Page{p}}
		p.Start = max(p.Start, l.Tier.Start) // the keys depend on it
		parts[p] = part
	}
	keys := TieredKeys{}
	for p, part := range parts {
		if keys[p] = known[p]; keys[p] != nil && len(part.Pages) > 0 {
			continue
		}
		t, err := a.expand(ctx, l, part)
		if err != nil {
			return nil, err
		}
		keys[p] = t.Keys[len(part.Pages):] // a page outlives the root with which it was read
		for _, r := range t.Ranges {
			keys[p] = append(keys[p], r.Key)
		}
	}
	return keys, nil
}

func (a *Archive) tierRoot(ctx context.Context, l *point.Log) (*manifest.Root, error) {
	key := manifest.Partition{Topic: l.Topic, Index: l.Index}.Key(l.Tier.Manifest, manifest.KindRoot)
	root, err := load(ctx, a.store, key, manifest.DecodeRoot)
	if err != nil {
		return nil, err
	}
	if end := root.Extent().End; end != l.Tier.End {
		return nil, &ObjectError{key, fmt.Errorf("%w: it ends at offset %d instead of %d", manifest.ErrCorrupt, end, l.Tier.End)}
	}
	root.Trim(l.Tier.Start)
	return root, nil
}

// expand reads the pages of a log's root, or of a part of it.
func (a *Archive) expand(ctx context.Context, l *point.Log, root *manifest.Root) (Tiered, error) {
	id := manifest.Partition{Topic: l.Topic, Index: l.Index}
	key := id.Key(l.Tier.Manifest, manifest.KindRoot)
	t := Tiered{Root: root, Keys: []string{key}}
	page := func(p manifest.Page) ([]manifest.Object, error) {
		key = id.Key(p.Name, manifest.KindPage)
		t.Keys = append(t.Keys, key)
		return load(ctx, a.store, key, manifest.DecodePage)
	}
	for o, err := range t.Root.Objects(manifest.Above(l.Tier.Start), page) {
		if err != nil {
			return t, objectError(key, err)
		}
		t.Ranges = append(t.Ranges, Range{id.Key(o.Name, manifest.KindData), 0, o.Size, o.IndexSize, o.Start, o.End})
	}
	return t, nil
}

// Batches yields the verified batches of a log that end above an offset, except the tiered ones. It stops after an
// error. The batches remain valid.
func (a *Archive) Batches(ctx context.Context, l *point.Log, from int64) iter.Seq2[record.Batch, error] {
	return a.Read(ctx, a.Ranges(l, from), max(from, l.Floor()), l.End)
}

// Read yields the verified batches of ranges that end above from and start below end. It stops after an error.
func (a *Archive) Read(ctx context.Context, ranges []Range, from, end int64) iter.Seq2[record.Batch, error] {
	return func(yield func(record.Batch, error) bool) {
		for rest := ranges; len(rest) > 0; {
			small, errs := a.readSmall(ctx, rest)
			n := max(len(small), 1)
			for i, r := range rest[:n] {
				var src io.ReaderAt = rangeReader{ctx, a.store, r}
				if len(small) > 0 {
					src = bytes.NewReader(small[i])
				}
				if len(small) > 0 && errs[i] != nil {
					yield(nil, objectError(r.Key, errs[i]))
					return
				}
				for b, err := range r.batches(src, from) {
					if err == nil && b.BaseOffset() >= end || !yield(b, objectError(r.Key, err)) || err != nil {
						return
					}
				}
			}
			rest = rest[n:]
		}
	}
}

// readSmall reads the first ranges concurrently, as far as they fit into one request's size together.
func (a *Archive) readSmall(ctx context.Context, ranges []Range) (contents [][]byte, errs []error) {
	var size int64
	for _, r := range ranges[:min(len(ranges), parallelReads)] {
		if size += r.Size; size > readBytes {
			break
		}
		contents = append(contents, make([]byte, r.Size))
	}
	errs = make([]error, len(contents))
	var readers sync.WaitGroup
	for i, p := range contents {
		readers.Go(func() { _, errs[i] = rangeReader{ctx, a.store, ranges[i]}.ReadAt(p, 0) })
	}
	readers.Wait()
	return contents, errs
}

// batches yields the batches of a range that end above an offset.
func (r Range) batches(src io.ReaderAt, from int64) iter.Seq2[record.Batch, error] {
	return func(yield func(record.Batch, error) bool) {
		x, err := r.index(src)
		if err != nil {
			yield(nil, err)
			return
		}
		for chunks := x.Chunks[x.Find(from):]; len(chunks) > 0; {
			start := chunks[0].Pos
			n := slices.IndexFunc(chunks, func(c object.Chunk) bool { return c.Pos-start >= readBytes })
			if n < 0 {
				n = len(chunks)
			}
			p := make([]byte, chunks[n-1].Pos+chunks[n-1].Size-start)
			if _, err := src.ReadAt(p, start); err != nil {
				yield(nil, err)
				return
			}
			for _, c := range chunks[:n] {
				for b, err := range c.Batches(p[c.Pos-start:][:c.Size]) {
					if (err != nil || b.LastOffset() >= from) && !yield(b, err) || err != nil {
						return
					}
				}
			}
			chunks = chunks[n:]
		}
	}
}

func (r Range) index(src io.ReaderAt) (*object.Index, error) {
	footer := make([]byte, r.FooterSize)
	if _, err := src.ReadAt(footer, r.Size-r.FooterSize); err != nil {
		return nil, err
	}
	x, err := object.DecodeFooter(footer)
	if err == nil && (x.Size != r.Size || x.Base != r.Start || x.End != r.End) {
		err = fmt.Errorf("%w: it has offsets %d to %d instead of %d to %d", object.ErrCorrupt, x.Base, x.End-1, r.Start, r.End-1)
	}
	return x, err
}

// rangeReader sends one request for each read.
type rangeReader struct {
	ctx   context.Context
	store objectstore.Store
	r     Range
}

// ReadAt implements io.ReaderAt.
func (s rangeReader) ReadAt(p []byte, off int64) (int, error) {
	if err := objectstore.ReadAt(s.ctx, s.store, s.r.Key, p, s.r.Pos+off); err != nil {
		return 0, err
	}
	return len(p), nil
}
