package remote

import (
	"context"
	"fmt"
	"iter"
	"sort"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/tier/cache"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// The approximate sizes of decoded entries.
const (
	manifestEntryBytes = 128
	indexExpansion     = 2 // of a footer
)

// history navigates one partition's remote records for one caller.
type history struct {
	r   *Reader
	log replica.RemoteLog
	// get returns a cached value. It decides whether a miss blocks or returns cache.ErrPending.
	get func(key any, load cache.LoadFunc) (any, error)
}

// polling returns a history that does not block. After a miss, it calls wake when the load has ended.
func (r *Reader) polling(l replica.RemoteLog, wake func()) *history {
	return &history{r, l, func(key any, load cache.LoadFunc) (any, error) { return r.values.Get(key, load, wake) }}
}

// waiting returns a history that waits for the store.
func (r *Reader) waiting(ctx context.Context, l replica.RemoteLog) *history {
	return &history{r, l, func(key any, load cache.LoadFunc) (any, error) { return r.values.Wait(ctx, key, load) }}
}

// objectID is the key of an object before formatting, which a cache hit does not need.
type objectID struct {
	partition manifest.Partition
	name      metadata.ObjectName
	kind      manifest.Kind
}

func (h *history) id(name metadata.ObjectName, kind manifest.Kind) objectID {
	return objectID{manifest.Partition{Topic: h.log.TopicID, Index: h.log.Index}, name, kind}
}

func (id objectID) key() string { return id.partition.Key(id.name, id.kind) }

// cached returns the decoded form of an object, which fetch requests on a miss.
func cached[T any](h *history, id objectID, offsets manifest.Extent, fetch func(context.Context) (T, int, error)) (T, error) {
	content, err := h.get(id, func(ctx context.Context) (any, int64, error) {
		var decoded T
		var size int
		err := h.lookup(ctx, cache.Range{Key: id.key()}, offsets, func(ctx context.Context) (err error) {
			decoded, size, err = fetch(ctx)
			return err
		})
		return decoded, int64(size), err
	})
	decoded, _ := content.(T)
	return decoded, err
}

func (h *history) root() (*manifest.Root, error) {
	pointer := &h.log.Pointer
	id := h.id(pointer.Manifest, manifest.KindRoot)
	return cached(h, id, manifest.Extent{Start: pointer.Start, End: pointer.End}, func(ctx context.Context) (*manifest.Root, int, error) {
		p, err := objectstore.ReadAll(ctx, h.r.o.Store, id.key(), manifest.MaxSize)
		if err != nil {
			return nil, 0, err
		}
		root, err := manifest.DecodeRoot(p)
		if err != nil {
			return nil, 0, err
		}
		if end := root.Extent().End; end != pointer.End {
			return nil, 0, fmt.Errorf("%w: it ends at offset %d, expected %d", manifest.ErrCorrupt, end, pointer.End)
		}
		// Readers do not need the producer state, which can be large.
		return &manifest.Root{Pages: root.Pages, Tail: root.Tail}, (len(root.Pages) + len(root.Tail)) * manifestEntryBytes, nil
	})
}

func (h *history) page(page manifest.Page) ([]manifest.Object, error) {
	id := h.id(page.Name, manifest.KindPage)
	return cached(h, id, page.Extent, func(ctx context.Context) ([]manifest.Object, int, error) {
		p, err := objectstore.ReadAll(ctx, h.r.o.Store, id.key(), manifest.MaxSize)
		if err != nil {
			return nil, 0, err
		}
		objects, err := manifest.DecodePage(p)
		if err == nil && manifest.NewPage(page.Name, objects) != page {
			return nil, 0, fmt.Errorf("%w: the page lists other objects than its root expects", manifest.ErrCorrupt)
		}
		return objects, len(objects) * manifestEntryBytes, err
	})
}

// indexed is a data object with its index.
type indexed struct {
	key string
	*object.Index
}

func (h *history) index(o manifest.Object) (indexed, error) {
	id := h.id(o.Name, manifest.KindData)
	return cached(h, id, o.Extent, func(ctx context.Context) (indexed, int, error) {
		footer := make([]byte, o.IndexSize)
		if err := objectstore.ReadAt(ctx, h.r.o.Store, id.key(), footer, o.Size-o.IndexSize); err != nil {
			return indexed{}, 0, err
		}
		x, err := object.DecodeFooter(footer)
		if err == nil && (x.End != o.End || x.Size != o.Size) {
			return indexed{}, 0, fmt.Errorf("%w: its footer describes %d bytes with offsets %d to %d", object.ErrCorrupt, x.Size, x.Base, x.End-1)
		}
		return indexed{id.key(), x}, indexExpansion * len(footer), err
	})
}

// objects yields the matching objects in offset order, and stops after an error.
func (h *history) objects(match func(manifest.Extent) bool) iter.Seq2[indexed, error] {
	return func(yield func(indexed, error) bool) {
		root, err := h.root()
		if err != nil {
			yield(indexed{}, err)
			return
		}
		for o, err := range root.Objects(match, h.page) {
			var x indexed
			if err == nil {
				x, err = h.index(o)
			}
			if !yield(x, err) || err != nil {
				return
			}
		}
	}
}

// objectAt returns the first object that ends above an offset.
func (h *history) objectAt(offset int64) (indexed, error) {
	for x, err := range h.objects(manifest.Above(offset)) {
		return x, err
	}
	return indexed{}, fmt.Errorf("offset %d is beyond the tiered end, %d", offset, h.log.Pointer.End)
}

// block is consecutive chunks of an object: the unit of downloads and of the disk cache.
type block struct {
	key    string
	chunks []object.Chunk
}

// blockAt returns the block with an offset. Its chunks are those that start in one aligned range of size bytes, so
// all readers agree on it.
func (x indexed) blockAt(offset, size int64) block {
	start := x.Chunks[x.Find(offset)].Pos / size * size
	firstAt := func(pos int64) int {
		return sort.Search(len(x.Chunks), func(i int) bool { return x.Chunks[i].Pos >= pos })
	}
	return block{x.key, x.Chunks[firstAt(start):firstAt(start+size)]}
}

// chunkAt returns a block of only the chunk with an offset.
func (x indexed) chunkAt(offset int64) block { return x.blockAt(offset, 1) }

func (b block) bytes() cache.Range {
	first, last := b.chunks[0], b.chunks[len(b.chunks)-1]
	return cache.Range{Key: b.key, Pos: first.Pos, Size: last.Pos + last.Size - first.Pos}
}

func (b block) offsets() manifest.Extent {
	return manifest.Extent{Start: b.chunks[0].Base, End: b.chunks[len(b.chunks)-1].End}
}
