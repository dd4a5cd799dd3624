package backup

import (
	"context"
	"iter"
	"strings"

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
	fault   error // the root or a page is missing or corrupt, so there are no keys
}

// ownKeys yields the keys that a cluster has not borrowed from another one.
func (h *history) ownKeys(cluster string) iter.Seq[string] {
	return func(yield func(string) bool) {
		own := manifest.ClusterPrefix(cluster)
		for _, keys := range h.keys {
			for _, key := range keys {
				if strings.HasPrefix(key, own) && !yield(key) {
					return
				}
			}
		}
	}
}

// loadHistories returns the histories of the logs whose manifests belong to a cluster. It reads only the roots and pages
// that known lacks.
func loadHistories(ctx context.Context, a *archive.Archive, cluster string, logs iter.Seq[*point.Log],
	known map[manifest.Partition]*history,
) (map[manifest.Partition]*history, error) {
	histories := map[manifest.Partition]*history{}
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(parallelManifests)
	for l := range logs {
		if l.Tier.Empty() || l.Tier.Manifest.Cluster != cluster {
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
			h.keys, err = a.TieredKeys(ctx, l, h.keys)
			if archive.IsFault(err) {
				h.fault, err = err, nil
			}
			return err
		})
	}
	return histories, readers.Wait()
}
