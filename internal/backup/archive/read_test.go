package archive

import (
	"maps"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

func TestTieredKeysReadsOnlyChangedPages(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store, id := storetest.NewFaults(storetest.NewMem()), manifest.Partition{Topic: metadata.ID{1}}
	name := func(n int64) metadata.ObjectName { return metadata.ObjectName{Cluster: "c", Version: n + 1} }
	object := func(offset int64) manifest.Object {
		return manifest.Object{Name: name(offset), Extent: manifest.Extent{Start: offset, End: offset + 1, Bytes: 100}, Size: 200, IndexSize: 100}
	}
	var pages []manifest.Page
	for i := range int64(4) {
		objects := []manifest.Object{object(2 * i), object(2*i + 1)}
		pages = append(pages, manifest.NewPage(name(i), objects))
		must(objectstore.PutBytes(t.Context(), store, id.Key(name(i), manifest.KindPage), manifest.EncodePage(objects)))
	}
	a, known := New(store, "c"), TieredKeys{}
	for i, step := range []struct{ start, pages, requests int64 }{{0, 3, 4}, {0, 4, 2}, {3, 4, 2}, {2, 4, 2}} {
		root := &manifest.Root{Pages: pages[:step.pages], Tail: []manifest.Object{object(2 * step.pages)}}
		l := &point.Log{Topic: id.Topic, Tier: metadata.TierPointer{Manifest: name(int64(i)), Start: step.start, End: root.Extent().End}}
		must(objectstore.PutBytes(t.Context(), store, id.Key(l.Tier.Manifest, manifest.KindRoot), root.Encode()))
		tiered, err := a.Tiered(t.Context(), l)
		must(err)
		want := tiered.Keys
		for _, r := range tiered.Ranges {
			want = append(want, r.Key)
		}
		before := store.Count(storetest.Get)
		known, _, err = a.TieredKeys(t.Context(), l, known)
		must(err)
		var got []string
		for _, k := range slices.Concat(slices.Collect(maps.Values(known))...) {
			got = append(got, k.Key)
		}
		slices.Sort(got)
		slices.Sort(want)
		if requests := store.Count(storetest.Get) - before; !slices.Equal(got, want) || requests != step.requests {
			t.Errorf("step %d: %d requests found %q, want %d and %q", i, requests, got, step.requests, want)
		}
	}
}
