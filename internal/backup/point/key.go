package point

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// Kind is the type of an object other than a root, and the extension of its key.
type Kind string

// The kinds of objects.
const (
	KindData  Kind = "data"
	KindIndex Kind = "index"
	KindBase  Kind = "base"
)

// Copy returns the kind of the second copy of an index or a base. Data objects do not name their partitions, so a point
// would otherwise be lost entirely with one object.
func (k Kind) Copy() Kind { return k + "-copy" }

var kinds = []Kind{KindData, KindIndex, KindBase, KindIndex.Copy(), KindBase.Copy()}

// ClustersPrefix has an empty object for each cluster that has written points, so that they can be found without
// listing the whole store. No cluster's prefix contains a dot.
const ClustersPrefix = "backup.clusters/"

// Name identifies an immutable object of a cluster's backups.
type Name struct {
	// Sequence is the only metadata.BackupState.Sequence with which the object can be committed first.
	Sequence int64
	// Nonce is random, so that a request that completes late overwrites nothing.
	Nonce uint64
}

// IndexOf returns the name of a point's index.
func IndexOf(p metadata.BackupPoint) Name { return Name{p.ID, p.Nonce} }

func objectsPrefix(cluster string) string { return manifest.ClusterPrefix(cluster) + "backup/objects/" }

// Key returns the key of an object.
func (n Name) Key(cluster string, kind Kind) string {
	return fmt.Sprintf("%s%020d-%016x.%s", objectsPrefix(cluster), n.Sequence, n.Nonce, kind)
}

// ParseKey is the inverse of Name.Key. It returns false for all other keys.
func ParseKey(cluster, key string) (n Name, kind Kind, ok bool) {
	base, extension, _ := strings.Cut(strings.TrimPrefix(key, objectsPrefix(cluster)), ".")
	sequence, nonce, _ := strings.Cut(base, "-")
	n, kind = Name{parseNumber(sequence), parseNonce(nonce)}, Kind(extension)
	return n, kind, slices.Contains(kinds, kind) && n.Key(cluster, kind) == key
}

// RootsPrefix returns the prefix of a cluster's roots.
func RootsPrefix(cluster string) string { return manifest.ClusterPrefix(cluster) + "backup/points/" }

// RootKey returns the key of a point's root. It has all that is needed to select or expire the point.
func RootKey(p metadata.BackupPoint) string {
	state := "complete"
	if p.Partial {
		state = "partial"
	}
	return fmt.Sprintf("%s%020d-%013d-%016x.%s", RootsPrefix(p.Cluster), p.ID, p.Time, p.Nonce, state)
}

// ParseRootKey is the inverse of RootKey. It returns false for all other keys.
func ParseRootKey(cluster, key string) (p metadata.BackupPoint, ok bool) {
	base, state, _ := strings.Cut(strings.TrimPrefix(key, RootsPrefix(cluster)), ".")
	fields := strings.Split(base, "-")
	if len(fields) != 3 {
		return p, false
	}
	p = metadata.BackupPoint{
		Cluster: cluster, ID: parseNumber(fields[0]), Time: parseNumber(fields[1]), Nonce: parseNonce(fields[2]), Partial: state == "partial",
	}
	return p, p.ID > 0 && RootKey(p) == key
}

// ClusterKey returns the key under ClustersPrefix for a cluster.
func ClusterKey(cluster string) string {
	return ClustersPrefix + strings.TrimSuffix(manifest.ClusterPrefix(cluster), "/")
}

// ParseClusterKey is the inverse of ClusterKey. It returns false for all other keys.
func ParseClusterKey(key string) (cluster string, ok bool) {
	cluster, ok = manifest.ParseClusterPrefix(strings.TrimPrefix(key, ClustersPrefix) + "/")
	return cluster, ok && ClusterKey(cluster) == key
}

// A field that does not parse yields a number whose key differs from the parsed one.
func parseNumber(s string) int64 {
	n, _ := strconv.ParseUint(s, 10, 62)
	return int64(n)
}

func parseNonce(s string) uint64 {
	n, _ := strconv.ParseUint(s, 16, 64)
	return n
}
