// Package archive reads restore points from an object store. It needs no cluster, and writes nothing.
//
// Every error about an object is an *ObjectError, which names it.
package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// parallelReads is the number of concurrent requests of one call.
const parallelReads = 16

// ObjectError reports an object that cannot be read.
type ObjectError struct {
	Key string
	Err error
}

func (e *ObjectError) Error() string {
	if errors.Is(e.Err, objectstore.ErrNotFound) {
		return fmt.Sprintf("object %s is missing", e.Key)
	}
	return fmt.Sprintf("object %s: %v", e.Key, e.Err)
}

// Unwrap returns the cause.
func (e *ObjectError) Unwrap() error { return e.Err }

// objectError attributes an error to an object, unless it already names one.
func objectError(key string, err error) error {
	if _, named := errors.AsType[*ObjectError](err); named || err == nil {
		return err
	}
	return &ObjectError{key, err}
}

// Clusters returns the sorted ids of the clusters that have points in a store.
func Clusters(ctx context.Context, store objectstore.Store) (clusters []string, err error) {
	var marked []string
	for info, err := range store.List(ctx, point.ClustersPrefix) {
		if err != nil {
			return nil, err
		}
		if cluster, ok := point.ParseClusterKey(info.Key); ok {
			marked = append(marked, cluster)
		}
	}
	for _, cluster := range slices.Sorted(slices.Values(marked)) {
		points, err := New(store, cluster).Points(ctx)
		if err != nil {
			return nil, err
		}
		if len(points) > 0 {
			clusters = append(clusters, cluster)
		}
	}
	return clusters, nil
}

// Archive is the backups of one cluster. Its methods are safe for concurrent use.
type Archive struct {
	store   objectstore.Store
	cluster string
	base    atomic.Pointer[point.Base] // the last one loaded, which neighboring points share
	strict  bool
}

// New returns the archive of a cluster.
func New(store objectstore.Store, cluster string) *Archive {
	return &Archive{store: store, cluster: cluster}
}

// Strict returns an archive that reports a missing or corrupt index or base, instead of reading its copy.
func (a *Archive) Strict() *Archive {
	return &Archive{store: a.store, cluster: a.cluster, strict: true}
}

// Points returns all points, the oldest first.
func (a *Archive) Points(ctx context.Context) (points []metadata.BackupPoint, err error) {
	for info, err := range a.store.List(ctx, point.RootsPrefix(a.cluster)) {
		if err != nil {
			return nil, err
		}
		if p, ok := point.ParseRootKey(a.cluster, info.Key); ok {
			points = append(points, p)
		}
	}
	slices.SortFunc(points, point.Compare)
	return points, nil
}

func load[T any](ctx context.Context, store objectstore.Store, key string, decode func([]byte) (T, error)) (value T, err error) {
	err = objectstore.Confirm(func() error {
		content, err := objectstore.ReadAll(ctx, store, key, point.MaxSize)
		if err == nil {
			value, err = decode(content)
		}
		return err
	}, point.ErrCorrupt, manifest.ErrCorrupt)
	return value, objectError(key, err)
}

// loadEither reads an index or a base, or else its copy. If both have faults, the error names the original.
func loadEither[T any](ctx context.Context, a *Archive, name point.Name, kind point.Kind, decode func([]byte) (T, error)) (T, error) {
	key := name.Key(a.cluster, kind)
	value, err := load(ctx, a.store, key, decode)
	if bad, named := errors.AsType[*ObjectError](err); a.strict || !named || bad.Key != key || !IsFault(err) {
		return value, err
	}
	value, copyErr := load(ctx, a.store, name.Key(a.cluster, kind.Copy()), decode)
	if IsFault(copyErr) {
		return value, err
	}
	return value, copyErr
}

// Root returns the summary of a point.
func (a *Archive) Root(ctx context.Context, p metadata.BackupPoint) (point.Root, error) {
	return load(ctx, a.store, point.RootKey(p), func(content []byte) (point.Root, error) {
		root, err := point.DecodeRoot(content)
		if err == nil && root.BackupPoint != p {
			err = fmt.Errorf("%w: it belongs to point %d of cluster %s", point.ErrCorrupt, root.ID, root.Cluster)
		}
		return root, err
	})
}

// Summary is a root, or the reason why it is unreadable. Root.BackupPoint is set in both cases.
type Summary struct {
	point.Root
	Err error
}

// Summaries returns the roots of points, in the same order.
func (a *Archive) Summaries(ctx context.Context, points []metadata.BackupPoint) []Summary {
	list := make([]Summary, len(points))
	var readers errgroup.Group
	readers.SetLimit(parallelReads)
	for i, p := range points {
		readers.Go(func() error {
			if list[i].Root, list[i].Err = a.Root(ctx, p); list[i].Err != nil {
				list[i].Root = point.Root{BackupPoint: p}
			}
			return nil
		})
	}
	_ = readers.Wait() // each summary has its own error
	return list
}

// Load returns the index of a point. It does not read the root, so a restore can outlast the point's expiry.
func (a *Archive) Load(ctx context.Context, p metadata.BackupPoint) (*point.Index, error) {
	x, _, err := a.LoadIndex(ctx, point.IndexOf(p))
	return x, err
}

// LoadIndex returns an index and the base that it refers to.
func (a *Archive) LoadIndex(ctx context.Context, name point.Name) (x *point.Index, base *point.Base, err error) {
	x, err = loadEither(ctx, a, name, point.KindIndex, func(content []byte) (x *point.Index, err error) {
		x, base, err = point.DecodeIndex(content, func(name point.Name) (*point.Base, error) { return a.loadBase(ctx, name) })
		return x, err
	})
	return x, base, err
}

func (a *Archive) loadBase(ctx context.Context, name point.Name) (*point.Base, error) {
	if base := a.base.Load(); base != nil && base.Name == name {
		return base, nil
	}
	base, err := loadEither(ctx, a, name, point.KindBase, func(content []byte) (*point.Base, error) {
		return point.DecodeBase(name, content)
	})
	if err == nil {
		a.base.Store(base)
	}
	return base, err
}
