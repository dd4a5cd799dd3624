package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

const latency = 50 * time.Millisecond

var slow = storetest.Rule{Ops: storetest.Get, Mode: storetest.Slow, Delay: latency}

// randomLog has gaps, batches of many sizes, and unordered timestamps.
func (r *rig) randomLog(random *rand.Rand) (replica.RemoteLog, []record.Batch) {
	var all []record.Batch
	var objects []manifest.Object
	for next := int64(0); len(objects) < 7; {
		base, first := next, len(all)
		for range 30 {
			b := batch(next+random.Int64N(3), 1<<random.IntN(16), random.Int64N(999), random.Int64N(999), random.Int64N(999))
			all, next = append(all, b), b.LastOffset()+1
		}
		objects = append(objects, r.object(base, all[first:]))
	}
	return r.log(2, objects...), all
}

func TestReadsMatchTheLog(t *testing.T) {
	withReader(t, nil, func(r *rig) {
		random := rand.New(rand.NewPCG(1, 1))
		l, all := r.randomLog(random)
		for from := range l.Pointer.End {
			q := replica.RemoteRead{From: from, Below: from + 1 + random.Int64N(60), MaxBytes: 1 << random.IntN(20), MinOne: random.IntN(2) == 0}
			got, next, err := r.read(l, q)
			r.must(err)
			x, err := r.polling(l, nil).objectAt(from)
			r.must(err)
			below := min(q.Below, x.blockAt(from, r.blockBytes).offsets().End)
			var want []byte
			var wantNext int64
			for _, b := range all {
				if b.LastOffset() < from {
					continue
				}
				if b.LastOffset() >= below || len(want)+len(b) > q.MaxBytes && (want != nil || !q.MinOne) {
					break
				}
				want, wantNext = append(want, b...), b.LastOffset()+1
			}
			if !bytes.Equal(got, want) || next != wantNext {
				r.t.Fatalf("%+v: %d bytes up to %d, want %d up to %d", q, len(got), next, len(want), wantNext)
			}
		}
	})
}

func TestSearchesMatchTheLog(t *testing.T) {
	withReader(t, nil, func(r *rig) {
		random := rand.New(rand.NewPCG(2, 2))
		l, all := r.randomLog(random)
		timestamps := slices.Repeat([]int64{-1}, int(l.Pointer.End))
		for _, b := range all {
			for rec := range b.Records(record.MaxDecompressed) {
				timestamps[b.BaseOffset()+int64(rec.OffsetDelta)] = b.Timestamp(rec)
			}
		}
		for ; l.Start < l.Pointer.End; l.Start++ {
			if got, err := r.MaxTimestamp(r.t.Context(), l); err != nil || got != slices.Max(timestamps[l.Start:]) {
				r.t.Fatalf("from %d: maximum %d, %v", l.Start, got, err)
			}
			target := 900 + random.Int64N(105)
			want := int64(slices.IndexFunc(timestamps[l.Start:], func(t int64) bool { return t >= target }))
			if want >= 0 {
				want += l.Start
			}
			if got, err := r.OffsetForTime(r.t.Context(), l, target); err != nil || got.Offset != want {
				r.t.Fatalf("time %d from %d: %+v, %v; want offset %d", target, l.Start, got, err, want)
			}
		}
	})
}

func TestColdSeekAmong100000ObjectsTakesFourRequests(t *testing.T) {
	withReader(t, nil, func(r *rig) {
		const target = 54_321 * 100
		real := r.object(target, run(target, target+100, 10_000))
		objects := slices.Repeat([]manifest.Object{real}, 100_000)
		for i := range int64(len(objects)) {
			objects[i].Start, objects[i].End, objects[i].MaxTimestamp = i*100, i*100+100, i*100+99
		}
		l := r.log(manifest.PageObjects, objects...)
		r.store.Inject(slow)
		began := time.Now()
		_, _, err := r.read(l, at(target+30))
		took := time.Since(began)
		time.Sleep(10 * time.Minute)
		if n := r.store.Count(storetest.Get); err != nil || took != 4*latency || n != 4+1 {
			r.t.Errorf("the seek took %v and %d requests, with read-ahead: %v", took, n, err)
		}
		if r.values.Size() != 0 || r.diskBytes() != 0 {
			r.t.Errorf("idle caches have %d and %d bytes", r.values.Size(), r.diskBytes())
		}
		found, err := r.OffsetForTime(r.t.Context(), l, target+30)
		if n := r.store.Count(storetest.Get) - 5; found.Offset != target+30 || n != 4 {
			r.t.Errorf("the search found %+v with %d requests: %v", found, n, err)
		}
	})
}

func TestReadersShareADownloadThatOutlivesThem(t *testing.T) {
	withReader(t, nil, func(r *rig) {
		l := r.log(1, r.object(0, run(0, 50, 10)))
		r.store.Inject(slow)
		for range 3 { // the root, the footer and the block
			for offset := range int64(50) {
				if _, _, err := r.Read(l, at(offset)); !errors.Is(err, replica.ErrDownloading) {
					r.t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
		}
		if took, n := r.readAll(l, 0), r.store.Count(storetest.Get); took != 0 || n != 3 {
			r.t.Errorf("%d requests, and a further wait of %v", n, took)
		}
	})
}

func TestReadAheadHidesLatency(t *testing.T) {
	withReader(t, nil, func(r *rig) {
		const blocks = 48
		var objects []manifest.Object
		for base := int64(0); base < blocks; base += 16 {
			objects = append(objects, r.object(base, run(base, base+16, int(r.blockBytes))))
		}
		l := r.log(9, objects...)
		r.store.Inject(slow)
		if took := r.readAll(l, 0); took > (4+blocks/aheadBlocks)*latency {
			r.t.Errorf("%d blocks took %v", blocks, took)
		}
		if n := r.diskBytes() / r.blockBytes; n > blocks/3 {
			r.t.Errorf("the scan has left %d blocks in the cache", n)
		}
	})
}

// The cache has room for 16 blocks, and the readers pause between their reads.
func Test200ColdReadersProgressInABoundedCache(t *testing.T) {
	withReader(t, func(o *Options) { o.CacheBytes = 1 << 20 }, func(r *rig) {
		batches := run(0, 12, 16_000)
		var logs []replica.RemoteLog
		for range 200 {
			logs = append(logs, r.log(1, r.object(0, batches)))
		}
		r.store.Inject(slow)
		var wg sync.WaitGroup
		for _, l := range logs {
			wg.Go(func() {
				if took := r.readAll(l, 100*time.Millisecond); took > 30*time.Second {
					r.t.Errorf("a reader took %v", took)
				}
			})
		}
		wg.Wait()
		if read, stored := r.store.Bytes(storetest.Get), r.store.Bytes(storetest.Put); read > stored*5/4 {
			r.t.Errorf("downloaded %d bytes to read %d", read, stored)
		}
	})
}

func TestFetchQuotaPacesDownloads(t *testing.T) {
	withReader(t, func(o *Options) { o.BytesPerSecond = func() int64 { return 100_000 } }, func(r *rig) {
		if took := r.readAll(r.log(1, r.object(0, run(0, 40, 100_000))), 0); took < 35*time.Second || took > 41*time.Second {
			r.t.Errorf("4 MB at 100 kB/s took %v", took)
		}
	})
}

func TestFailuresNameTheirCauseAndHeal(t *testing.T) {
	put := func(r *rig, key string, p []byte) { r.must(objectstore.PutBytes(r.t.Context(), r.store, key, p)) }
	for cause, inject := range map[string]func(r *rig, key string, p []byte){
		"truncated":      func(r *rig, key string, p []byte) { put(r, key, p[:len(p)/2]) },
		"does not exist": func(r *rig, key string, _ []byte) { r.must(r.store.Delete(r.t.Context(), key)) },
		"CRC-32C":        func(r *rig, key string, p []byte) { put(r, key, append([]byte{1}, p[1:]...)) },
		"denied access": func(r *rig, key string, _ []byte) {
			r.store.Inject(storetest.Rule{Ops: storetest.Get, Key: key, Mode: storetest.Fail, Err: objectstore.ErrDenied})
		},
		"is archived": func(r *rig, key string, _ []byte) {
			r.store.Inject(storetest.Rule{Ops: storetest.Get, Key: key, Mode: storetest.Fail, Err: objectstore.ErrArchived})
		},
		"did not respond within 30s": func(r *rig, key string, _ []byte) {
			r.store.Inject(storetest.Rule{Ops: storetest.Get, Key: key, Mode: storetest.Hang})
		},
	} {
		t.Run(cause, func(t *testing.T) {
			withReader(t, nil, func(r *rig) {
				o := r.object(0, run(0, 3, 40_000))
				l, key := r.log(1, o), manifest.Partition{}.Key(o.Name, manifest.KindData)
				intact, err := objectstore.ReadAll(r.t.Context(), r.store, key, o.Size)
				r.must(err)
				inject(r, key, intact)
				for range 100 {
					if _, _, err := r.read(l, at(0)); err == nil || !strings.Contains(err.Error(), cause) || !strings.Contains(err.Error(), key) {
						r.t.Fatalf("error: %v", err)
					}
				}
				if p, n := r.Problems(), r.store.Count(storetest.Get); len(p) != 1 || p[0].Kind != problem.ObjectStore ||
					!strings.Contains(p[0].Detail, cause) || n > 7 {
					r.t.Errorf("after %d requests: %+v", n, p)
				}
				lost := cause == "truncated" || cause == "does not exist" || cause == "CRC-32C"
				if p := r.Problems(); strings.Contains(fmt.Sprint(p), "topic truncate") != lost {
					r.t.Errorf("wrong advice: %+v", p)
				}
				if _, _, err := r.read(l, at(1)); cause == "CRC-32C" && err != nil {
					r.t.Errorf("an intact chunk in the same block: %v", err)
				}
				r.store.Heal()
				put(r, key, intact)
				time.Sleep(time.Second)
				_, _, _ = r.read(l, at(0)) // starts the next attempt
				synctest.Wait()
				if r.readAll(l, 0); len(r.Problems()) > 0 {
					r.t.Errorf("after the repair: %+v", r.Problems())
				}
			})
		})
	}
}

func TestAnUnwritableCacheIsReported(t *testing.T) {
	withReader(t, nil, func(r *rig) {
		obstacle, err := r.o.FS.Create(r.o.CacheDir)
		r.must(err)
		r.must(obstacle.Close())
		_, _, err = r.read(r.log(1, r.object(0, run(0, 1, 100))), at(0))
		if p := r.Problems(); err == nil || len(p) != 1 || !strings.Contains(p[0].Detail, "local cache") {
			r.t.Errorf("error %v, problems %+v", err, p)
		}
	})
}

func TestBatchTimestampSkipsAbortedRecordsAndOutlivesItsCaller(t *testing.T) {
	withReader(t, nil, func(r *rig) {
		b := record.NewBuilder()
		b.ProducerID, b.Transactional = 7, true
		b.Add(100, nil, nil)
		aborted, _ := b.Build()
		marker := record.NewMarker(7, 0, record.Marker{}, 200)
		marker.SetBaseOffset(1)
		txn := record.AbortedTxn{ProducerID: 7}
		l := r.log(9, r.object(0, []record.Batch{aborted}, txn), r.object(1, []record.Batch{marker, record.Empty(2, 2, 0), batch(3, 1, 300)}, txn))
		r.store.Inject(slow)
		done, cancel := context.WithCancel(r.t.Context())
		cancel()
		for scrape := range 9 {
			if timestamp, found, err := r.BatchTimestamp(done, l, 0); scrape >= 2 && (!found || timestamp != 300) {
				r.t.Fatalf("scrape %d: %d, %v", scrape, timestamp, err)
			}
			time.Sleep(time.Minute)
		}
		if n := r.store.Count(storetest.Get); n != 5 {
			r.t.Errorf("%d requests", n)
		}
	})
}

func TestCommittedReadsListAbortedTransactions(t *testing.T) {
	withReader(t, nil, func(r *rig) {
		txn, marker := record.AbortedTxn{ProducerID: 7, First: 1}, record.NewMarker(7, 0, record.Marker{}, 0)
		marker.SetBaseOffset(4)
		l := r.log(9, r.object(0, run(0, 2, 1), txn), r.object(2, run(2, 4, 1), txn), r.object(4, []record.Batch{marker, batch(5, 1, 0)}, txn))
		r.readAll(l, 0)
		for offset := range l.Pointer.End {
			q := at(offset)
			q.Committed = true
			s, aborted, err := r.Read(l, q)
			if s.Release(); err != nil || slices.Contains(aborted, txn) != (1 <= offset && offset <= 4) {
				r.t.Errorf("offset %d: %v, %v", offset, aborted, err)
			}
		}
	})
}

func TestAnObjectThatIsMissingBeforeAnAdoptionIsNoLoss(t *testing.T) {
	for _, adopting := range []bool{false, true} {
		withReader(t, func(o *Options) { o.AwaitsAdoption = func() bool { return !adopting } }, func(r *rig) {
			l := r.log(1, r.object(0, run(0, 1, 10)))
			l.Pointer.Adopting = adopting
			r.store.Inject(storetest.Rule{Ops: storetest.Get, Mode: storetest.Fail, Err: objectstore.ErrNotFound})
			_, _, err := r.read(l, at(0))
			if text := fmt.Sprint(r.Problems()); !strings.Contains(text, "may be intact") || strings.Contains(text, "topic truncate") {
				r.t.Errorf("adopting %t: after the error %v: %s", adopting, err, text)
			}
		})
	}
}

func TestARepairWithdrawsOnlyTheReportsOfItsObjects(t *testing.T) {
	for cause, remaining := range map[error]int{objectstore.ErrNotFound: 0, objectstore.ErrArchived: 1, objectstore.ErrDenied: 1} {
		withReader(t, nil, func(r *rig) {
			l := r.log(1, r.object(0, run(0, 1, 10)))
			r.store.Inject(storetest.Rule{Ops: storetest.Get, Mode: storetest.Fail, Err: cause})
			_, _, err := r.read(l, at(0))
			r.Repaired(manifest.Partition{Index: 1})
			if p := r.Problems(); len(p) != 1 {
				r.t.Errorf("after the error %v and the repair of another partition: %+v", err, p)
			}
			r.Repaired(manifest.Partition{})
			if p := r.Problems(); len(p) != remaining {
				r.t.Errorf("after the error %v and a repair: %+v", err, p)
			}
		})
	}
}

func TestACorruptDownloadIsReportedAsNoLoss(t *testing.T) {
	for i := range int64(4) { // the root, the page, the footer and the block
		withReader(t, nil, func(r *rig) {
			l := r.log(1, r.object(0, run(0, 3, 40_000)))
			r.store.Inject(storetest.CorruptDownload(i))
			if _, _, err := r.read(l, at(0)); err != nil && !errors.Is(err, objectstore.ErrUnreliable) {
				r.t.Errorf("download %d: %v", i, err)
			}
			if p := r.Problems(); strings.Contains(fmt.Sprint(p), "topic truncate") {
				r.t.Errorf("download %d: %+v", i, p)
			}
			wait.For(r.t, "the records", func() error {
				_, _, err := r.read(l, at(0))
				return err
			})
		})
	}
}
