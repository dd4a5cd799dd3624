package tier

import (
	"context"
	"errors"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// corruptSuffix turns the key of a data object into that of an empty object which records that it is corrupt. A listing
// then shows the corruption to all replicas and to later leaders.
const corruptSuffix = ".corrupt"

// fault is an object that the store cannot serve.
type fault struct {
	manifest.Object // only the offsets, unless the kind is KindData
	kind            manifest.Kind
	key             string
	corrupt         bool // as opposed to missing
}

// survey compares a partition's manifest with a listing.
type survey struct {
	sizes   map[string]int64  // of all keys of the partition
	root    *manifest.Root    // nil if it is one of the faults
	objects []manifest.Object // that have no known fault
	faults  []fault
}

// survey requires a pointer that is older than the call, so that the listing has all its objects.
func (m *Manager) survey(ctx context.Context, id manifest.Partition, p metadata.TierPointer) (*survey, error) {
	listed, err := m.listObjects(ctx, id.Prefix(p.Manifest.Cluster))
	if err != nil {
		return nil, err
	}
	s := &survey{sizes: map[string]int64{}}
	for _, info := range listed {
		s.sizes[info.Key] = info.Size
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

func (s *survey) has(key string) bool {
	_, listed := s.sizes[key]
	return listed
}

func (s *survey) add(id manifest.Partition, o manifest.Object) {
	key := id.Key(o.Name, manifest.KindData)
	if s.has(key) && s.sizes[key] == o.Size && !s.has(key+corruptSuffix) {
		s.objects = append(s.objects, o)
		return
	}
	s.faults = append(s.faults, fault{o, manifest.KindData, key, s.has(key)})
}

// addUnreadable records a root or page as a fault. It returns the cause if that is a failure of the store, which
// includes a store that lists an object and then denies having it.
func (s *survey) addUnreadable(kind manifest.Kind, key string, offsets manifest.Extent, cause error) error {
	missing := errors.Is(cause, objectstore.ErrNotFound)
	if !isFault(cause) || missing && s.has(key) {
		return cause
	}
	s.faults = append(s.faults, fault{manifest.Object{Extent: offsets}, kind, key, !missing})
	return nil
}
