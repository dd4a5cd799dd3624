package remote

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// rig is a Reader on a directory store in memory, in fake time.
type rig struct {
	*Reader
	t     *testing.T
	store *storetest.Faults
	names uint64
}

func withReader(t *testing.T, change func(*Options), test func(r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, store: storetest.NewFaults(storetest.NewMem())}
		o := Options{
			Store: objectstore.WithRetries(r.store, 30*time.Second), FS: vfstest.NewMem(), CacheDir: "/cache", CacheBytes: 32 << 20,
			Readers: func() int { return 10 }, BytesPerSecond: func() int64 { return math.MaxInt64 },
			Suspect: func(manifest.Partition, string) {}, AwaitsAdoption: func() bool { return false },
			Memory: memory.New(64 << 20), Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
		}
		if change != nil {
			change(&o)
		}
		var err error
		r.Reader, err = Open(o)
		r.must(err)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _ = r.Run(ctx) })
		defer func() {
			cancel()
			wg.Wait()
			if o.Memory.Used() != 0 || r.diskBytes() != 0 {
				t.Errorf("%d bytes of memory and %d on disk remain", o.Memory.Used(), r.diskBytes())
			}
		}()
		test(r)
	})
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) diskBytes() (n int64) {
	files, _ := r.o.FS.ReadDir(r.o.CacheDir)
	for _, f := range files {
		n += f.Size
	}
	return n
}

// batch returns a batch with one record per timestamp.
func batch(offset int64, size int, timestamps ...int64) record.Batch {
	b := record.NewBuilder()
	b.BaseOffset = offset
	for _, t := range timestamps {
		b.Add(t, nil, make([]byte, size))
	}
	built, _ := b.Build()
	return built
}

// run returns batches of one record each, whose timestamp is its offset.
func run(from, to int64, size int) (batches []record.Batch) {
	for offset := from; offset < to; offset++ {
		batches = append(batches, batch(offset, size, offset))
	}
	return batches
}

func (r *rig) put(kind manifest.Kind, p []byte) metadata.ObjectName {
	r.names++
	name := metadata.ObjectName{Cluster: "c", Version: 1, Nonce: r.names}
	r.must(objectstore.PutBytes(r.t.Context(), r.store, manifest.Partition{}.Key(name, kind), p))
	return name
}

func (r *rig) object(base int64, batches []record.Batch, aborted ...record.AbortedTxn) manifest.Object {
	b := object.NewBuilder(base)
	for _, batch := range batches {
		r.must(b.Add(batch))
	}
	footer, info := b.Finish(aborted)
	return manifest.Object{
		Name: r.put(manifest.KindData, append(slices.Concat(batches...), footer...)), Size: info.Size, IndexSize: info.FooterSize,
		Extent: manifest.Extent{Start: base, End: info.End, Bytes: b.Size(), MaxTimestamp: info.MaxTimestamp},
	}
}

// log stores a manifest with pages of a number of objects.
func (r *rig) log(perPage int, objects ...manifest.Object) replica.RemoteLog {
	var root manifest.Root
	for ; len(objects) > perPage; objects = objects[perPage:] {
		page := objects[:perPage]
		root.Pages = append(root.Pages, manifest.NewPage(r.put(manifest.KindPage, manifest.EncodePage(page)), page))
	}
	root.Tail = objects
	e := root.Extent()
	return replica.RemoteLog{Topic: "t", LocalStart: e.End, Pointer: metadata.TierPointer{
		Manifest: r.put(manifest.KindRoot, root.Encode()), End: e.End, MaxTimestamp: e.MaxTimestamp,
	}}
}

// read repeats a read whenever it is woken. A lost wakeup is an error.
func (r *rig) read(l replica.RemoteLog, q replica.RemoteRead) (p []byte, next int64, err error) {
	woken := make(chan struct{}, 8)
	q.Wake = func() { woken <- struct{}{} }
	for {
		s, _, err := r.Read(l, q)
		if err == nil {
			defer s.Release()
			p, err = s.ReadBytes(nil)
		}
		if !errors.Is(err, replica.ErrDownloading) {
			return p, s.Next, err
		}
		select {
		case <-woken:
		case <-time.After(10 * time.Minute):
			return nil, 0, err
		}
	}
}

func at(offset int64) replica.RemoteRead {
	return replica.RemoteRead{From: offset, Below: math.MaxInt64, MinOne: true}
}

// readAll reads a log batch by batch, and returns how long that took.
func (r *rig) readAll(l replica.RemoteLog, pause time.Duration) time.Duration {
	began := time.Now()
	for offset := int64(0); offset < l.Pointer.End; offset++ {
		if p, _, err := r.read(l, at(offset)); err != nil || record.Batch(p).BaseOffset() != offset {
			r.t.Errorf("offset %d: %v", offset, err)
			break
		}
		if n := r.diskBytes(); n > r.o.CacheBytes {
			r.t.Errorf("the cache has %d bytes", n)
			break
		}
		time.Sleep(pause)
	}
	return time.Since(began)
}
