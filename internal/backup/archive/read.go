package archive

import (
	"bytes"
	"context"
	"errors"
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

// Range is a run of batches in the store: an extent, or a tiered object. A range of size 0 stands for offsets whose
// objects are unknown, and has the key of the manifest object that listed them.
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
type TieredKeys map[manifest.Page][]TieredKey

// TieredKey is the key of an object, and the size that the object must have at least.
type TieredKey struct {
	Key  string
	Size int64
}

// TieredKeys returns the keys that Tiered would name, and the leader epochs. It does not read the pages that an earlier
// result has.
func (a *Archive) TieredKeys(ctx context.Context, l *point.Log, known TieredKeys) (TieredKeys, []manifest.Epoch, error) {
	root, err := a.tierRoot(ctx, l)
	if err != nil {
		return nil, nil, err
	}
	parts := map[manifest.Page]*manifest.Root{{}: {Tail: root.Tail}}
	for _, p := range root.Pages {
		part := &manifest.Root{Pages: []manifest.Page{p}}
		p.Start = max(p.Start, l.Tier.Start) // the keys depend on it
		parts[p] = part
	}
	keys := TieredKeys{}
	for p, part := range parts {
		keys[p] = known[p]
		if keys[p] != nil && len(part.Pages) > 0 {
			continue
		}
		t, err := a.expand(ctx, l, part)
		if err != nil {
			return nil, root.Epochs, err
		}
		keys[p] = nil
		for _, key := range t.Keys[len(part.Pages):] { // a page outlives the root with which it was read
			keys[p] = append(keys[p], TieredKey{key, 1})
		}
		for _, r := range t.Ranges {
			keys[p] = append(keys[p], TieredKey{r.Key, r.Size})
		}
	}
	return keys, root.Epochs, nil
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

// Batches yields the verified batches of a log that end above an offset, except the tiered ones. Like Salvage, it
// continues after an object.Loss. The batches remain valid.
func (a *Archive) Batches(ctx context.Context, l *point.Log, from int64) iter.Seq2[record.Batch, error] {
	return a.Salvage(ctx, a.Ranges(l, from), max(from, l.Floor()), l.End)
}

// Read yields the verified batches of ranges that end above from and start below end. It stops after an error.
func (a *Archive) Read(ctx context.Context, ranges []Range, from, end int64) iter.Seq2[record.Batch, error] {
	return func(yield func(record.Batch, error) bool) {
		for b, err := range a.Salvage(ctx, ranges, from, end) {
			if !yield(b, err) || err != nil {
				return
			}
		}
	}
}

// Salvage is Read, but continues after an object.Loss, which it yields in place of the batches of a missing or corrupt
// object or chunk. A loss has only offsets between from and end. Ranges may overlap, and yield each offset once.
func (a *Archive) Salvage(ctx context.Context, ranges []Range, from, end int64) iter.Seq2[record.Batch, error] {
	return func(yield func(record.Batch, error) bool) {
		next := from
		for r, src := range a.open(ctx, ranges) {
			for b, err := range r.batches(src, rangeReader{ctx, a.store, r}, next) {
				loss, lost := errors.AsType[object.Loss](err)
				switch {
				case lost:
					loss.Start, loss.End = max(loss.Start, next), min(loss.End, end)
					if loss.Start < loss.End && !yield(nil, loss) {
						return
					}
					next = max(next, loss.End)
				case err != nil:
					yield(nil, err)
					return
				case b.BaseOffset() >= end || !yield(b, nil):
					return
				default:
					next = b.LastOffset() + 1
				}
			}
			next = max(next, r.End)
		}
	}
}

// open yields each range with its content. It reads small ranges ahead.
func (a *Archive) open(ctx context.Context, ranges []Range) iter.Seq2[Range, io.ReaderAt] {
	return func(yield func(Range, io.ReaderAt) bool) {
		for rest := ranges; len(rest) > 0; {
			sources := a.readSmall(ctx, rest)
			if len(sources) == 0 {
				sources = append(sources, rangeReader{ctx, a.store, rest[0]})
			}
			for i, src := range sources {
				if !yield(rest[i], src) {
					return
				}
			}
			rest = rest[len(sources):]
		}
	}
}

// readSmall reads the first ranges concurrently, as far as they fit into one request's size together.
func (a *Archive) readSmall(ctx context.Context, ranges []Range) []io.ReaderAt {
	var size int64
	var count int
	for _, r := range ranges[:min(len(ranges), parallelReads)] {
		size += r.Size
		if size > readBytes || r.Size == 0 {
			break
		}
		count++
	}
	sources := make([]io.ReaderAt, count)
	var readers sync.WaitGroup
	for i, r := range ranges[:count] {
		readers.Go(func() {
			p := make([]byte, r.Size)
			sources[i] = bytes.NewReader(p)
			if err := objectstore.ReadAt(ctx, a.store, r.Key, p, r.Pos); err != nil {
				sources[i] = failedRead{err}
			}
		})
	}
	readers.Wait()
	return sources
}

// failedRead is the content of a range whose request has failed.
type failedRead struct{ err error }

// ReadAt implements io.ReaderAt.
func (f failedRead) ReadAt([]byte, int64) (int, error) { return 0, f.err }

// batches yields the batches of a range that end above an offset. It continues after an object.Loss. src may be an
// earlier download, so what is corrupt there is read again from store.
func (r Range) batches(src, store io.ReaderAt, from int64) iter.Seq2[record.Batch, error] {
	return func(yield func(record.Batch, error) bool) {
		// fail reports whether to continue.
		fail := func(err error, start, end int64) bool {
			err = objectError(r.Key, err)
			if IsFault(err) {
				return yield(nil, object.Loss{Start: start, End: end, Err: err})
			}
			yield(nil, err)
			return false
		}
		var x *object.Index
		footerSource := src
		err := objectstore.Confirm(func() (err error) {
			x, err = r.index(footerSource)
			footerSource = store
			return err
		}, object.ErrCorrupt)
		if err != nil {
			fail(err, r.Start, r.End)
			return
		}
		for chunks := range requests(x.Chunks[x.Find(from):]) {
			first, last := chunks[0], chunks[len(chunks)-1]
			p := make([]byte, last.Pos+last.Size-first.Pos)
			if _, err := src.ReadAt(p, first.Pos); err != nil {
				fail(err, first.Base, r.End)
				return
			}
			for _, c := range chunks {
				for b, err := range chunkBatches(c, p[c.Pos-first.Pos:][:c.Size], store) {
					if err != nil && !fail(err, c.Base, c.End) || err == nil && b.LastOffset() >= from && !yield(b, nil) {
						return
					}
				}
			}
		}
	}
}

// chunkBatches is Chunk.Batches, but replaces corrupt bytes with a new download.
func chunkBatches(c object.Chunk, p []byte, store io.ReaderAt) iter.Seq2[record.Batch, error] {
	if c.Verify(object.Checksum(0, p)) != nil {
		if err := c.Read(store, p); err != nil {
			return func(yield func(record.Batch, error) bool) { yield(nil, err) }
		}
	}
	return c.Batches(p)
}

// requests divides chunks into runs of about readBytes.
func requests(chunks []object.Chunk) iter.Seq[[]object.Chunk] {
	return func(yield func([]object.Chunk) bool) {
		for rest := chunks; len(rest) > 0; {
			n := slices.IndexFunc(rest, func(c object.Chunk) bool { return c.Pos-rest[0].Pos >= readBytes })
			if n < 0 {
				n = len(rest)
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

func (r Range) index(src io.ReaderAt) (*object.Index, error) {
	if r.Size == 0 {
		return nil, unlistedError(fmt.Sprintf("%d to %d", r.Start, r.End-1))
	}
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

// unlistedError is the fault of a manifest object for some of whose offsets no data object was found.
func unlistedError(offsets string) error {
	return fmt.Errorf("%w: it is unreadable, and so are the data objects with offsets %s", manifest.ErrCorrupt, offsets)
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
