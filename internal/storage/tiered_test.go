package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// tieredLog returns a committed log of ten segments. Each has one record, with its own leader epoch and producer.
func tieredLog(t *testing.T, fsys vfs.FS, localBytes int64) (*Directory, *Log) {
	d := memDirectory(t, fsys)
	l := createLog(t, d, "t", LogOptions{Tiered: true, SegmentBytes: 60_000, RetentionBytes: localBytes})
	for i := range int32(10) {
		mustAppend(t, l, i, makeBatch(batchSpec{valueSize: 40_000, pid: int64(i + 1), timestamp: d.clock.NowMillis()}))
	}
	mustFlush(t, d)
	if err := errors.Join(l.checkpoint(), d.checkpoints.save(true)); err != nil {
		t.Fatal(err)
	}
	l.SetRetentionBound(l.End())
	return d, l
}

// evict performs the requested eviction, as tiered storage does for an intact store.
func evict(t *testing.T, l *Log) {
	t.Helper()
	if err := l.Evict(l.EvictionEnd()); err != nil {
		t.Fatal(err)
	}
}

func wantStarts(t *testing.T, l *Log, start, local int64) {
	t.Helper()
	if l.Err() != nil || l.Start() != start || l.LocalStart() != local || l.EpochAt(start) != int32(start) {
		t.Errorf("start %d, local start %d, epochs %v, error %v; want %d and %d", l.Start(), l.LocalStart(), l.Epochs(), l.Err(), start, local)
	}
}

func TestLocalRetentionDeletesOnlyUploadedSegments(t *testing.T) {
	disk := vfstest.NewMem()
	d, l := tieredLog(t, disk, 1)
	d.retain(t.Context(), d.clock.NowMillis())
	wantStarts(t, l, 0, 0)
	l.SetTiered(2, 6)
	d.retain(t.Context(), d.clock.NowMillis())
	wantStarts(t, l, 0, 0) // nothing has read the store yet
	if e := l.requestedEviction(); e.start != 6 {
		t.Errorf("retention has requested %+v, want the tiered end", e)
	}
	for _, step := range []struct{ verified, local int64 }{{4, 4}, {10, 6}} {
		if err := l.Evict(step.verified); err != nil {
			t.Fatal(err)
		}
		wantStarts(t, l, 2, step.local)
	}
	if _, err := l.Read(5, 10, 1, true); !errors.Is(err, ErrOutOfRange) {
		t.Errorf("a read below the local start returned %v", err)
	}
	if got, want := l.BytesFrom(8), l.Size()/2; got != want {
		t.Errorf("the last two segments have %d bytes, want %d", got, want)
	}

	l = memDirectory(t, disk.Crash(rand.New(rand.NewPCG(1, 1)))).Log("t", 0)
	wantStarts(t, l, 2, 6)
	l.SetTiered(0, 0)
	wantStarts(t, l, 6, 6)
}

func TestAnAppendReportsTheStartOfTheRemoteRecords(t *testing.T) {
	d, l := tieredLog(t, vfstest.NewMem(), 1)
	l.SetTiered(2, 6)
	d.retain(t.Context(), d.clock.NowMillis())
	evict(t, l)
	wantStarts(t, l, 2, 6)
	appends := []Append{{Batch: makeBatch(batchSpec{valueSize: 1, pid: 11})}}
	if err := errors.Join(l.Append(9, appends), appends[0].Err); err != nil || appends[0].LogStart != 2 {
		t.Errorf("the append returned the log start offset %d and %v, want 2", appends[0].LogStart, err)
	}
}

func TestFutureTimestampsDoNotDelayLocalRetention(t *testing.T) {
	const minute = 60_000
	for tiered, wantLocalStart := range map[bool]int64{true: 1, false: 0} {
		d := memDirectory(t, vfstest.NewMem())
		l := createLog(t, d, "t", LogOptions{Tiered: tiered, RetentionMillis: 5 * minute})
		now := d.clock.NowMillis()
		mustAppend(t, l, 0, makeBatch(batchSpec{valueSize: 10, timestamp: now + 50*minute}))
		mustFlush(t, d)
		l.SetRetentionBound(l.End())
		d.retain(t.Context(), now+10*minute)
		wantStarts(t, l, 0, 0)
		if tiered {
			l.SetTiered(0, 1)
		}
		mustFlush(t, d) // lets the recovery point reach the new segment
		if err := l.checkpoint(); err != nil {
			t.Fatal(err)
		}
		d.retain(t.Context(), now+10*minute)
		evict(t, l)
		wantStarts(t, l, 0, wantLocalStart)
	}
}

func TestEvictionKeepsTheEpochsOfRemoteRecordsAcrossACrash(t *testing.T) {
	for name, request := range map[string]func(*Directory){
		"retention": func(d *Directory) { d.retain(t.Context(), d.clock.NowMillis()) },
		"full disk": func(d *Directory) { d.reclaim(1 << 30) },
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfstest.NewMem()
			disk.SetCapacity(1<<30, 0)
			d, l := tieredLog(t, disk, 1)
			for epoch := int32(10); epoch < 13; epoch++ { // above the recovery point
				mustAppend(t, l, epoch, makeBatch(batchSpec{valueSize: 40_000, timestamp: d.clock.NowMillis()}))
			}
			mustFlush(t, d)
			l.SetRetentionBound(l.End())
			l.SetTiered(0, 12)
			for range 2 { // before and after a checkpoint
				request(d)
				evict(t, l)
				recovered := memDirectory(t, disk.CrashClone(rand.New(rand.NewPCG(1, 1)))).Log("t", 0)
				if got, want := recovered.Epochs(), l.Epochs(); !slices.Equal(got, want) {
					t.Errorf("recovered the epochs %v, want %v", got, want)
				}
				if err := l.checkpoint(); err != nil {
					t.Fatal(err)
				}
			}
			wantStarts(t, l, 0, 12)
		})
	}
}

func TestCorruptEpochsOfRemoteRecordsAreDiscarded(t *testing.T) {
	disk := vfstest.NewMem()
	d, l := tieredLog(t, disk, 1)
	l.SetTiered(0, 6)
	d.retain(t.Context(), d.clock.NowMillis())
	evict(t, l)
	if err := l.replaceEpochs(slices.Delete(l.Epochs(), 3, 4)); err != nil {
		t.Fatal(err)
	}
	if l = memDirectory(t, disk.Kill()).Log("t", 0); l.EpochAt(3) != -1 || l.EpochAt(6) != 6 {
		t.Errorf("epochs %v, want only those of local records", l.Epochs())
	}
}

func TestReclaimDropsTheCacheAndThenUploadedSegments(t *testing.T) {
	disk := vfstest.NewMem()
	disk.SetCapacity(1<<30, 0)
	d, l := tieredLog(t, disk, -1)
	l.SetTiered(0, 6)
	if err := vfs.ReplaceFile(disk, "cache", make([]byte, 100_000)); err != nil {
		t.Fatal(err)
	}
	d.SetCache(func() { _ = disk.Remove("cache") })
	for _, step := range []struct{ bytes, local int64 }{{90_000, 0}, {70_000, 2}, {1 << 20, 6}} {
		_, free, _ := disk.Usage(dataDir)
		d.reclaim(int64(free) + step.bytes)
		evict(t, l)
		wantStarts(t, l, 0, step.local)
	}
}

func TestReclaimPassesOverALogWhoseEvictionIsBlocked(t *testing.T) {
	d, l := tieredLog(t, vfstest.NewMem(), -1)
	l.SetTiered(0, 6)
	l.requestUrgentEviction(eviction{1, deletedForSpace})
	for _, blocked := range []bool{true, false} {
		l.SetEvictionBlocked(blocked)
		starts, _ := d.oldestUploaded(1)
		if _, counted := starts[l]; counted == blocked {
			t.Errorf("blocked %t, but counted %t", blocked, counted)
		}
	}
	l.SetEvictionBlocked(true)
	evict(t, l)
	starts, _ := d.oldestUploaded(1)
	if got := starts[l]; got != 2 {
		t.Errorf("without an open request, the new local start is %d, want 2", got)
	}
}

func TestRepairEvictsCorruptRecordsThatWereUploaded(t *testing.T) {
	disk := vfstest.NewMem()
	_, l := tieredLog(t, disk, -1)
	l.SetTiered(0, 6)
	for _, offset := range []int64{3, 6} {
		f, err := disk.OpenReadWrite(l.file(offsetName(offset, logSuffix)))
		if err != nil {
			t.Fatal(err)
		}
		_, _ = f.WriteAt([]byte("corrupt"), 1000)
		if _, err := l.ReadVerified(offset, 10, 1, true); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("the read returned %v", err)
		}
	}
	err := l.Repair(t.Context(), nil)
	wantStarts(t, l, 0, 0)
	evict(t, l)
	if err == nil || len(l.Corruptions()) != 1 {
		t.Errorf("the repair returned %v and left %v, want offset 6 to remain", err, l.Corruptions())
	}
	wantStarts(t, l, 0, 4)
}

// The power fails after each disk operation of a restart. A log that has the new epochs must have the new producers.
func TestARestartFromAPrefixSurvivesPowerLoss(t *testing.T) {
	_, leader := tieredLog(t, vfstest.NewMem(), -1)
	prefix, err := leader.Prefix(8)
	if err != nil {
		t.Fatal(err)
	}
	for _, start := range []int64{0, 8, 20} {
		for step, done := 0, false; !done; step++ {
			disk := vfstest.NewMem()
			faults := vfstest.NewFaults(disk)
			d := memDirectory(t, faults)
			l := createLog(t, d, "t", LogOptions{})
			if err := l.TruncateFullyAndStartAt(start); err != nil {
				t.Fatal(err)
			}
			mustAppend(t, l, 0, makeBatch(batchSpec{pid: 99}))
			mustFlush(t, d)
			faults.Inject(vfstest.Rule{After: step, Err: syscall.EIO})
			cut := []Truncation{{Log: l, Prefix: prefix, LeaderEpoch: anyEpoch}}
			d.TruncateTo(cut)
			done = cut[0].Err == nil
			for seed := range uint64(4) {
				l := memDirectory(t, disk.CrashClone(rand.New(rand.NewPCG(seed, 1)))).Log("t", 0)
				_, end, epoch := l.Tail()
				got := fmt.Sprint(l.Start(), end, epoch, len(l.Producers()))
				restarted, unchanged := got == "0 8 7 8", got == fmt.Sprint(start, start+1, 0, 1)
				if l.Err() != nil || !restarted && (done || !unchanged && epoch >= 0) {
					t.Fatalf("from %d, step %d: start, end, last epoch and producers are %s; error %v", start, step, got, l.Err())
				}
			}
		}
	}
}
