package tier

import (
	"context"
	"io"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// A data object that the manifest does not list may be a spare, may have lost its entry, or may belong to a discarded
// history; see manifest.History.

const describeWorkers = 8

// unlistedObject is what a data object reveals about itself.
type unlistedObject struct {
	manifest.Object
	// lastOffset and lastEpoch belong to the last intact batch. Both are -1 if its epoch is unknown.
	lastOffset int64
	lastEpoch  int32
}

// unlistedCandidates returns the other data objects with tiered records of the log that has these leader epochs.
func (v *view) unlistedCandidates(ctx context.Context, s *survey, listed []candidate, epochs []manifest.Epoch,
) (unlisted []candidate, err error) {
	known := map[string]bool{}
	for _, c := range listed {
		known[v.id.Key(c.Name, manifest.KindData)] = true
	}
	if err := v.describeAll(ctx, s, known); err != nil {
		return nil, err
	}
	history := manifest.History{Epochs: epochs, LeaderEpoch: v.epoch}
	for key, o := range v.described {
		// The epochs of an abandoned history prove nothing, because both histories have used them.
		replaced := !history.Includes(o.Object, o.lastOffset, o.lastEpoch) || s.has(key+manifest.AbandonedSuffix)
		if known[key] || s.sizes[key] != o.Size || o.End <= v.pointer.Start || o.End > v.pointer.End || replaced {
			continue
		}
		c := v.intact(o.Object)
		if s.has(key + manifest.CorruptSuffix) {
			c = v.corrupt(o.Object)
		}
		unlisted = append(unlisted, c)
	}
	return unlisted, nil
}

// describeAll adds the unknown data objects of a listing to v.described, except those with a corrupt footer.
func (v *view) describeAll(ctx context.Context, s *survey, known map[string]bool) error {
	if v.described == nil {
		v.described = map[string]unlistedObject{}
	}
	var unknown []string
	for key := range s.sizes {
		if _, described := v.described[key]; !described && !known[key] {
			unknown = append(unknown, key)
		}
	}
	var mu sync.Mutex
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(describeWorkers)
	for _, key := range unknown {
		name, ok := s.dataName(key)
		if !ok {
			continue
		}
		workers.Go(func() error {
			o, err := describe(storedObject{ctx, v.m, key}, s.sizes[key], v.pointer.RetainFrom)
			if isCorrupt(err) {
				return nil
			}
			if err != nil {
				return err
			}
			o.Name = name
			mu.Lock()
			defer mu.Unlock()
			v.described[key] = o
			return nil
		})
	}
	return workers.Wait()
}

// describe reads the footer and the last batch of a data object. retainFrom bounds the retention time of the result.
func describe(src io.ReaderAt, size, retainFrom int64) (o unlistedObject, err error) {
	x, err := object.ReadIndex(src, size)
	if err != nil {
		return o, err
	}
	if x.MaxTimestamp >= 0 {
		retainFrom = min(retainFrom, x.MaxTimestamp)
	}
	o.Object = manifest.Object{
		Size: x.Size, IndexSize: x.FooterSize, RetainFrom: retainFrom,
		Extent: manifest.Extent{Start: x.Base, End: x.End, Bytes: x.Size - x.FooterSize, MaxTimestamp: x.MaxTimestamp},
	}
	o.lastOffset, o.lastEpoch, err = x.LastEpoch(src)
	return o, err
}
