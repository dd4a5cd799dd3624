package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// History is the tiered history of a log, as far as it is intact.
type History struct {
	// Root has no pages. An object of size 0 in its tail stands for offsets for which no object was found. If the
	// stored root is unreadable, the producer state is nil.
	Root *manifest.Root
	// Ranges has an element for each object.
	Ranges []Range
	// Faults has the errors of the missing or corrupt root or pages, and of the placeholders. Their lists were rebuilt from
	// the data objects.
	Faults []*ObjectError
}

// HistoryReader reads the tiered history of one log. A call after an error does not repeat the successful requests for
// pages and data objects. It is not safe for concurrent use.
type HistoryReader struct {
	archive *Archive
	log     *point.Log
	id      manifest.Partition

	pages     map[manifest.Page][]manifest.Object
	described map[metadata.ObjectName]described
	marked    map[string]bool // the keys of the markers in the last listing
}

// described is a data object as its own content describes it.
type described struct {
	manifest.Object
	firstEpoch, lastEpoch int32
	lastOffset            int64 // of the batch with lastEpoch
}

// HistoryReader returns the reader for a log whose tier pointer is not empty.
func (a *Archive) HistoryReader(l *point.Log) *HistoryReader {
	return &HistoryReader{
		archive: a, log: l, id: manifest.Partition{Topic: l.Topic, Index: l.Index},
		pages: map[manifest.Page][]manifest.Object{}, described: map[metadata.ObjectName]described{},
	}
}

// Read returns the history. A missing or corrupt manifest is no error, because the data objects describe themselves.
func (r *HistoryReader) Read(ctx context.Context) (History, error) {
	pointer := r.log.Tier
	root, err := r.archive.tierRoot(ctx, r.log)
	if IsFault(err) {
		h := History{Root: &manifest.Root{Start: pointer.Start, RetainFrom: pointer.RetainFrom}}
		h.Root.Epochs = r.epochs(nil)
		err = r.rebuild(ctx, &h, r.id.Key(pointer.Manifest, manifest.KindRoot), 0, pointer.End, err)
		h.Root.Epochs = r.epochs(h.Root.Tail)
		return h, err
	}
	if err != nil {
		return History{}, err
	}
	pages, tail := root.Pages, root.Tail
	root.Pages, root.Tail = nil, nil
	h := History{Root: root}
	for _, page := range pages {
		key := r.id.Key(page.Name, manifest.KindPage)
		objects, err := r.page(ctx, key, page)
		if IsFault(err) {
			err = r.rebuild(ctx, &h, key, page.Start, page.End, err)
		} else if err == nil {
			err = r.addListed(ctx, &h, objects)
		}
		if err != nil {
			return History{}, err
		}
	}
	err = r.addListed(ctx, &h, tail)
	return h, err
}

// addListed adds the entries of a root or a page. The objects behind a placeholder may have returned since the point.
func (r *HistoryReader) addListed(ctx context.Context, h *History, objects []manifest.Object) error {
	for i, o := range objects {
		if !o.Placeholder() || o.End <= r.log.Tier.Start {
			r.add(h, "", objects[i:i+1])
		} else if err := r.rebuild(ctx, h, r.id.Key(o.Name, manifest.KindData), o.Start, o.End, objectstore.ErrNotFound); err != nil {
			return err
		}
	}
	return nil
}

func (r *HistoryReader) page(ctx context.Context, key string, page manifest.Page) ([]manifest.Object, error) {
	if objects := r.pages[page]; objects != nil {
		return objects, nil
	}
	objects, err := load(ctx, r.archive.store, key, manifest.DecodePage)
	if err != nil {
		return nil, err
	}
	if manifest.NewPage(page.Name, objects) != page {
		return nil, &ObjectError{key, fmt.Errorf("%w: it lists other objects than its root expects", manifest.ErrCorrupt)}
	}
	r.pages[page] = objects
	return objects, nil
}

// add appends the objects that have not expired. The manifest object at listKey is blamed for those of size 0.
func (r *HistoryReader) add(h *History, listKey string, objects []manifest.Object) {
	for _, o := range objects {
		if o.End <= r.log.Tier.Start {
			continue
		}
		key := listKey
		if o.Size > 0 {
			key = r.id.Key(o.Name, manifest.KindData)
		}
		h.Root.Tail = append(h.Root.Tail, o)
		h.Ranges = append(h.Ranges, Range{Key: key, Size: o.Size, FooterSize: o.IndexSize, Start: o.Start, End: o.End})
	}
}

// rebuild adds the objects that an unreadable manifest object has listed for a range of offsets.
//
// The store may also have spares, and objects that a former leader never committed, which may overlap. Among those with the
// records of this history, the chain with the most offsets wins.
func (r *HistoryReader) rebuild(ctx context.Context, h *History, key string, start, end int64, cause error) error {
	if err := r.describeAll(ctx, h.Root); err != nil {
		return err
	}
	var candidates, chain []manifest.Object
	pointer, history := r.log.Tier, manifest.History{Epochs: h.Root.Epochs, LeaderEpoch: r.log.LastEpoch}
	floor := max(start, pointer.Start)
	for _, d := range r.described {
		// Above the borrowed offsets, a lender has continued with other records.
		foreign := d.Name.Cluster != pointer.Manifest.Cluster && d.End > pointer.BorrowedEnd
		fits := max(d.Start, pointer.Start) >= floor && floor < d.End && d.End <= end
		if fits && !foreign && history.Includes(d.Object, d.lastOffset, d.lastEpoch) {
			candidates = append(candidates, d.Object)
		}
	}
	next := floor
	skipTo := func(offset int64) {
		if next < offset {
			chain = append(chain, manifest.Object{Extent: manifest.Extent{Start: next, End: offset}, RetainFrom: pointer.RetainFrom})
		}
	}
	for _, o := range manifest.HeaviestChain(candidates, r.weigh) {
		skipTo(o.Start)
		chain, next = append(chain, o), o.End
	}
	skipTo(end)
	r.add(h, key, chain)
	fault, named := errors.AsType[*ObjectError](cause)
	if !named {
		fault = &ObjectError{key, cause}
	}
	h.Faults = append(h.Faults, fault)
	return nil
}

// weigh lets an object that is marked as corrupt yield to its spares, which have all that is readable of it.
func (r *HistoryReader) weigh(o manifest.Object) (manifest.Object, int64) {
	if r.marked[r.id.Key(o.Name, manifest.KindData)+manifest.CorruptSuffix] {
		return o, 1
	}
	return o, 2 * (o.End - max(o.Start, r.log.Tier.Start))
}

// listUnknown returns the data objects that the log's manifest can have listed, unless they are described already.
func (r *HistoryReader) listUnknown(ctx context.Context, root *manifest.Root) (unknown []manifest.Object, _ error) {
	writer := r.log.Tier.Manifest
	clusters := append([]string{writer.Cluster}, r.log.TierLenders...)
	if root.Borrows() && !slices.Contains(clusters, root.Original) {
		clusters = append(clusters, root.Original)
	}
	r.marked = map[string]bool{}
	for _, cluster := range clusters {
		for info, err := range r.archive.store.List(ctx, r.id.Prefix(cluster)) {
			if err != nil {
				return nil, err
			}
			if manifest.TrimSuffix(info.Key) != info.Key {
				r.marked[info.Key] = true
			}
			_, name, kind, ok := manifest.ParseKey(cluster, info.Key)
			if _, known := r.described[name]; ok && !known && !r.id.Misplaced(name) && kind == manifest.KindData && name.Version <= writer.Version {
				unknown = append(unknown, manifest.Object{Name: name, Size: info.Size})
			}
		}
	}
	return slices.DeleteFunc(unknown, func(o manifest.Object) bool { // they have the records of another history
		return r.marked[r.id.Key(o.Name, manifest.KindData)+manifest.AbandonedSuffix]
	}), nil
}

// describeAll reads the footers of the data objects that the log's manifest can have listed. It omits corrupt ones.
func (r *HistoryReader) describeAll(ctx context.Context, root *manifest.Root) error {
	unknown, err := r.listUnknown(ctx, root)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(parallelReads)
	for _, o := range unknown {
		readers.Go(func() error {
			d, err := r.describe(ctx, o)
			if IsFault(err) {
				return nil
			}
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			r.described[o.Name] = d
			return nil
		})
	}
	return readers.Wait()
}

// describe completes an object of which only the name and the size are known.
func (r *HistoryReader) describe(ctx context.Context, o manifest.Object) (described, error) {
	key := r.id.Key(o.Name, manifest.KindData)
	if o.Size == 0 {
		return described{}, &ObjectError{key, object.ErrCorrupt}
	}
	src := rangeReader{ctx, r.archive.store, Range{Key: key}}
	x, err := object.ReadIndex(src, o.Size)
	if err != nil {
		return described{}, objectError(key, err)
	}
	o.Extent = manifest.Extent{Start: x.Base, End: x.End, Bytes: x.Size - x.FooterSize, MaxTimestamp: x.MaxTimestamp}
	o.IndexSize, o.RetainFrom = x.FooterSize, r.log.Tier.RetainFrom
	if x.MaxTimestamp >= 0 {
		o.RetainFrom = min(o.RetainFrom, x.MaxTimestamp)
	}
	first := make([]byte, x.Chunks[0].Size)
	if _, err := src.ReadAt(first, 0); err != nil {
		return described{}, objectError(key, err)
	}
	d := described{Object: o, firstEpoch: -1}
	d.lastOffset, d.lastEpoch, err = x.LastEpoch(src)
	if err != nil {
		return described{}, objectError(key, err)
	}
	for b, err := range x.Chunks[0].Batches(first) {
		if err == nil {
			d.firstEpoch = b.LeaderEpoch()
		}
		break
	}
	return d, nil
}

// epochs returns the leader epochs of a history without a root, and estimates them if the point lacks them too. No epoch
// starts earlier than it really did, because consumers in the preceding one would conclude that the log was truncated. The
// epoch at the end of each object is exact, so that a later repair recognizes the object.
func (r *HistoryReader) epochs(objects []manifest.Object) (epochs []manifest.Epoch) {
	if len(r.log.TierEpochs) > 0 {
		return slices.Clone(r.log.TierEpochs)
	}
	add := func(epoch int32, start int64) {
		switch last := len(epochs) - 1; {
		case epoch < 0, last >= 0 && epoch <= epochs[last].Epoch:
		case last >= 0 && start == epochs[last].Start:
			epochs[last].Epoch = epoch
		default:
			epochs = append(epochs, manifest.Epoch{Epoch: epoch, Start: start})
		}
	}
	for _, o := range objects {
		if d, found := r.described[o.Name]; found {
			add(d.firstEpoch, o.Start)
			add(d.lastEpoch, d.lastOffset)
		}
	}
	add(r.log.Tier.LastEpoch, r.log.Tier.End-1)
	return epochs
}
