package tier

import (
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// putBatches stores a data object with one batch for each leader epoch, and returns its entry and its key.
func putBatches(t *testing.T, v *view, start int64, valueBytes int, epochs ...int32) (manifest.Object, string) {
	builder := object.NewBuilder(start)
	var content []byte
	for i, epoch := range epochs {
		records := record.NewBuilder()
		records.Add(0, nil, make([]byte, valueBytes))
		b, err := records.Build()
		must(t, err)
		b.SetBaseOffset(start + int64(i))
		b.SetLeaderEpoch(epoch)
		must(t, builder.Add(b))
		content = append(content, b...)
	}
	footer, info := builder.Finish(nil)
	o := manifest.Object{
		Name: v.newName(), Extent: manifest.Extent{Start: start, End: info.End, Bytes: int64(len(content))}, Size: info.Size, IndexSize: info.FooterSize,
	}
	key := v.id.Key(o.Name, manifest.KindData)
	must(t, v.m.put(t.Context(), key, append(content, footer...)))
	return o, key
}

func TestARepairUsesOnlyTheObjectsOfItsHistory(t *testing.T) {
	for name, test := range map[string]struct {
		batches     []int32
		history     []manifest.Epoch
		corruptLast bool
		used        bool
	}{
		"the same records":           {batches: []int32{1, 2}, history: []manifest.Epoch{{Epoch: 1}, {Epoch: 2, Start: 1}}, used: true},
		"a mirror's higher epochs":   {batches: []int32{17, 17}, history: []manifest.Epoch{{Epoch: 17}}, used: true},
		"an epoch that starts late":  {batches: []int32{1, 2}, history: []manifest.Epoch{{Epoch: 1}, {Epoch: 2, Start: 2}}, used: true},
		"batches without epochs":     {batches: []int32{-1, -1}, history: []manifest.Epoch{{Epoch: 1}}, used: true},
		"replaced by a later leader": {batches: []int32{1, 1}, history: []manifest.Epoch{{Epoch: 1}, {Epoch: 2, Start: 1}}},
		"an earlier leader returned": {batches: []int32{1, 2}, history: []manifest.Epoch{{Epoch: 1}, {Epoch: 3, Start: 2}}},
		"an adopted last offset":     {batches: []int32{1, 1}, history: []manifest.Epoch{{Epoch: 1}, {Epoch: 2, Start: 1}, {Epoch: 1002, Start: 2}}, used: true},
		"a later adoption":           {batches: []int32{1, 1}, history: []manifest.Epoch{{Epoch: 1}, {Epoch: 2, Start: 1}, {Epoch: 1002, Start: 3}}},
		"a corrupt last chunk":       {batches: []int32{2, 2}, history: []manifest.Epoch{{Epoch: 1}}, corruptLast: true},
	} {
		v := viewOf(newLeader(storetest.NewMem()))
		commitAll(t, v, manifest.NewPlaceholder(v.newName(), 0, 2, 0, 0))
		v = viewOf(v.leader)
		o, key := putBatches(t, v, 0, object.ChunkBytes, test.batches...)
		if test.corruptLast {
			content, err := objectstore.ReadAll(t.Context(), v.m.o.Store, key, o.Size)
			must(t, err)
			content[o.Bytes-1] ^= 1
			must(t, v.m.put(t.Context(), key, content))
		}
		s, err := v.m.survey(t.Context(), v.id, v.pointer, v.cluster)
		must(t, err)
		unlisted, err := v.unlistedCandidates(t.Context(), s, nil, test.history)
		must(t, err)
		if used := len(unlisted) > 0; used != test.used {
			t.Errorf("%s: the object is used: %t", name, used)
		}
	}
}

func TestAnObjectOfAnotherPartitionFillsNoGap(t *testing.T) {
	v := viewOf(newLeader(storetest.NewMem()))
	o, key := putBatches(t, v, 0, 10, 1, 1)
	content, err := objectstore.ReadAll(t.Context(), v.m.o.Store, key, o.Size)
	must(t, err)
	must(t, v.m.delete(t.Context(), key))
	commitAll(t, v, manifest.NewPlaceholder(v.newName(), 0, 2, 0, 0))
	v = viewOf(v.leader)
	otherTopic := v.id
	otherTopic.Topic[0]++
	for name, test := range map[string]struct {
		nonce uint64
		used  bool
	}{
		"this partition":    {v.id.Nonce(7), true},
		"version 0.4.0":     {0x0979c8243e2195c8, true},
		"another partition": {manifest.Partition{Topic: v.id.Topic, Index: v.id.Index + 1}.Nonce(7), false},
		"another topic":     {otherTopic.Nonce(7), false},
	} {
		o.Name.Nonce = test.nonce
		key := v.id.Key(o.Name, manifest.KindData)
		must(t, v.m.put(t.Context(), key, content))
		s, err := v.m.survey(t.Context(), v.id, v.pointer, v.cluster)
		must(t, err)
		v.described = nil
		unlisted, err := v.unlistedCandidates(t.Context(), s, nil, []manifest.Epoch{{Epoch: 1}})
		must(t, err)
		inv, err := v.takeInventory(t.Context(), v.cluster)
		must(t, err)
		if used := len(unlisted) > 0; used != test.used || slices.Contains(inv.data, o.Name) != test.used {
			t.Errorf("%s: a repair uses the object: %t; an adoption finds %v", name, used, inv.data)
		}
		must(t, v.m.delete(t.Context(), key))
	}
}

// commitPages commits two pages and a tail of objects with one offset each, and returns the keys of the data objects.
func commitPages(t *testing.T, l *leader) (root *manifest.Root, keys []string) {
	v := viewOf(l)
	var objects []manifest.Object
	for offset := range int64(2*manifest.PageObjects + 1) {
		o, key := putBatches(t, v, offset, 1, v.epoch)
		objects, keys = append(objects, o), append(keys, key)
	}
	commitAll(t, v, objects...)
	root, err := l.m.loadManifest(t.Context(), l.id, viewOf(l).pointer)
	must(t, err)
	return root, keys
}

func TestAnAdoptionKeepsTheObjectsOfALostPage(t *testing.T) {
	const page = manifest.PageObjects
	for name, test := range map[string]struct {
		pages, objects int // how many of the first ones are deleted
		corrupt        bool
	}{
		"a lost page":                  {pages: 1},
		"a corrupt page":               {corrupt: true},
		"a page and some objects":      {pages: 1, objects: 10},
		"an expired page":              {pages: 1, objects: page + 3},
		"an expired and a lost page":   {pages: 2, objects: page},
		"objects before the lost page": {pages: 2, objects: page + 1},
	} {
		l := newLeader(storetest.NewMem())
		root, keys := commitPages(t, l)
		for _, p := range root.Pages[:test.pages] {
			must(t, l.m.delete(t.Context(), l.id.Key(p.Name, manifest.KindPage)))
		}
		for _, key := range keys[:test.objects] {
			must(t, l.m.delete(t.Context(), key))
		}
		if test.corrupt {
			must(t, l.m.put(t.Context(), l.id.Key(root.Pages[0].Name, manifest.KindPage), []byte("corrupt")))
		}
		v := viewOf(l)
		inv, err := v.takeInventory(t.Context(), v.cluster)
		must(t, err)
		must(t, v.dropDeleted(t.Context(), root, inv, anyDeletion))
		must(t, v.commit(t.Context(), root))
		if start := viewOf(l).pointer.Start; start != int64(test.objects) {
			t.Errorf("%s: the log starts at offset %d, want %d", name, start, test.objects)
		}
	}
}

func TestDiscardedHistoriesAreAbandoned(t *testing.T) {
	for name, test := range map[string]struct {
		discard func(*view) error
		want    []int
	}{
		"a cut": {func(v *view) error { return v.cut(t.Context(), nil, 2, v.epoch) }, []int{2, 3}},
		"a cleared pointer": {func(v *view) error {
			v.pointer = v.pointer.Cleared(1)
			return v.abandonAbove(t.Context(), &manifest.Root{}, 1)
		}, []int{1, 2}},
	} {
		l := newLeader(storetest.NewMem())
		l.m.o.Logger = slog.New(slog.DiscardHandler)
		var keys []string
		var objects []manifest.Object
		for offset := range int64(3) {
			o, key := putBatches(t, viewOf(l), offset, 1, l.epoch)
			objects, keys = append(objects, o), append(keys, key)
		}
		commitAll(t, viewOf(l), objects...)
		_, uploading := putBatches(t, viewOf(l), 3, 1, l.epoch)
		v, c := viewOf(l), l.m.o.Cluster.(*localCluster)
		adopting := v.pointer // lets the tiered end fall
		adopting.Adopting = true
		c.img, _ = c.img.Apply(c.img.Index()+1, []*metadata.Record{metadata.TierRecord(l.id.Topic, 0, adopting)})
		must(t, test.discard(v))

		stored, err := l.m.list(t.Context(), "")
		must(t, err)
		var got []int
		for i, key := range append(keys, uploading) {
			if slices.Contains(stored, key+manifest.AbandonedSuffix) {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: the objects %v are abandoned, want %v", name, got, test.want)
		}
	}
}

func TestANewLeaderAbandonsOnlyUncommittedUploads(t *testing.T) {
	store := storetest.NewFaults(storetest.NewMem())
	l := newLeader(store)
	o, _ := putBatches(t, viewOf(l), 0, 1, 4, 4)
	commitAll(t, viewOf(l), o)
	former := viewOf(&leader{m: l.m, id: l.id, epoch: l.epoch - 1})
	_, spare := putBatches(t, former, 1, 1, 4)
	_, uncommitted := putBatches(t, former, 2, 1, 4)
	putBatches(t, viewOf(l), 2, 1, l.epoch)
	root, err := l.m.loadManifest(t.Context(), l.id, former.pointer)
	must(t, err)

	if err := former.abandonAbove(t.Context(), root, 2); !errors.Is(err, errInterrupted) {
		t.Errorf("a former leader gets the error %v", err)
	}
	store.Inject(storetest.Rule{Key: spare, Mode: storetest.Fail, Times: 1})
	if err := viewOf(l).abandonAbove(t.Context(), root, 2); !errors.Is(err, storetest.ErrInjected) {
		t.Errorf("a failed read yields the error %v", err)
	}
	must(t, viewOf(l).abandonAbove(t.Context(), root, 2))
	keys, err := l.m.list(t.Context(), "")
	must(t, err)
	marks := slices.DeleteFunc(keys, func(key string) bool { return key == manifest.TrimSuffix(key) })
	if want := []string{uncommitted + manifest.AbandonedSuffix}; !slices.Equal(marks, want) {
		t.Errorf("the marks are %q, want %q", marks, want)
	}
}

func TestAVerificationStreamsItsObject(t *testing.T) {
	store := storetest.NewFaults(storetest.NewMem())
	v := viewOf(newLeader(store))
	o, key := putBatches(t, v, 0, 3<<20, 1, 1, 1)
	must(t, storedObject{t.Context(), v.m, key}.verify(o))
	if gets := store.Count(storetest.Get); gets != 2 {
		t.Errorf("%d requests for the footer and the records", gets)
	}
}
