package archive

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// storedHistory has the offsets 0 to 11 in six objects, of which two pages list the first four. Each batch is a chunk.
type storedHistory struct {
	t       *testing.T
	store   *storetest.Faults
	id      manifest.Partition
	log     *point.Log
	keys    map[string]string // by "root", "page0" or "data0"
	cluster string            // of the next object
	version int64
}

func storeHistory(t *testing.T) *storedHistory {
	h := &storedHistory{t: t, store: storetest.NewFaults(storetest.NewMem()), id: manifest.Partition{Topic: metadata.ID{1}}, keys: map[string]string{}}
	h.cluster = "c"
	h.putObject("uncommitted", 1, 4)
	var objects []manifest.Object
	for i := range int64(6) {
		objects = append(objects, h.putObject(fmt.Sprint("data", i), 2*i, 2*i+2))
	}
	root := &manifest.Root{Tail: objects[4:], Epochs: []manifest.Epoch{{Epoch: 0}, {Epoch: 1, Start: 5}, {Epoch: 2, Start: 10}}}
	for i := range 2 {
		listed := objects[2*i:][:2]
		root.Pages = append(root.Pages, manifest.NewPage(h.put(fmt.Sprint("page", i), manifest.KindPage, manifest.EncodePage(listed)), listed))
	}
	name := h.put("root", manifest.KindRoot, root.Encode())
	h.log = &point.Log{Topic: h.id.Topic, End: 12, Tier: metadata.TierPointer{Manifest: name, End: 12, LastEpoch: 2}}
	h.putObject("later", 10, 12)
	return h
}

func (h *storedHistory) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *storedHistory) put(label string, kind manifest.Kind, content []byte) metadata.ObjectName {
	h.version++
	name := metadata.ObjectName{Cluster: h.cluster, Version: h.version}
	h.keys[label] = h.id.Key(name, kind)
	h.must(objectstore.PutBytes(h.t.Context(), h.store, h.keys[label], content))
	return name
}

func (h *storedHistory) putObject(label string, start, end int64) manifest.Object {
	return h.putEpochs(label, start, end, func(offset int64) int32 { return int32(offset / 5) })
}

func (h *storedHistory) putEpochs(label string, start, end int64, epochAt func(offset int64) int32) manifest.Object {
	builder := object.NewBuilder(start)
	var content []byte
	for offset := start; offset < end; offset++ {
		records := record.NewBuilder()
		records.Add(offset, nil, make([]byte, object.ChunkBytes/2))
		b, err := records.Build()
		h.must(err)
		b.SetBaseOffset(offset)
		b.SetLeaderEpoch(epochAt(offset))
		h.must(builder.Add(b))
		content = append(content, b...)
	}
	footer, info := builder.Finish(nil)
	return manifest.Object{
		Name: h.put(label, manifest.KindData, append(content, footer...)), Size: info.Size, IndexSize: info.FooterSize,
		Extent: manifest.Extent{Start: start, End: end, Bytes: builder.Size(), MaxTimestamp: info.MaxTimestamp},
	}
}

// corrupt changes a byte of an object. A negative position counts from the end.
func (h *storedHistory) corrupt(label string, pos int) {
	content, err := objectstore.ReadAll(h.t.Context(), h.store, h.keys[label], 1<<20)
	h.must(err)
	content[(len(content)+pos)%len(content)] ^= 1
	h.must(objectstore.PutBytes(h.t.Context(), h.store, h.keys[label], content))
}

// lost reads a history, and returns its lost offsets. All others must be readable, in order.
func (h *storedHistory) lost(a *Archive, history History) (lost []int64) {
	next := h.log.Tier.Start
	for b, err := range a.Salvage(h.t.Context(), history.Ranges, next, h.log.End) {
		loss, isLoss := errors.AsType[object.Loss](err)
		if !isLoss {
			h.must(err)
			loss = object.Loss{Start: b.BaseOffset(), End: b.LastOffset() + 1}
		}
		if loss.Start != next {
			h.t.Fatalf("offset %d follows %d", loss.Start, next-1)
		}
		for next = loss.Start; next < loss.End; next++ {
			if isLoss {
				lost = append(lost, next)
			}
		}
	}
	if next != h.log.End {
		h.t.Errorf("the history ends at offset %d", next)
	}
	return lost
}

func TestOnlyTheRecordsOfBadDataObjectsAreLost(t *testing.T) {
	for name, c := range map[string]struct {
		deleted []string
		corrupt map[string]int
		start   int64
		want    []int64
	}{
		"intact":                {},
		"no root":               {deleted: []string{"root"}},
		"corrupt root":          {corrupt: map[string]int{"root": 20}},
		"no page":               {deleted: []string{"page1"}},
		"corrupt page":          {corrupt: map[string]int{"page0": 20}, start: 3},
		"no object":             {deleted: []string{"data2"}, want: []int64{4, 5}},
		"partly expired object": {deleted: []string{"data0", "data1"}, start: 3, want: []int64{3}},
		"corrupt chunk":         {corrupt: map[string]int{"data2": 100}, want: []int64{4}},
		"corrupt footer":        {corrupt: map[string]int{"data2": -30}, want: []int64{4, 5}},
		"no page and object":    {deleted: []string{"page1", "data3"}, want: []int64{6, 7}},
		"no root and objects":   {deleted: []string{"root", "data2", "data5"}, want: []int64{4, 5, 10, 11}},
	} {
		t.Run(name, func(t *testing.T) {
			h := storeHistory(t)
			h.log.Tier.Start = c.start
			for _, label := range c.deleted {
				h.must(h.store.Delete(t.Context(), h.keys[label]))
			}
			for label, pos := range c.corrupt {
				h.corrupt(label, pos)
			}
			a := New(h.store, "c")
			history, err := a.HistoryReader(h.log).Read(t.Context())
			h.must(err)
			if got := h.lost(a, history); !slices.Equal(got, c.want) {
				t.Errorf("the lost offsets are %v, want %v", got, c.want)
			}
			for _, e := range history.Root.Epochs {
				if e.Start < 5*int64(e.Epoch) {
					t.Errorf("epoch %d starts too early, at offset %d", e.Epoch, e.Start)
				}
			}
			if last := history.Root.LastEpoch(); last != 2 {
				t.Errorf("the last epoch is %d", last)
			}
		})
	}
}

func TestDiscardedUploadsReplaceNoLostObject(t *testing.T) {
	for list, start := range map[string]int64{"page1": 6, "root": 10} {
		h := storeHistory(t)
		h.version = 0
		h.putEpochs("discarded", start, start+2, func(int64) int32 { return 0 })
		h.must(h.store.Delete(t.Context(), h.keys[list]))
		h.must(h.store.Delete(t.Context(), h.keys[fmt.Sprint("data", start/2)]))
		a := New(h.store, "c")
		history, err := a.HistoryReader(h.log).Read(t.Context())
		h.must(err)
		if got, want := h.lost(a, history), []int64{start, start + 1}; !slices.Equal(got, want) {
			t.Errorf("without %s, the lost offsets are %v, want %v", list, got, want)
		}
	}
}

// No remaining object shows in which leader epoch the lost one has ended.
func TestThePointsEpochsExposeADiscardedUpload(t *testing.T) {
	h := storeHistory(t)
	h.log.TierEpochs = []manifest.Epoch{{Epoch: 0}, {Epoch: 1, Start: 5}, {Epoch: 2, Start: 10}}
	h.version = 0
	h.putEpochs("discarded", 4, 6, func(int64) int32 { return 0 })
	h.must(h.store.Delete(t.Context(), h.keys["root"]))
	h.must(h.store.Delete(t.Context(), h.keys["data2"]))
	a := New(h.store, "c")
	history, err := a.HistoryReader(h.log).Read(t.Context())
	h.must(err)
	if got := h.lost(a, history); !slices.Equal(got, []int64{4, 5}) || !slices.Equal(history.Root.Epochs, h.log.TierEpochs) {
		t.Errorf("the lost offsets are %v, and the epochs %v", got, history.Root.Epochs)
	}
}

// wantLost checks the lost offsets of the history.
func (h *storedHistory) wantLost(want ...int64) History {
	h.t.Helper()
	a := New(h.store, "c")
	history, err := a.HistoryReader(h.log).Read(h.t.Context())
	h.must(err)
	if got := h.lost(a, history); !slices.Equal(got, want) {
		h.t.Errorf("the lost offsets are %v, want %v", got, want)
	}
	return history
}

// A follower has uploaded its part of a lost object, and the whole object has returned since.
func TestASpareHidesNoIntactObject(t *testing.T) {
	h := storeHistory(t)
	h.version = 7
	h.putObject("spare", 7, 8)
	h.must(h.store.Delete(t.Context(), h.keys["root"]))
	h.wantLost()

	h.corrupt("data3", object.ChunkBytes/2+200) // offset 7
	h.must(objectstore.PutBytes(t.Context(), h.store, h.keys["data3"]+manifest.CorruptSuffix, nil))
	h.putObject("intact chunk", 6, 7)
	h.wantLost()
}

func TestObjectsThatHaveReturnedReplaceAPlaceholder(t *testing.T) {
	h := storeHistory(t)
	h.log.Tier.Start = 1
	h.must(h.store.Delete(t.Context(), h.keys["uncommitted"]))
	h.must(h.store.Delete(t.Context(), h.keys["data1"]))
	name := metadata.ObjectName{Cluster: "c", Version: 100}
	root := &manifest.Root{Start: 1, Tail: []manifest.Object{manifest.NewPlaceholder(name, 1, 10, 0, 0), h.putObject("last", 10, 12)}}
	h.log.Tier.Manifest = h.put("root", manifest.KindRoot, root.Encode())
	if history := h.wantLost(2, 3); len(history.Faults) != 1 {
		t.Errorf("the faults are %v, so a cluster restore would keep the placeholder", history.Faults)
	}
}

// Cluster c has copied the offsets below 4 from its source, and has tiered the offsets from 8 on itself.
func TestARebuildFindsBorrowedObjects(t *testing.T) {
	for _, lost := range []string{"root", "page"} {
		t.Run(lost, func(t *testing.T) {
			h := storeHistory(t)
			for _, label := range []string{"data2", "data3", "data4", "data5", "later"} {
				h.must(h.store.Delete(t.Context(), h.keys[label]))
			}
			h.cluster = "source"
			listed := []manifest.Object{h.putObject("borrowed", 4, 6), h.putObject("borrowed", 6, 8)}
			page := manifest.NewPage(h.put("page", manifest.KindPage, manifest.EncodePage(listed)), listed)
			h.putObject("after the restore", 8, 10)
			h.cluster = "c"
			root := &manifest.Root{
				Start: 4, Pages: []manifest.Page{page}, Tail: []manifest.Object{h.putObject("own", 8, 10), h.putObject("last", 10, 12)},
				Original: "source", BorrowedStart: 4, BorrowedEnd: 8,
			}
			h.log.Tier.Manifest, h.log.Tier.Start, h.log.Tier.BorrowedEnd = h.put("root", manifest.KindRoot, root.Encode()), 4, 8
			if lost == "root" {
				h.log.TierLenders = []string{"source"}
			}
			h.must(h.store.Delete(t.Context(), h.keys[lost]))
			h.must(h.store.Delete(t.Context(), h.keys["own"]))
			h.wantLost(8, 9)
		})
	}
}

func TestARebuiltRootHasTheLastEpochOfEachObject(t *testing.T) {
	h := storeHistory(t)
	h.must(h.store.Delete(t.Context(), h.keys["root"]))
	h.log.Tier.LastEpoch, h.log.LastEpoch = 3, 3+metadata.AdoptionLeap // as after a conflict that the store has won
	history, err := New(h.store, "c").HistoryReader(h.log).Read(t.Context())
	h.must(err)
	var got []int32
	for _, o := range history.Root.Tail {
		if o.Size > 0 {
			got = append(got, history.Root.EpochAt(o.End-1))
		}
	}
	if want := []int32{0, 0, 1, 1, 1, 3}; !slices.Equal(got, want) {
		t.Errorf("the objects end in the epochs %v, want %v", got, want)
	}
}

func TestAHistoryIsReadOnAfterAStoreError(t *testing.T) {
	h := storeHistory(t)
	reader := New(h.store, "c").HistoryReader(h.log)
	h.store.Inject(storetest.Rule{Key: h.keys["page1"], Mode: storetest.Fail, Times: 1})
	if _, err := reader.Read(t.Context()); !errors.Is(err, storetest.ErrInjected) {
		t.Fatalf("a failed request is not a lost page, but the error is %v", err)
	}
	h.store.Inject(storetest.Rule{Key: h.keys["page0"], Mode: storetest.Fail})
	history, err := reader.Read(t.Context())
	if err != nil || len(history.Ranges) != 6 {
		t.Errorf("the second call finds %d objects: %v", len(history.Ranges), err)
	}
}

func TestACorruptDownloadLosesNothing(t *testing.T) {
	for _, faults := range []int{0, 1} {
		h := storeHistory(t)
		if faults > 0 { // the rebuild reads the footers
			h.must(h.store.Delete(t.Context(), h.keys["root"]))
		}
		before := h.store.Count(storetest.Get)
		h.wantLost()
		for i := range h.store.Count(storetest.Get) - before {
			heal := h.store.Inject(storetest.CorruptDownload(i))
			if history := h.wantLost(); len(history.Faults) > faults {
				t.Errorf("download %d: %v", i, history.Faults)
			}
			heal()
		}
	}
}
