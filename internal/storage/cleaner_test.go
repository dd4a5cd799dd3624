package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
)

// cleanable is a compacted log whose segments hold a few batches each, with helpers for the tests.
type cleanable struct {
	*Log
	t     *testing.T
	clock *clock.Manual
	fs    *vfstest.Faults
	mem   *vfstest.Mem
	epoch int32 // of the leader that appends
}

func newCleanable(t *testing.T, o LogOptions, c CleanerOptions, change ...func(*DirectoryOptions)) *cleanable {
	t.Helper()
	mem := vfstest.NewMem()
	faults := vfstest.NewFaults(mem)
	l := newCleanableOn(t, faults, o, c, change...)
	l.mem, l.fs = mem, faults
	return l
}

func newCleanableOn(t *testing.T, fsys vfs.FS, o LogOptions, c CleanerOptions, change ...func(*DirectoryOptions)) *cleanable {
	t.Helper()
	l := &cleanable{t: t, clock: clock.NewManual(1_700_000_000_000)}
	d := memDirectory(t, fsys, append(change, func(d *DirectoryOptions) { d.Clock, d.Cleaner = l.clock, c })...)
	o.Compacted, o.IndexIntervalBytes = true, 100
	if o.SegmentBytes == 0 {
		o.SegmentBytes = 400
	}
	l.Log = createLog(t, d, "a", o)
	return l
}

// put appends a batch of records "key=value", of which one without a value is a tombstone; a number in front is its producer.
func (l *cleanable) put(records ...string) {
	l.t.Helper()
	l.batch(func(*record.Builder) {}, records...)
}

func (l *cleanable) batch(change func(*record.Builder), records ...string) {
	l.t.Helper()
	b := record.NewBuilder()
	change(b)
	for _, r := range records {
		key, value, there := strings.Cut(r, "=")
		if there {
			b.Add(l.clock.NowMillis(), []byte(key), append([]byte(value), make([]byte, 40)...))
		} else {
			b.Add(l.clock.NowMillis(), []byte(key), nil)
		}
	}
	batch, err := b.Build()
	if err != nil {
		l.t.Fatal(err)
	}
	mustAppend(l.t, l.Log, l.epoch, batch)
}

// marker ends a transaction.
func (l *cleanable) marker(pid int64, commit bool) {
	l.t.Helper()
	kind := byte(0)
	if commit {
		kind = 1
	}
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.Transactional, b.Control = pid, 0, true, true
	b.Add(l.clock.NowMillis(), []byte{0, 0, 0, kind}, []byte{0, 0, 0, 0, 0, 1})
	batch, err := b.Build()
	if err != nil {
		l.t.Fatal(err)
	}
	mustAppend(l.t, l.Log, l.epoch, batch)
}

// clean makes all records durable, begins a new segment, and cleans.
func (l *cleanable) clean() {
	l.t.Helper()
	l.seal()
	l.dir.cleaner.cleanAll(context.Background())
	if err := l.Err(); err != nil {
		l.t.Fatal(err)
	}
}

// seal makes all durable, in segments that may be cleaned.
func (l *cleanable) seal() {
	l.t.Helper()
	l.mu.Lock()
	if err := l.rollLocked(l.End(), l.clock.NowMillis()); err != nil {
		l.t.Fatal(err)
	}
	l.mu.Unlock()
	mustAppend(l.t, l.Log, l.epoch, simpleBatch(1, 8)) // the active segment; wants skips its record, which has no key
	mustFlush(l.t, l.dir)
	l.dir.checkpoints.pass(context.Background())
	l.SetRetentionBound(l.Flushed())
}

// wants compares the records below the active segment with "offset key=value ...".
func (l *cleanable) wants(want string) {
	l.t.Helper()
	batches, err := readAll(l.Log, l.Start())
	if err != nil {
		l.t.Fatal(err)
	}
	var have []string
	for _, b := range batches {
		if b.Count() > 0 && b.IsControl() {
			have = append(have, fmt.Sprintf("%d marker", b.BaseOffset()))
			continue
		}
		for r, err := range b.Records(1 << 20) {
			if err != nil {
				l.t.Fatal(err)
			}
			if r.Key == nil {
				continue
			}
			text := fmt.Sprintf("%d %s", b.BaseOffset()+int64(r.OffsetDelta), r.Key)
			if r.Value != nil {
				text += "=" + strings.TrimRight(string(r.Value), "\x00")
			}
			have = append(have, text)
		}
	}
	if got := strings.Join(have, ", "); got != want {
		l.t.Errorf("have %s\nwant %s", got, want)
	}
}

func TestCleaningKeepsTheLastOfEachKey(t *testing.T) {
	l := newCleanable(t, LogOptions{DeleteRetentionMillis: 1000}, CleanerOptions{})
	l.put("a=1", "b=1", "c=1")
	l.put("a=2")
	l.put("b", "d=1")
	l.put("a=3")
	l.clean()
	l.wants("2 c=1, 4 b, 5 d=1, 6 a=3")
	if n := l.Segments(); n != 2 {
		t.Errorf("%d segments: those that were cleaned should be one", n)
	}
	// A tombstone stays delete.retention.ms from when it was cleaned first, and no longer.
	l.clock.Add(999 * time.Millisecond)
	l.put("e=1")
	l.clean()
	l.wants("2 c=1, 4 b, 5 d=1, 6 a=3, 8 e=1")
	l.clock.Add(time.Millisecond)
	l.put("c=2")
	l.clean()
	l.wants("5 d=1, 6 a=3, 8 e=1, 10 c=2")
	if err := indexesEqualScan(l.Log); err != nil {
		t.Error(err)
	}
}

// Segments become one only if an index can name all positions in it, also with the greatest segment.bytes.
func TestCleanedSegmentsFitTheirIndex(t *testing.T) {
	const last = 1 << 20
	l := newCleanable(t, LogOptions{SegmentBytes: math.MaxInt32}, CleanerOptions{})
	written, next := newSegment(l.Log, 0), newSegment(l.Log, 10)
	r := &cleaning{
		cleaner: &l.dir.cleaner,
		plan:    &cleaningPlan{options: l.Options(), segments: []*logSegment{newSegment(l.Log, 0), next}, bases: []int64{0, 10, 20}},
		pass:    compaction.New(compaction.Options{To: 20}),
	}
	for _, spare := range []int64{-1, 0} {
		written.size, next.size = 1<<30, (math.MaxInt32-1<<30)/3*2-last-2*spare
		if got := r.fits(written, last, 0, 1); got != (spare == 0) {
			t.Errorf("with %d bytes to spare: %v", spare, got)
		}
	}
}

// With cleanup.policy=compact,delete records go by their age, however often the log is cleaned meanwhile.
func TestRetentionOfCleanedSegments(t *testing.T) {
	const hour = int64(time.Hour / time.Millisecond)
	l := newCleanable(t, LogOptions{SegmentBytes: 1 << 20, SegmentMillis: 2 * hour, RetentionMillis: 20 * hour}, CleanerOptions{})
	most := 0
	for i := range int64(100) {
		l.put(fmt.Sprintf("k%d=1", i), "a=1")
		l.clock.Add(time.Hour)
		mustFlush(t, l.dir)
		l.dir.checkpoints.pass(t.Context())
		l.SetRetentionBound(l.Flushed())
		l.dir.cleaner.cleanAll(t.Context())
		l.dir.retain(t.Context(), l.clock.NowMillis())
		if oldest := l.Start() / 2; i-oldest > 30 {
			t.Fatalf("after %d hours there are records of hour %d", i, oldest)
		}
		most = max(most, l.Segments())
	}
	if most > 10 {
		t.Errorf("%d segments", most)
	}
}

func TestZeroRetentionLimitsTheAgeOfMergedSegments(t *testing.T) {
	for retention, want := range map[int64]int{-1: 2, RetainNothing: 6} {
		l := newCleanable(t, LogOptions{SegmentBytes: 1 << 20, SegmentMillis: 1000, RetentionMillis: retention}, CleanerOptions{})
		for i := range 5 {
			l.put(fmt.Sprintf("k%d=1", i), "a=1")
			l.clock.Add(time.Hour)
		}
		l.put("a=2")
		mustFlush(t, l.dir)
		l.dir.checkpoints.pass(t.Context())
		l.SetRetentionBound(l.Flushed())
		l.dir.cleaner.cleanAll(t.Context())
		if got := l.Segments(); l.CleanPoint() == 0 || got != want {
			t.Errorf("retention %d: %d segments below the clean point %d, want %d", retention, got, l.CleanPoint(), want)
		}
	}
}

// A segment that is as large as an index allows must not grow: its tombstones get their horizon in a pass that has room for it.
func TestAFullSegmentIsCleaned(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: math.MaxInt32}, CleanerOptions{})
	builder := record.NewBuilder()
	for key := range 100 {
		builder.Add(l.clock.NowMillis(), fmt.Append(nil, key), nil)
	}
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	size := int64(len(b))
	for _, tt := range []struct {
		name         string
		room, unread int64
		horizon      bool
	}{
		{"room to grow", 2 * size, 0, true},
		{"room for the batch as it is", size, 0, false},
		{"room that later batches need", 2 * size, size, false},
	} {
		r := &cleaning{cleaner: &l.dir.cleaner, log: l.Log, plan: &cleaningPlan{options: l.Options()}}
		r.unread = tt.unread
		r.pass = compaction.New(compaction.Options{
			To: 100, Now: l.clock.NowMillis(), DeleteRetention: 24 * time.Hour.Milliseconds(), MapBytes: 1 << 20, LoadFactor: 0.9,
			Needed: func(record.Batch) bool { return false },
		})
		s := newSegment(l.Log, 0)
		s.size = math.MaxInt32 - tt.room
		if err := r.take(s, s, b, false); err != nil {
			t.Errorf("%s: %v", tt.name, err)
		} else if left := record.Batch(r.out); left.Count() != 100 || left.HasDeleteHorizon() != tt.horizon {
			t.Errorf("%s: %d records are left, with a horizon: %v", tt.name, left.Count(), left.HasDeleteHorizon())
		}
	}
}

// Records without a time are as old as the last write of their segment. The cleaner does not make them young again.
func TestCleaningKeepsTheTimeOfTheLastWrite(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	l.put("a=1", "b=1")
	l.put("a=2")
	l.seal()
	first := func() *logSegment { return (*l.segments.Load())[0] }
	written := time.UnixMilli(1_600_000_000_000)
	if err := l.mem.SetModTime(first().path(logSuffix), written); err != nil {
		t.Fatal(err)
	}
	l.dir.cleaner.cleanAll(t.Context())
	l.wants("1 b=1, 2 a=2")
	if got := time.UnixMilli(first().written()); !got.Equal(written) {
		t.Errorf("written at %v, want %v", got, written)
	}
}

// A read from a hole begins with the next batch after it; a search by time finds the next record after it.
func TestReadingCleanedSegments(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	var times []int64
	for i := range 40 {
		times = append(times, l.clock.NowMillis())
		l.put(fmt.Sprintf("k%d=%d", i%7, i))
		l.clock.Add(time.Second)
	}
	held, err := l.Read(0, l.End(), 1<<20, true)
	if err != nil {
		t.Fatal(err)
	}
	before, err := held.ReadBytes(nil)
	if err != nil {
		t.Fatal(err)
	}
	l.clean()
	l.dir.sweepUp()
	after, err := held.ReadBytes(nil)
	held.Release()
	if err != nil || string(after) != string(before) {
		t.Errorf("a reader that held a segment reads other bytes now: %v", err)
	}
	for from := range int64(40) {
		batches, err := readAll(l.Log, from)
		if err != nil {
			t.Fatal(err)
		}
		if last := batches[0].LastOffset(); last < from {
			t.Errorf("read from %d begins with the batch that ends with %d", from, last)
		}
		batches = slices.DeleteFunc(batches, func(b record.Batch) bool { return b.Count() == 0 })
		if last := batches[0].LastOffset(); last != max(from, 33) {
			t.Errorf("read from %d gives the records of the batch that ends with %d", from, last)
		}
		found, err := l.OffsetForTime(times[from])
		if err != nil || found.Offset != max(from, 33) || found.Timestamp != times[max(from, 33)] {
			t.Errorf("offset for the time of %d: %+v, %v", from, found, err)
		}
	}
	if found, err := l.MaxTimestampOffset(); err != nil || found.Offset != 39 {
		t.Errorf("greatest timestamp: %+v, %v", found, err)
	}
}

func TestWhatIsCleanedWhen(t *testing.T) {
	fill := func(l *cleanable) {
		for i := range 12 {
			l.put(fmt.Sprintf("k=%d", i))
			l.clock.Add(time.Second)
		}
		l.seal()
	}
	plan := func(l *cleanable) *cleaningPlan { return l.planCleaning(l.clock.NowMillis()) }
	t.Run("dirty ratio", func(t *testing.T) {
		l := newCleanable(t, LogOptions{MinCleanableDirtyRatio: .9}, CleanerOptions{})
		fill(l)
		if p := plan(l); p == nil || !p.due() || p.ratio() != 1 || p.from != 0 || p.to != 12 {
			t.Fatalf("%+v", p)
		}
		l.clean()
		l.put("k=12", "l=1")
		l.seal()
		if p := plan(l); p == nil || p.due() || p.ratio() >= .9 || p.from != 13 {
			t.Fatalf("%+v", p)
		}
	})
	t.Run("deferred", func(t *testing.T) {
		l := newCleanable(t, LogOptions{MinCleanableDirtyRatio: .01}, CleanerOptions{})
		until := make(chan struct{})
		l.DeferCompaction(until)
		l.put("large=" + strings.Repeat("x", 200))
		l.seal()
		if !plan(l).due() {
			t.Error("a log that has doubled is not due")
		}
		l.clean()
		l.put("k=1")
		l.seal()
		if plan(l).due() {
			t.Error("a deferred log is due")
		}
		l.Directory().SetSpace(SpaceForFollowers, errDiskFull)
		if !plan(l).due() {
			t.Error("a log on a nearly full disk is not due")
		}
		l.Directory().SetSpace(SpaceForAll, nil)
		close(until)
		if !plan(l).due() {
			t.Error("the log is still deferred")
		}
	})
	t.Run("min lag", func(t *testing.T) {
		l := newCleanable(t, LogOptions{MinCompactionLagMillis: 6000}, CleanerOptions{})
		fill(l)
		p := plan(l)
		if p == nil || p.to < 3 || p.to > 6 {
			t.Fatalf("%+v", p)
		}
		l.clock.Add(time.Minute)
		if p := plan(l); p == nil || p.to != 12 {
			t.Fatalf("%+v", p)
		}
	})
	t.Run("max lag", func(t *testing.T) {
		l := newCleanable(t, LogOptions{MaxCompactionLagMillis: 60_000, MinCleanableDirtyRatio: 1, SegmentBytes: 1 << 20}, CleanerOptions{})
		l.put("k=1")
		l.put("k=2")
		mustFlush(t, l.dir)
		l.SetRetentionBound(l.End())
		l.clock.Add(time.Minute - time.Millisecond)
		l.dir.cleaner.cleanAll(context.Background())
		l.wants("0 k=1, 1 k=2")
		l.clock.Add(2 * time.Millisecond)
		l.dir.cleaner.cleanAll(context.Background())
		l.wants("1 k=2") // without another append
	})
	t.Run("bounds", func(t *testing.T) {
		l := newCleanable(t, LogOptions{}, CleanerOptions{})
		fill(l)
		l.SetRetentionBound(5)
		if p := plan(l); p == nil || p.to > 5 {
			t.Fatalf("above the high watermark: %+v", p)
		}
		l.SetRetentionBound(0)
		if p := plan(l); p != nil {
			t.Fatalf("%+v", p)
		}
		l.SetRetentionBound(l.End())
		l.SetOptions(LogOptions{Compacted: false})
		if p := l.dir.cleaner.filthiest(context.Background(), nil); p != nil {
			t.Fatalf("not compacted: %+v", p)
		}
	})
}

// With CompactActiveFrom the cleaner also cleans a log without further appends, and one that never fills a segment.
func TestCleaningTheActiveSegment(t *testing.T) {
	look := func(l *cleanable) {
		l.t.Helper()
		mustFlush(l.t, l.dir)
		l.SetRetentionBound(l.End())
		l.dir.cleaner.cleanAll(context.Background())
	}
	fill := func(l *cleanable, keys, records int) {
		for i := range records {
			l.put(fmt.Sprintf("k%d=%d", i%keys, i))
		}
	}
	o := LogOptions{SegmentBytes: 1 << 20, MinCleanableDirtyRatio: .5, CompactActiveFrom: 1000}

	t.Run("when it is large and dirty enough", func(t *testing.T) {
		l := newCleanable(t, o, CleanerOptions{})
		fill(l, 2, 5)
		look(l)
		if l.Segments() != 1 || l.Size() >= 1000 {
			t.Fatalf("%d segments, %d bytes", l.Segments(), l.Size())
		}
		fill(l, 2, 20)
		look(l)
		l.wants("23 k0=18, 24 k1=19")
		if l.Segments() != 2 {
			t.Fatalf("%d segments", l.Segments())
		}
		fill(l, 50, 50) // all of which stay
		look(l)
		before := l.Size()
		fill(l, 20, 20)
		if look(l); l.Size() < before {
			t.Errorf("cleaned although less than half of it is dirty: %d bytes, %d before", l.Size(), before)
		}
	})
	t.Run("not without the option", func(t *testing.T) {
		o := o
		o.CompactActiveFrom = 0
		l := newCleanable(t, o, CleanerOptions{})
		fill(l, 2, 100)
		if look(l); l.Segments() != 1 {
			t.Errorf("%d segments", l.Segments())
		}
	})
	t.Run("one at a time", func(t *testing.T) {
		o := o
		o.MinCompactionLagMillis = 60_000
		l := newCleanable(t, o, CleanerOptions{})
		for range 5 {
			fill(l, 2, 50)
			look(l)
		}
		if l.Segments() != 2 {
			t.Errorf("%d segments, of which none can be cleaned yet", l.Segments())
		}
		l.clock.Add(time.Minute)
		look(l) // the sealed one
		look(l) // the segment that was active
		l.wants("248 k0=48, 249 k1=49")
	})
}

// A map that takes fewer keys than there are means more passes, and nothing else.
func TestCleaningInSeveralPasses(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{DedupeBytes: 4 * compaction.SlotSize})
	var want []string
	for i := range 30 {
		l.put(fmt.Sprintf("k%d=%d", i%10, i))
		if i >= 20 {
			want = append(want, fmt.Sprintf("%d k%d=%d", i, i%10, i))
		}
	}
	l.clean()
	l.wants(strings.Join(want, ", "))
	if at := l.cleaning.point.Load(); at != 30 {
		t.Errorf("clean to %d", at)
	}
}

// The records of an aborted transaction go, and hide nothing; a marker stays as long as any of its transaction does, and
// delete.retention.ms longer; what an open transaction has written is not touched.
func TestCleaningTransactions(t *testing.T) {
	l := newCleanable(t, LogOptions{DeleteRetentionMillis: 1000}, CleanerOptions{})
	transactional := func(pid int64, seq int32) func(*record.Builder) {
		return func(b *record.Builder) {
			b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = pid, 0, seq, true
		}
	}
	l.put("a=1", "b=1")                        // 0
	l.batch(transactional(1, 0), "a=2", "c=2") // 2
	l.batch(transactional(2, 0), "b=2", "d=2") // 4
	l.marker(1, false)                         // 6
	l.marker(2, true)                          // 7
	l.batch(transactional(3, 0), "a=3")        // 8
	l.put("e=1")
	l.seal()
	if p := l.planCleaning(l.clock.NowMillis()); p != nil && p.to > 8 {
		t.Fatalf("behind the begin of an open transaction: %+v", p)
	}
	l.marker(3, false)
	l.clean()
	l.wants("0 a=1, 4 b=2, 5 d=2, 6 marker, 7 marker, 9 e=1, 11 marker")
	l.clock.Add(2 * time.Second)
	l.put("b=3", "d=3")
	l.clean()
	l.wants("0 a=1, 7 marker, 9 e=1, 13 b=3, 14 d=3") // of that one the data has gone only now
	l.clock.Add(999 * time.Millisecond)
	l.put("f=1")
	l.clean()
	l.wants("0 a=1, 7 marker, 9 e=1, 13 b=3, 14 d=3, 16 f=1")
	l.clock.Add(time.Millisecond)
	l.put("g=1")
	l.clean()
	l.wants("0 a=1, 9 e=1, 13 b=3, 14 d=3, 16 f=1, 18 g=1")
}

// A log that cannot be cleaned does not keep others from it, and is left alone; lack of space passes.
func TestUncleanable(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	other := *l
	other.Log = createLog(t, l.dir, "other", l.Options())
	for i := range 12 {
		l.put(fmt.Sprintf("k=%d", i))
		other.put(fmt.Sprintf("k=%d", i))
	}
	l.seal()
	l.fs.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "a-0/*.cleaned", Err: syscall.ENOSPC, Nth: 1})
	l.dir.cleaner.cleanAll(context.Background())
	if l.Uncleanable() || l.cleaning.point.Load() > 0 {
		t.Fatalf("no space: uncleanable %v, clean to %d", l.Uncleanable(), l.cleaning.point.Load())
	}
	l.fs.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "a-0/*.cleaned", Err: syscall.EIO, Nth: 1})
	other.seal()
	l.dir.cleaner.cleanAll(context.Background())
	if !l.Uncleanable() || l.Err() != nil {
		t.Fatalf("uncleanable %v, failed %v", l.Uncleanable(), l.Err())
	}
	other.wants("11 k=11")
	if infos, err := l.mem.ReadDir(l.dirPath()); err != nil || len(infos) == 0 {
		t.Fatal(err)
	} else {
		for _, info := range infos {
			if strings.HasSuffix(info.Name, cleanedSuffix) {
				t.Errorf("%s is left", info.Name)
			}
		}
	}
	if p := l.planCleaning(l.clock.NowMillis()); p != nil {
		t.Errorf("it is tried again: %+v", p)
	}
	l.put("k=12")
	mustFlush(t, l.dir)
}

// A batch that unpacks to more than may be opened stays as it is, and so do tombstones for its keys; a search by time finds its
// start.
func TestCleaningBesideABatchTooLargeToOpen(t *testing.T) {
	l := newCleanable(t, LogOptions{DeleteRetentionMillis: 1000, SegmentBytes: 8000}, CleanerOptions{})
	l.put("a=1")
	l.clock.Add(time.Second)
	at := l.clock.NowMillis()
	l.batch(func(b *record.Builder) {
		b.Codec = record.Zstd
		for range record.MaxDecompressed>>20 + 1 {
			b.Add(at, []byte("a"), make([]byte, 1<<20))
		}
	}, "a=2")
	l.clock.Add(time.Second)
	l.put("a", "b")
	l.put("b=2")
	for range 3 {
		l.clean()
		l.clock.Add(time.Hour)
	}
	if l.Uncleanable() {
		t.Fatal("the log is given up")
	}
	found, err := l.OffsetForTime(at)
	if err != nil || found.Offset != 1 || found.Timestamp != at {
		t.Errorf("the record of %d: %+v, %v", at, found, err)
	}
	batches, err := readAll(l.Log, 0)
	if err != nil {
		t.Fatal(err)
	}
	large := batches[0]
	if large.BaseOffset() != 1 || large.Count() != record.MaxDecompressed>>20+2 {
		t.Fatalf("the first batch has %d records from %d on", large.Count(), large.BaseOffset())
	}
	for r, err := range batches[1].Records(1 << 20) {
		if err != nil || string(r.Key) != "a" || r.Value != nil {
			t.Errorf("behind it stands %s=%q (%v), and should the deletion of its key", r.Key, r.Value, err)
		}
	}
}

// A damaged batch is not written anew with a checksum that fits.
func TestCleaningDamagedData(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	for i := range 12 {
		l.put(fmt.Sprintf("k%d=%d", i, i))
	}
	l.seal()
	l.SetReplicated(true)
	first := (*l.segments.Load())[0]
	s, err := l.Read(1, first.end, 1, true)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.File.WriteAt([]byte{0xee}, s.Off+record.HeaderSize+10); err != nil {
		t.Fatal(err)
	}
	s.Release()
	if err := l.TrimBefore(1); err != nil {
		t.Fatal(err)
	}
	l.dir.cleaner.cleanAll(context.Background())
	if !l.Uncleanable() || l.Segments() < 3 {
		t.Fatalf("uncleanable %v, %d segments", l.Uncleanable(), l.Segments())
	}
	l.dir.reads.pass(t.Context())
	var damage *CorruptionError
	if told := l.Unreadable(); !errors.As(told, &damage) || damage.Offset != 1 {
		t.Errorf("reported for repair: %v", told)
	}
}

func TestTheCleanerDoesNotOverlookACorruptMarker(t *testing.T) {
	const attributes, transactional, control = 22, 0x10, 0x20
	for _, mask := range []byte{transactional, control, transactional | control} {
		l := newCleanable(t, LogOptions{SegmentBytes: 4096}, CleanerOptions{})
		l.put("a=1")
		l.transact(1, 0, "a=2")
		l.seal()
		marker, _ := l.active().extent()
		l.marker(1, true)
		l.transact(1, 1, "a=3")
		l.marker(1, false)
		mustFlush(t, l.dir)
		l.SetRetentionBound(l.End())
		noError(t, overwrite(l.mem, l.active().path(logSuffix), func(p []byte) { p[marker+attributes] ^= mask }))
		l.active().closeFile()
		l.SetReplicated(true)
		l.dir.cleaner.cleanAll(t.Context())
		if got := record.Batch(firstAt(l.Log, 1)); !l.Uncleanable() || got.BaseOffset() != 1 || got.Count() != 1 {
			t.Errorf("with the attributes %#x flipped, the log is uncleanable: %t, and offset 1 has %d records", mask, l.Uncleanable(), got.Count())
		}
	}
}

// A truncation under a pass ends it, and below the clean point nothing is clean any more, also after a crash.
func TestTruncationBelowTheCleanPoint(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	for i := range 12 {
		l.put(fmt.Sprintf("k%d=%d", i%5, i))
	}
	l.clean()
	p := &cleaningPlan{log: l.Log, truncations: l.tail.truncations.Load()}
	if err := l.TruncateTo(9); err != nil {
		t.Fatal(err)
	}
	if err := l.dir.cleaner.mark(p, 12); !errors.Is(err, errLogChanged) {
		t.Fatalf("a pass that was overtaken marks the log clean: %v", err)
	}
	points, err := decodeOffsets(fileContent(t, l.mem, dataDir+"/"+cleanPointsName))
	if err != nil || !maps.Equal(points, map[string]int64{"a-0": 9}) {
		t.Fatalf("%v, %v", points, err)
	}
	l.put("k4=again")
	l.wants("7 k2=7, 8 k3=8, 9 k4=again")

	// Into a hole: the log ends with the batch before it.
	l.put("k4=1")
	l.put("k4=2")
	l.put("k4=3")
	l.clean()
	if err := l.TruncateTo(11); err != nil {
		t.Fatal(err)
	}
	l.put("new=1")
	l.wants("7 k2=7, 8 k3=8, 9 new=1")
}

// Nor is anything clean above the end of a log whose truncation has failed, once it is recovered and written to.
func TestTheCleanPointOfALogThatIsReopened(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	for i := range 12 {
		l.put(fmt.Sprintf("k%d=%d", i%5, i))
	}
	l.clean()
	failure := l.fs.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "*.log*", Err: syscall.EIO})
	if err := l.TruncateTo(9); err == nil {
		t.Fatal("truncated on a disk that fails")
	}
	failure.Heal()
	if l.Log = l.dir.Reopen(l.Log); l.Err() != nil || l.End() != 9 {
		t.Fatalf("the log ends at %d, %v", l.End(), l.Err())
	}
	for range 6 {
		l.put("k=1")
	}
	mustFlush(t, l.dir)
	if back := memDirectory(t, l.mem.Kill()).Log("a", 0); back.End() != 15 || back.cleaning.point.Load() > 9 {
		t.Errorf("after a kill the log is clean up to %d of %d", back.cleaning.point.Load(), back.End())
	}
}

// A log that takes the name of one that was cleaned begins dirty, also after a crash.
func TestCleanPointOfADeletedLog(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	for range 12 {
		l.put("k=1")
	}
	l.clean()
	if err := l.dir.Delete(l.Log); err != nil {
		t.Fatal(err)
	}
	if _, err := l.dir.Create(LogID{Topic: "a", TopicID: [16]byte{9}}, l.Options()); err != nil {
		t.Fatal(err)
	}
	if points, err := decodeOffsets(fileContent(t, l.mem, dataDir+"/"+cleanPointsName)); err != nil || len(points) > 0 {
		t.Fatalf("%v, %v", points, err)
	}
}

// Without recovery points a compacted log is read from its begin, holes and all.
func TestRecoveryOfACleanedLogWithoutRecoveryPoints(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	for i := range 20 {
		l.put(fmt.Sprintf("k%d=%d", i%6, i))
	}
	l.clean()
	l.wants("14 k2=14, 15 k3=15, 16 k4=16, 17 k5=17, 18 k0=18, 19 k1=19")
	mem := l.mem.Kill()
	if err := mem.Remove(dataDir + "/" + checkpointName); err != nil {
		t.Fatal(err)
	}
	d := memDirectory(t, mem)
	l.Log = d.Log("a", 0)
	if err := l.Err(); err != nil {
		t.Fatal(err)
	}
	l.wants("14 k2=14, 15 k3=15, 16 k4=16, 17 k5=17, 18 k0=18, 19 k1=19")
}

func TestOffsetFile(t *testing.T) {
	points := map[string]int64{"orders-7": 42, "a-b-0": 0, "__consumer_offsets-49": 1 << 40}
	text := encodeOffsets(points)
	if want := "0\n4\n__consumer_offsets 49 1099511627776\na-b 0 0\norders 7 42\n@crc32c 0 4040766144\n"; string(text) != want {
		t.Fatalf("%q", text)
	}
	if got, err := decodeOffsets(text); err != nil || !maps.Equal(got, points) {
		t.Fatalf("%v, %v", got, err)
	}
	for _, bad := range []string{"", "0\n", "1\n0\n", "0\n1\n", "0\n1\na 0\n", "0\n1\na 0 -1\n", "0\n1\na x 1\n", "0\n0\na 0 1\n", "0\nx\n", "0\n1\n a 0 1\n"} {
		if _, err := decodeOffsets([]byte(bad)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

// A jump of the wall clock does not take away tombstones whose time has not come: the cleaner waits until the clock has stood for a while.
func TestCleaningAndClockJumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCleanable(t, LogOptions{DeleteRetentionMillis: 24 * time.Hour.Milliseconds()}, CleanerOptions{Backoff: time.Second})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.dir.cleaner.run(ctx)
		pass := func(after time.Duration) {
			l.clock.Add(after)
			time.Sleep(after)
			l.seal()
			l.clock.Add(2 * time.Second)
			time.Sleep(2 * time.Second)
			synctest.Wait()
		}
		l.put("a=1")
		l.put("a")
		pass(0)
		l.wants("1 a")
		l.clock.Add(48 * time.Hour) // the clock was set wrong
		l.put("b=1")
		pass(0)
		l.wants("1 a, 3 b=1")
		l.put("b=2")
		pass(l.dir.retentionEvery)
		l.wants("5 b=2")
	})
}

// A producer can send records that nobody can unpack. Time look-ups and the cleaner go past them.
func TestABatchThatNobodyCanOpen(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	l.put("a=1")
	l.clock.Add(time.Second)
	at := l.clock.NowMillis()
	b := record.NewBuilder()
	b.Add(at, []byte("a"), []byte("not compressed"))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	batch[22] |= byte(record.Gzip)
	binary.BigEndian.PutUint32(batch[17:], batch.ComputeCRC())
	mustAppend(t, l.Log, 0, batch)
	for range 8 {
		l.clock.Add(time.Second)
		l.put("a=2", "b=2")
	}
	found, err := l.OffsetForTime(at)
	if err != nil || found.Offset != 1 || found.Timestamp != at {
		t.Errorf("the record of %d: %+v, %v", at, found, err)
	}
	for range 3 {
		l.clean()
		l.clock.Add(time.Hour)
	}
	if l.Uncleanable() {
		t.Error("the log is given up")
	}
}

// Whoever copies a compacted log learns from it where each leader epoch began, also where nothing is left of an epoch's first records: a replica that has others
// there is told to cut them.
func TestACopyOfACompactedLogKnowsItsEpochs(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	for _, epoch := range []int32{0, 5, 6, 9} {
		l.epoch = epoch
		for range 5 {
			l.put("a=1", "b=2")
		}
	}
	l.put("c=3")
	want := l.Epochs()[1:] // the first one begins where the log does
	for range 2 {          // what stayed stays
		l.clean()
	}
	batches, err := readAll(l.Log, l.Start())
	if err != nil {
		t.Fatal(err)
	}
	copied := createLog(t, memDirectory(t, vfstest.NewMem()), "copy", LogOptions{Compacted: true})
	if err := copied.AppendReplicated(batches); err != nil {
		t.Fatal(err)
	}
	if got := copied.Epochs(); !slices.Equal(got, want) || len(batches) > 12 {
		t.Errorf("the epochs of the copy are %v, want %v; it has %d batches", got, want, len(batches))
	}
	l.wants("38 a=1, 39 b=2, 40 c=3")
}

// A replica that has copied the log after the topic was compacted for the last time spares consumers its empty batches, too.
func TestConsumersOfACopyAreSparedEmptyBatches(t *testing.T) {
	leader := newCleanable(t, LogOptions{}, CleanerOptions{})
	for i := range 40 {
		leader.put("a=1")
		leader.put(fmt.Sprintf("%d=1", i%7))
	}
	leader.clean()
	all, err := readAll(leader.Log, 0)
	if err != nil {
		t.Fatal(err)
	}
	l := createLog(t, memDirectory(t, vfstest.NewMem()), "copy", LogOptions{})
	if err := l.AppendReplicated(all); err != nil {
		t.Fatal(err)
	}
	empty := slices.IndexFunc(all, func(b record.Batch) bool { return b.Count() == 0 })
	s, err := l.ReadRecords(all[empty].BaseOffset(), l.End(), 1<<20, true)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Release()
	if read, err := s.ReadBytes(nil); err != nil || record.Batch(read).Count() == 0 {
		t.Errorf("the read begins with an empty batch at %d, %v", record.Batch(read).BaseOffset(), err)
	}
}

// A consumer's read does not begin with a batch that has no records, unless nothing else follows.
func TestConsumersAreSparedEmptyBatches(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	for i := range 40 {
		l.put("a=1")
		l.put(fmt.Sprintf("%d=1", i%7))
	}
	l.clean()
	all, err := readAll(l.Log, 0)
	if err != nil {
		t.Fatal(err)
	}
	empty, want, got := 0, 0, 0
	for _, b := range all {
		want += int(b.Count())
		if b.Count() == 0 {
			empty++
		}
	}
	if empty == 0 {
		t.Fatal("no batch is empty")
	}
	for at := int64(0); at < l.End(); {
		s, err := l.ReadRecords(at, l.End(), 200, true)
		if err != nil {
			t.Fatal(err)
		}
		read, err := s.ReadBytes(nil)
		s.Release()
		if err != nil || len(read) == 0 {
			t.Fatalf("%d bytes from %d on, %v", len(read), at, err)
		}
		if first := record.Batch(read); first.Count() == 0 {
			t.Errorf("the read from %d on begins with an empty batch at %d", at, first.BaseOffset())
		}
		for len(read) > 0 {
			var b record.Batch
			if b, read, err = record.Next(read); err != nil {
				t.Fatal(err)
			}
			got += int(b.Count())
		}
		at = s.Next
	}
	if got != want {
		t.Errorf("%d records, want %d", got, want)
	}

	// A batch that is damaged so that it seems to be empty is no such batch: the consumer has to meet the damage.
	damaged := slices.IndexFunc(all, func(b record.Batch) bool { return b.Count() > 0 })
	s, err := l.Read(all[damaged].BaseOffset(), l.End(), 1, true)
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.File.WriteAt(make([]byte, 4), s.Off+57)
	s.Release()
	if err != nil {
		t.Fatal(err)
	}
	if s, err = l.ReadRecords(all[damaged].BaseOffset(), l.End(), 1<<20, true); err != nil {
		t.Fatal(err)
	}
	defer s.Release()
	if read, err := s.ReadBytes(nil); err != nil || record.Batch(read).BaseOffset() != all[damaged].BaseOffset() {
		t.Errorf("the read begins at %d, want the damaged batch at %d", record.Batch(read).BaseOffset(), all[damaged].BaseOffset())
	}
}
