package backup

import (
	"context"
	"iter"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// parallelManifests is the number of tier manifests that are read at a time.
const parallelManifests = 16

// history has the keys of a tier pointer's objects.
type history struct {
	pointer metadata.TierPointer
	keys    archive.TieredKeys
	epochs  []manifest.Epoch
	lenders []string // see point.Log.TierLenders
	fault   error    // the root or a page is unreadable, so there are no keys
}

// allKeys yields each key with the size that its object must have at least.
func (h *history) allKeys(yield func(string, int64) bool) {
	for _, keys := range h.keys {
		for _, k := range keys {
			if !yield(k.Key, k.Size) {
				return
			}
		}
	}
}

// findLenders returns the sorted clusters, other than that of the manifest, that have some of the objects.
func (h *history) findLenders() (lenders []string) {
	if h.pointer.BorrowedEnd <= h.pointer.Start {
		return nil
	}
	for key := range h.allKeys {
		cluster, _ := manifest.ParseClusterPrefix(clusterPrefixOf(key))
		if cluster != h.pointer.Manifest.Cluster && !slices.Contains(lenders, cluster) {
			lenders = append(lenders, cluster)
		}
	}
	slices.Sort(lenders)
	return lenders
}

// loadHistories returns the histories of the tiered logs. It reads only the roots and pages that known lacks.
func loadHistories(ctx context.Context, a *archive.Archive, cluster string, logs iter.Seq[*point.Log],
	known map[manifest.Partition]*history,
) (map[manifest.Partition]*history, error) {
	histories := map[manifest.Partition]*history{}
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(parallelManifests)
	for l := range logs {
		if l.Tier.Empty() {
			continue
		}
		id, h := manifest.Partition{Topic: l.Topic, Index: l.Index}, &history{}
		if known[id] != nil {
			*h = *known[id]
		}
		histories[id] = h
		if h.pointer == l.Tier && h.fault == nil {
			continue
		}
		readers.Go(func() (err error) {
			h.pointer, h.fault = l.Tier, nil
			h.keys, h.epochs, err = a.TieredKeys(ctx, l, h.keys)
			h.lenders = h.findLenders()
			switch {
			case archive.IsFault(err):
				h.fault, err = err, nil
			case err != nil && l.Tier.Borrows(cluster):
				h.fault, err = borrowedFault(err), nil
			}
			return err
		})
	}
	return histories, readers.Wait()
}
