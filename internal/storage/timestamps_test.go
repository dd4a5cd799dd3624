package storage

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

// claiming returns a batch with one record of n zeros at a time, whose header claims that a record is an hour younger.
func claiming(t *testing.T, at int64, n int) record.Batch {
	t.Helper()
	b := record.NewBuilder()
	b.Codec = record.Gzip
	b.Add(at, nil, make([]byte, n))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	batch.SetMaxTimestamp(at + time.Hour.Milliseconds())
	if err := batch.CheckProduced(record.Limits{MaxBytes: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	return batch
}

// TestATimeThatNoRecordHas: the greatest timestamp of a header is the producer's claim. A search does not open every batch for it, and
// its answer lies before whatever has the time.
func TestATimeThatNoRecordHas(t *testing.T) {
	l := createLog(t, memDirectory(t, vfstest.NewMem()), "a", LogOptions{SegmentBytes: 100_000})
	const n, holds, at = 20, 30 << 20, 1_700_000_000_000
	bomb := claiming(t, at, holds)
	for range n {
		mustAppend(t, l, 0, append(record.Batch(nil), bomb...))
	}
	if l.Segments() < 2 {
		t.Fatal("one segment")
	}
	began := time.Now()
	made := alloctest.Bytes(func() {
		found, err := l.OffsetForTime(at + 1)
		if want := (TimestampOffset{Offset: maxWasted, Timestamp: at + time.Hour.Milliseconds()}); err != nil || found != want {
			t.Errorf("%+v, %v, want %+v", found, err, want)
		}
	})
	if made > 4*record.MaxDecompressed {
		t.Errorf("one search in a log of %d bytes took %v and %d MiB of memory", l.Size(), time.Since(began).Round(time.Millisecond), made>>20)
	}
}

// TestSearchesEnd: searches wait for one another to open batches, and end when the directory is to be closed.
func TestSearchesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := memDirectory(t, vfstest.NewMem())
		l := createLog(t, d, "a", LogOptions{})
		mustAppend(t, l, 0, claiming(t, 1000, 10))
		for range openedAtOnce {
			if err := d.searches.begin(); err != nil {
				t.Fatal(err)
			}
		}
		ended := make(chan error, 1)
		go func() {
			_, err := l.OffsetForTime(1000)
			ended <- err
		}()
		synctest.Wait()
		if len(ended) > 0 {
			t.Fatalf("a search did not wait: %v", <-ended)
		}
		d.EndSearches()
		if err := <-ended; !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		d.searches.done()
		if _, err := l.OffsetForTime(1000); !errors.Is(err, ErrClosed) {
			t.Errorf("a later search: %v", err)
		}
	})
}

// TestTimesEqualAScan: look-ups by time find what a walk over all records does, whatever has become of the log: its start may lie in a
// batch, behind the record that the header has its greatest timestamp from.
func TestTimesEqualAScan(t *testing.T) {
	const epoch = 1_700_000_000_000
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 7))
		now := clock.NewManual(epoch)
		o := LogOptions{SegmentBytes: 1500, IndexIntervalBytes: 100, Compacted: rng.IntN(2) == 0, LogAppendTime: rng.IntN(4) == 0}
		d := memDirectory(t, vfstest.NewMem(), func(d *DirectoryOptions) { d.Clock = now })
		l := createLog(t, d, "a", o)
		doubted := rng.IntN(3) == 0 && !o.LogAppendTime // headers are as earlier versions have left them
		for range 60 {
			switch n := rng.IntN(8); {
			case n < 6:
				b := record.NewBuilder()
				for range 1 + rng.IntN(5) {
					b.Add(epoch+int64(rng.IntN(1500)), fmt.Append(nil, rng.IntN(8)), make([]byte, rng.IntN(100)))
				}
				batch, err := b.Build()
				if err != nil {
					t.Fatal(err)
				}
				if doubted {
					leaveOutTimes(rng, batch)
				}
				mustAppend(t, l, 0, batch)
				now.Add(100 * time.Millisecond)
			case n == 6:
				if err := l.TrimBefore(l.Start() + rng.Int64N(l.End()-l.Start()+1)); err != nil {
					t.Fatal(err)
				}
			default:
				mustFlush(t, d)
				d.checkpoints.pass(context.Background())
				l.SetRetentionBound(l.Flushed())
				d.cleaner.cleanAll(context.Background())
			}
			if doubted && seed%2 == 0 {
				for _, s := range *l.segments.Load() {
					s.headerTimes.Store(0) // as after a restart
				}
			}
			timesEqualAScan(t, l, epoch+int64(rng.IntN(2000)))
		}
		if t.Failed() {
			t.Fatalf("seed %d, %+v", seed, o)
		}
	}
}

// TestTimesOfACopiedLog: a search in batches that were copied from another replica, with the headers that an earlier version has stored there, finds the same
// before a restart and after it. That is so if they come while the index is made, too, and if the index was made for another reason.
func TestTimesOfACopiedLog(t *testing.T) {
	const at = 1_700_000_000_000
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "a", LogOptions{})
	add := func() {
		b := claiming(t, at+l.End(), 10)
		b.SetMaxTimestamp(record.NoTimestamp)
		b.SetBaseOffset(l.End())
		b.SetLeaderEpoch(1)
		if err := l.AppendReplicated([]record.Batch{b}); err != nil {
			t.Fatal(err)
		}
	}
	find := func(when string) {
		t.Helper()
		for i := range l.End() {
			if found, err := l.OffsetForTime(at + i); err != nil || found.Offset != i {
				t.Errorf("%s: the record of time +%d is at %+v, %v", when, i, found, err)
			}
		}
	}
	mustAppend(t, l, 0, makeBatch(batchSpec{timestamp: at}))
	add()
	add()
	find("copied")
	s := l.active()
	x, err := s.makeIndex()
	if err != nil {
		t.Fatal(err)
	}
	add()
	if err := s.replaceIndex(x); err != nil {
		t.Fatal(err)
	}
	find("copied beside a search")
	mustFlush(t, d)
	d = memDirectory(t, fsys.Kill())
	l = d.Log("a", 0)
	l.active().rejectIndex(errors.New("a test"))
	d.checkpoints.pass(t.Context())
	find("after a restart")
}

// leaveOutTimes writes the header's greatest timestamp as clients have: not at all, or (kafkajs) that of some records.
func leaveOutTimes(rng *rand.Rand, b record.Batch) {
	switch rng.IntN(3) {
	case 0:
		b.SetMaxTimestamp(record.NoTimestamp)
	case 1:
		copy(b[51:57], make([]byte, 6)) // epoch and sequence 0
		b.SetMaxTimestamp(b.BaseTimestamp())
	}
}

// TestRetentionDoubtsHeaders: segments of earlier versions with wrong times in the headers are kept as long as their records
// are young.
func TestRetentionDoubtsHeaders(t *testing.T) {
	const day = int64(24 * time.Hour / time.Millisecond)
	now := time.Now().UnixMilli() // the files' times are of this clock
	for _, c := range []struct {
		name    string
		most    int64 // in the header
		records []int64
		kept    bool
		first   int // 1: without an old record whose header is right
	}{
		{"left out", record.NoTimestamp, []int64{now}, true, 0},
		{"the last one's", now - 30*day, []int64{now - 30*day, now, now - 30*day}, true, 0},
		{"records without a time", record.NoTimestamp, []int64{record.NoTimestamp}, true, 0},
		{"left out, and old", record.NoTimestamp, []int64{now - 20*day}, false, 0},
		{"left out in the whole segment, and old", record.NoTimestamp, []int64{now - 20*day}, false, 1},
		{"left out in the whole segment", record.NoTimestamp, []int64{now}, true, 1},
		{"right, and old", now - 20*day, []int64{now - 20*day}, false, 0},
		{"in the future", now + 400*day, []int64{now + 400*day}, true, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfstest.NewMem()
			o := LogOptions{RetentionMillis: 7 * day, SegmentMillis: math.MaxInt64, RetentionBytes: -1}
			d := memDirectory(t, fsys)
			l := createLog(t, d, "a", o)
			for i, times := range [][]int64{{now - 30*day}, c.records}[c.first:] {
				b := record.NewBuilder()
				for _, ts := range times {
					b.Add(ts, nil, []byte("value"))
				}
				batch, err := b.Build()
				if err != nil {
					t.Fatal(err)
				}
				if i+c.first == 1 {
					batch.SetMaxTimestamp(c.most)
				}
				mustAppend(t, l, 0, batch)
			}
			mustFlush(t, d)
			d = memDirectory(t, fsys.Kill())
			l = d.Log("a", 0)
			l.SetOptions(o)
			l.SetRetentionBound(l.End())
			d.retain(context.Background(), now+1000)
			if kept := l.Start() == 0; kept != c.kept {
				t.Errorf("the log begins at offset %d of %d", l.Start(), l.End())
			}
		})
	}
}

// TestRetentionCannotReadRecords: while it is not known how old the records are, they are as young as the last write.
func TestRetentionCannotReadRecords(t *testing.T) {
	const day = int64(24 * time.Hour / time.Millisecond)
	now := time.Now().UnixMilli() // the files' times are of this clock
	mem := vfstest.NewMem()
	o := LogOptions{RetentionMillis: 7 * day}
	d := memDirectory(t, mem)
	l := createLog(t, d, "a", o)
	mustAppend(t, l, 0, makeBatch(batchSpec{records: 1, timestamp: now - 30*day}))
	mustAppend(t, l, 0, makeBatch(batchSpec{records: 1, timestamp: record.NoTimestamp}))
	mustFlush(t, d)
	faults := vfstest.NewFaults(mem.Kill())
	d = memDirectory(t, faults)
	l = d.Log("a", 0)
	l.SetOptions(o)
	l.SetRetentionBound(l.End())
	if _, err := l.active().greatestTimestamp(); err != nil { // which is by the headers
		t.Fatal(err)
	}
	fault := faults.Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "a-0/*.log", Err: syscall.EIO, Times: 1})
	for range 2 {
		d.retain(t.Context(), now+1000)
		if l.Start() != 0 || fault.Fired() != 1 {
			t.Errorf("the log begins at offset %d after %d failed reads", l.Start(), fault.Fired())
		}
	}
	d.retain(t.Context(), now+8*day)
	if l.Start() != 2 {
		t.Errorf("the log begins at offset %d when all of it is old", l.Start())
	}
}

func timesEqualAScan(t *testing.T, l *Log, ts int64) {
	t.Helper()
	batches, err := readAll(l, l.Start())
	if err != nil {
		t.Fatal(err)
	}
	first, greatest := noTimestamp, noTimestamp
	for _, b := range batches {
		for r, err := range b.Records(1 << 20) {
			if err != nil {
				t.Fatal(err)
			}
			at := TimestampOffset{Offset: b.BaseOffset() + int64(r.OffsetDelta), Timestamp: b.Timestamp(r)}
			if at.Offset < l.Start() {
				continue
			}
			if at.Timestamp >= ts && first.Offset < 0 {
				first = at
			}
			if at.Timestamp > greatest.Timestamp {
				greatest = at
			}
		}
	}
	if have, err := l.OffsetForTime(ts); err != nil || have != first {
		t.Errorf("log from %d: time %d is at %+v (%v), a scan finds %+v", l.Start(), ts, have, err, first)
	}
	if have, err := l.MaxTimestampOffset(); err != nil || have != greatest {
		t.Errorf("log from %d: the greatest timestamp is at %+v (%v), a scan finds %+v", l.Start(), have, err, greatest)
	}
}

// If a segment's first batch has its greatest timestamp, the first lookup after a restart scans all of it.
func TestConcurrentLookupsShareOneScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCleanable(t, LogOptions{SegmentBytes: 1 << 30}, CleanerOptions{})
		for range 500 {
			l.put("k=v")
		}
		l.fs.Inject(vfstest.Rule{Ops: vfstest.OpRead, Delay: time.Microsecond})
		reads := func(lookups int) int64 {
			s, before := l.active(), l.fs.Count(vfstest.OpRead)
			s.mu.Lock()
			s.index.maxKnown = false
			s.mu.Unlock()
			var wg sync.WaitGroup
			for range lookups {
				wg.Go(func() {
					if greatest, err := s.greatestTimestamp(); err != nil || greatest.Timestamp != l.clock.NowMillis() {
						t.Errorf("got %+v, error %v", greatest, err)
					}
				})
			}
			wg.Wait()
			return l.fs.Count(vfstest.OpRead) - before
		}
		if one, many := reads(1), reads(20); many > 5*one {
			t.Errorf("one lookup needs %d reads, and 20 need %d", one, many)
		}
	})
}
