package tier

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// crowded also lists generated objects of a deleted partition, and measures the heap at the end of each such listing.
type crowded struct {
	objectstore.Store
	objects int64
	peak    int64
}

func (s *crowded) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	id := manifest.Partition{Topic: metadata.ID{2}}
	if !strings.HasPrefix(id.Prefix("c"), prefix) {
		return s.Store.List(ctx, prefix)
	}
	return func(yield func(objectstore.Info, error) bool) {
		for version := range s.objects {
			yield(objectstore.Info{Key: id.Key(metadata.ObjectName{Cluster: "c", Version: version}, manifest.KindData)}, nil)
		}
		s.peak = max(s.peak, liveHeap())
	}
}

func TestASweepStaysWithinItsMemory(t *testing.T) {
	const limit = 512 << 10
	store := &crowded{Store: storetest.NewMem(), objects: 6000}
	m := newLeader(store).m
	m.o.SweepBytes = limit
	s, before := &sweeper{m: m}, liveHeap()
	must(t, s.sweep(t.Context()))
	if used := max(store.peak, liveHeap()) - before; used > limit || len(s.garbage.hashes) == 0 {
		t.Errorf("the sweep has used %d bytes, and remembers %d keys", used, len(s.garbage.hashes))
	}
}

func TestSweepsWithLittleMemoryDeleteAllGarbage(t *testing.T) {
	v := viewOf(newLeader(storetest.NewMem()))
	v.m.o.Logger, v.m.o.SweepBytes = slog.New(slog.DiscardHandler), 4*listedBytes
	_, remembered := v.m.sweepLimits()
	var objects []manifest.Object
	for offset := range int64(5) {
		o, _ := putBatches(t, v, offset, 1, v.epoch)
		objects = append(objects, o)
	}
	commitAll(t, v, objects...)
	stored := func() []string {
		keys, err := v.m.list(t.Context(), v.id.Prefix("c"))
		must(t, err)
		return slices.Sorted(slices.Values(keys))
	}
	want := stored()
	for range remembered + 3 {
		putBatches(t, v, 0, 1, v.epoch)
	}
	s, all := &sweeper{m: v.m}, stored()
	must(t, s.sweep(t.Context()))
	if got := stored(); !slices.Equal(got, all) {
		t.Errorf("the first sweep has left %d of %d objects", len(got), len(all))
	}
	for range 2 {
		must(t, s.sweep(t.Context()))
	}
	if got := stored(); !slices.Equal(got, want) {
		t.Errorf("%q remain, want %q", got, want)
	}
}
