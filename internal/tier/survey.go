package tier

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// fault is an object that the store cannot serve.
type fault struct {
	manifest.Object // only the offsets, unless the kind is KindData
	kind            manifest.Kind
	key             string
	corrupt         bool          // as opposed to missing
	chunks          object.Losses // the corrupt ones, if the others are known to be readable
}

// corruptBelow reports whether an object with these corrupt chunks is known to be readable from an offset on.
func corruptBelow(chunks object.Losses, offset int64) bool {
	return len(chunks) > 0 && chunks[len(chunks)-1].End <= offset
}

// listing has the sizes of objects, by key.
type listing map[string]int64

func listingOf(objects []objectstore.Info) listing {
	sizes := make(listing, len(objects))
	for _, info := range objects {
		sizes[info.Key] = info.Size
	}
	return sizes
}

func (l listing) has(key string) bool {
	_, listed := l[key]
	return listed
}

// intact reports whether a data object is listed with its size, and not recorded as corrupt.
func (l listing) intact(key string, size int64) bool {
	return l.has(key) && l[key] == size && !l.has(key+manifest.CorruptSuffix)
}

// survey compares a partition's manifest with a listing.
type survey struct {
	clusters []string          // whose prefixes were listed
	sizes    listing           // of all keys of the partition
	root     *manifest.Root    // nil if it is one of the faults
	objects  []manifest.Object // that have no known fault
	faults   []fault
}

// survey requires a pointer that is older than the call, so that the listing has all its objects. It lists the partition
// under the prefixes of the given clusters.
func (m *Manager) survey(ctx context.Context, id manifest.Partition, p metadata.TierPointer, clusters ...string) (s *survey, err error) {
	s = &survey{clusters: clusters, sizes: listing{}}
	for _, cluster := range clusters {
		listed, err := m.listObjects(ctx, id.Prefix(cluster))
		if err != nil {
			return nil, err
		}
		maps.Copy(s.sizes, listingOf(listed))
	}
	if s.root, err = m.loadManifest(ctx, id, p); err != nil {
		return s, s.addUnreadable(manifest.KindRoot, id.Key(p.Manifest, manifest.KindRoot), manifest.Extent{Start: p.Start, End: p.End}, err)
	}
	for _, page := range s.root.Pages {
		part := manifest.Root{Pages: []manifest.Page{page}}
		for o, err := range part.Objects(manifest.Above(p.Start), m.pages(ctx, id)) {
			if err == nil {
				s.add(id, o)
			} else if err := s.addUnreadable(manifest.KindPage, id.Key(page.Name, manifest.KindPage), page.Extent, err); err != nil {
				return nil, err
			}
		}
	}
	for _, o := range s.root.Tail {
		s.add(id, o)
	}
	return s, nil
}

func (s *survey) has(key string) bool { return s.sizes.has(key) }

// readable reports whether the root and all pages are intact.
func (s *survey) readable() bool {
	return !slices.ContainsFunc(s.faults, func(f fault) bool { return f.kind != manifest.KindData })
}

// dataName returns the name in a listed key, if that is the key of one of the partition's data objects.
func (s *survey) dataName(key string) (metadata.ObjectName, bool) {
	for _, cluster := range s.clusters {
		if id, name, kind, ok := manifest.ParseKey(cluster, key); ok {
			return name, kind == manifest.KindData && !id.Misplaced(name)
		}
	}
	return metadata.ObjectName{}, false
}

func (s *survey) add(id manifest.Partition, o manifest.Object) {
	key := id.Key(o.Name, manifest.KindData)
	if s.sizes.intact(key, o.Size) {
		s.objects = append(s.objects, o)
		return
	}
	s.faults = append(s.faults, fault{Object: o, kind: manifest.KindData, key: key, corrupt: s.has(key)})
}

// addUnreadable records a root or page as a fault. It returns the cause if that is a failure of the store, which
// includes a store that lists an object and then denies having it.
func (s *survey) addUnreadable(kind manifest.Kind, key string, offsets manifest.Extent, cause error) error {
	missing := errors.Is(cause, objectstore.ErrNotFound)
	if !isFault(cause) || missing && s.has(key) {
		return cause
	}
	s.faults = append(s.faults, fault{Object: manifest.Object{Extent: offsets}, kind: kind, key: key, corrupt: !missing})
	return nil
}
