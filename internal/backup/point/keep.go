package point

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// A kept point has an empty marker object beside its root. The marker is in the store and not in the metadata, so that it
// outlasts the cluster. Its key has a nonce, because a bucket with a retention lock rejects a second write of a key.

// KeptPrefix returns the prefix of a cluster's markers.
func KeptPrefix(cluster string) string { return manifest.ClusterPrefix(cluster) + "backup/kept/" }

// KeepKey returns the key of a marker that exempts a point from expiry.
func KeepKey(p metadata.BackupPoint, nonce uint64) string {
	return fmt.Sprintf("%s%s.%016x", KeptPrefix(p.Cluster), strings.TrimPrefix(RootKey(p), RootsPrefix(p.Cluster)), nonce)
}

// Kept has the keys of the markers of each kept point.
type Kept map[metadata.BackupPoint][]string

// KeptAmong returns the markers among keys, and ignores all other keys.
func KeptAmong(cluster string, keys []string) Kept {
	kept, prefix := Kept{}, KeptPrefix(cluster)
	for _, key := range keys {
		name, isMarker := strings.CutPrefix(key, prefix)
		dot := strings.LastIndexByte(name, '.')
		if !isMarker || dot < 0 {
			continue
		}
		p, ok := ParseRootKey(cluster, RootsPrefix(cluster)+name[:dot])
		if ok && KeepKey(p, parseNonce(name[dot+1:])) == key {
			kept[p] = append(kept[p], key)
		}
	}
	return kept
}

// Has reports whether a point is kept.
func (k Kept) Has(p metadata.BackupPoint) bool { return len(k[p]) > 0 }

// With returns points and the kept points that are not among them, because their roots are lost. The result is sorted.
func (k Kept) With(points []metadata.BackupPoint) []metadata.BackupPoint {
	all := slices.AppendSeq(slices.Clone(points), maps.Keys(k))
	slices.SortFunc(all, Compare)
	return slices.Compact(all)
}
