// Package router lets a restored cluster read the objects of the cluster that it was restored from.
//
// Every key starts with the id of the cluster that wrote it, so one Store can stand for both stores. The restore of logs,
// remote reads and the copy of tiered history need not know that there are two.
package router

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// Reader is the part of a store that a restore may use.
type Reader interface {
	Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error)
	List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error]
}

// Options configure a Store.
type Options struct {
	// Own is the node's store, or nil.
	Own objectstore.Store
	// Source is the store at Location in which the node looks for the source, or nil.
	Source   Reader
	Location string
	// Assumed means that restore.from is unset, and Source is Own. Another service may have the real source at that location.
	Assumed bool
	Image   func() *metadata.Image
}

// Store is a node's own store. While the cluster needs its source, it reads the objects of other clusters from there
// first. It is safe for concurrent use.
type Store struct {
	o    Options
	need atomic.Pointer[need]
}

// need caches what an image needs from the source, because finding that out visits all partitions.
type need struct {
	index   uint64
	cluster bool // see Image.NeedsRestoreSource
	// topic is set if a topic restore reads a point of the source's cluster. The point may be in either store.
	topic bool
}

var errNoStore = errors.New("no object store is configured; set remote.storage.url")

// New returns a Store. It sends no request.
func New(o Options) *Store { return &Store{o: o} }

func (s *Store) needOf(img *metadata.Image) need {
	if img.RestoreOrigin() == nil {
		return need{}
	}
	n := s.need.Load()
	if n == nil || n.index != img.Index() {
		fromSource := func(p metadata.BackupPoint) bool { return p.Cluster == img.RestoreOrigin().GetClusterId() }
		n = &need{img.Index(), img.NeedsRestoreSource(), slices.ContainsFunc(img.RestoreSources(), fromSource)}
		s.need.Store(n)
	}
	return *n
}

func (s *Store) hasSource(img *metadata.Image) bool {
	return s.o.Source != nil && s.o.Location == img.RestoreOrigin().GetStore()
}

// Check returns an error if the cluster needs its source, and this node is not configured to read it.
func (s *Store) Check() error {
	img := s.o.Image()
	if s.needOf(img).cluster && !s.hasSource(img) {
		return fmt.Errorf("the cluster still needs the source of its restore; restart the node with restore.from=%s",
			img.RestoreOrigin().GetStore())
	}
	return nil
}

// inSource reports whether to look for a key in the source. The error is never objectstore.ErrNotFound: tiered storage
// would conclude that the records are lost.
func (s *Store) inSource(key string) (bool, error) {
	img := s.o.Image()
	if img.RestoreOrigin() == nil || strings.HasPrefix(key, manifest.ClusterPrefix(img.ClusterID())) ||
		strings.HasPrefix(key, point.ClustersPrefix) {
		return false, nil
	}
	if n := s.needOf(img); !n.cluster { // a topic restore that has started in the source can outlast the cluster's restore
		return n.topic && s.hasSource(img), nil
	}
	return true, s.Check()
}

// checkAssumed returns an error if a key belongs to the source, of which the node's own store has no object. The absence of
// the key then proves no loss.
func (s *Store) checkAssumed(ctx context.Context, key string) error {
	origin := s.o.Image().RestoreOrigin()
	prefix := manifest.ClusterPrefix(origin.GetClusterId())
	if !strings.HasPrefix(key, prefix) {
		return nil
	}
	for _, err := range s.o.Own.List(ctx, prefix) {
		return err
	}
	return fmt.Errorf("the cluster still needs the source of its restore, and remote.storage.url has none of its objects; "+
		"restart the node with restore.from=%s and the source's endpoint and credentials", origin.GetStore())
}

// Get implements objectstore.Store.
func (s *Store) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	inSource, err := s.inSource(key)
	switch {
	case err != nil:
		return nil, err
	case !inSource && s.o.Own == nil:
		return nil, errNoStore
	case !inSource:
		return s.o.Own.Get(ctx, key, off, length)
	}
	body, err := s.o.Source.Get(ctx, key, off, length)
	if errors.Is(err, objectstore.ErrNotFound) && s.o.Assumed {
		return nil, cmp.Or(s.checkAssumed(ctx, key), err)
	}
	if errors.Is(err, objectstore.ErrNotFound) && s.o.Own != nil { // a topic restore may be reading a third cluster
		if body, err := s.o.Own.Get(ctx, key, off, length); err == nil {
			return body, nil
		}
	}
	return body, err
}

// List implements objectstore.Store.
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	return func(yield func(objectstore.Info, error) bool) {
		inSource, err := s.inSource(prefix)
		if err == nil && !inSource && s.o.Own == nil {
			err = errNoStore
		}
		if err != nil {
			yield(objectstore.Info{}, err)
			return
		}
		empty := true
		if inSource {
			for info, err := range s.o.Source.List(ctx, prefix) {
				if empty = false; !yield(info, err) {
					return
				}
			}
		}
		if empty && s.o.Own != nil {
			s.o.Own.List(ctx, prefix)(yield)
		}
	}
}

// Put implements objectstore.Store.
func (s *Store) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	if s.o.Own == nil {
		return errNoStore
	}
	return s.o.Own.Put(ctx, key, src, size)
}

// Delete implements objectstore.Store.
func (s *Store) Delete(ctx context.Context, key string) error {
	if s.o.Own == nil {
		return errNoStore
	}
	return s.o.Own.Delete(ctx, key)
}
