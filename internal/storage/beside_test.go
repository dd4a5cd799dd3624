package storage

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
)

// While a truncation looks where to cut, retention may find that the last segment is due: it must not end it then.
func TestNoSegmentBeginsDuringATruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem()
		fsys := vfstest.NewFaults(mem)
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{SegmentMillis: 1000, RetentionBytes: 1 << 40})
		for range 6 {
			mustAppend(t, l, 0, simpleBatch(1, 100))
		}
		mustFlush(t, d)
		slow := fsys.Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: "*.log", Stall: true, Times: 1})
		var running sync.WaitGroup
		running.Go(func() {
			if err := l.TruncateTo(3); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		if slow.Fired() == 0 {
			t.Fatal("the truncation reads nothing")
		}
		running.Go(func() { d.retain(t.Context(), time.Now().Add(time.Hour).UnixMilli()) })
		synctest.Wait()
		slow.Heal()
		running.Wait()
		if base := l.active().base; base > l.End() {
			t.Errorf("the last segment begins at %d, and the log ends at %d", base, l.End())
		}
		for want := int64(3); want < 8; want++ {
			if base := mustAppend(t, l, 0, simpleBatch(1, 100)); base != want {
				t.Errorf("appended at %d, not %d", base, want)
			}
		}
		mustFlush(t, d)
		if batches, err := readAll(memDirectory(t, mem.Kill()).Log("orders", 0), 0); err != nil || len(batches) != 8 {
			t.Errorf("%d records after a restart, want 8: %v", len(batches), err)
		}
	})
}

// A segment that a truncation has emptied is not ended: the next one would have its name.
func TestAnEmptySegmentIsNotEnded(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem())
	l := createLog(t, d, "orders", LogOptions{})
	due := func() bool { return true }
	mustAppend(t, l, 0, simpleBatch(1, 100))
	if !l.seal(l.active(), 0, due) {
		t.Fatal("a segment with records is not ended")
	}
	mustAppend(t, l, 0, simpleBatch(1, 100))
	if err := l.TruncateTo(1); err != nil {
		t.Fatal(err)
	}
	if l.seal(l.active(), 0, due) {
		t.Error("an empty segment is ended")
	}
}

// While the records of a segment are read for its time index, which takes as long as the segment is large, the log can be trimmed.
func TestATrimDoesNotWaitForATimeIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfstest.NewFaults(vfstest.NewMem())
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{})
		mustAppend(t, l, 0, simpleBatch(1, 100))
		old := l.active()
		l.seal(old, 0, func() bool { return true })
		mustAppend(t, l, 0, simpleBatch(1, 100))
		slow := fsys.Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: old.path(logSuffix), Stall: true})
		old.headerTimes.Store(0)
		var reading, trimming sync.WaitGroup
		reading.Go(func() { _ = old.indexTimes() }) // the segment may have gone when it has been read
		synctest.Wait()
		if slow.Fired() == 0 {
			t.Fatal("nothing is read")
		}
		trimmed := false
		trimming.Go(func() {
			if err := l.TrimBefore(l.End()); err != nil {
				t.Error(err)
			}
			trimmed = true
		})
		synctest.Wait()
		if !trimmed {
			t.Error("the trim waits")
		}
		slow.Heal()
		reading.Wait()
		trimming.Wait()
	})
}

// Segments go while the cleaner opens their files. That is no damage: the log is cleaned at the next turn.
func TestATrimBesideTheCleaner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCleanable(t, LogOptions{}, CleanerOptions{})
		for i := range 12 {
			l.put(fmt.Sprintf("k%d=1", i%5))
		}
		l.seal()
		for _, s := range *l.segments.Load() {
			s.closeFile()
		}
		slow := l.fs.Inject(vfstest.Rule{Ops: vfstest.OpOpen, Path: "*.log", Stall: true})
		var cleaning sync.WaitGroup
		cleaning.Go(func() { l.dir.cleaner.cleanAll(t.Context()) })
		synctest.Wait()
		if slow.Fired() == 0 {
			t.Fatal("no file is opened")
		}
		if err := l.TrimBefore(8); err != nil {
			t.Error(err)
		}
		slow.Heal()
		cleaning.Wait()
		if err := l.Unreadable(); l.Uncleanable() || err != nil {
			t.Errorf("uncleanable %v, unreadable: %v", l.Uncleanable(), err)
		}
		l.clean()
		l.wants("8 k3=1, 9 k4=1, 10 k0=1, 11 k1=1")
	})
}

// A truncation that has begun cannot be taken back, so it waits while too many files are open.
func TestATruncationWaitsForADescriptor(t *testing.T) {
	for _, rule := range []vfstest.Rule{
		{Ops: vfstest.OpCreate, Path: "*.log"},
		{Ops: vfstest.OpOpen, Path: "*.log"},
		{Ops: vfstest.OpCreate, Path: "leader-epoch-checkpoint*"},
		{Ops: vfstest.OpSyncDir, Path: "orders-0"},
		{Ops: vfstest.OpSyncDir, Path: dataDir},
		{Ops: vfstest.OpCreate, Path: filepath.Join(dataDir, "*")},
	} {
		some := 0
		for _, anew := range []bool{false, true} {
			for n := 1; ; n++ { // the nth of these calls fails, and the next one too
				fired := 0
				synctest.Test(t, func(t *testing.T) {
					fsys := vfstest.NewFaults(vfstest.NewMem())
					d := memDirectory(t, fsys)
					l := createLog(t, d, "orders", LogOptions{SegmentBytes: 400})
					for range 6 {
						mustAppend(t, l, 2, simpleBatch(1, 100))
					}
					mustFlush(t, d)
					for _, s := range *l.segments.Load() {
						s.closeFile()
					}
					l.cleaning.point.Store(6)
					rule := rule
					rule.Err, rule.After, rule.Times = syscall.EMFILE, n-1, 2
					full := fsys.Inject(rule)
					cut := func() error { return l.TruncateTo(3) }
					if anew {
						cut = func() error { return l.TruncateFullyAndStartAt(100) }
					}
					err := cut()
					fired = full.Fired()
					full.Heal()
					if l.Err() != nil {
						t.Fatalf("%v %s, call %d, anew %t: %v", rule.Ops, rule.Path, n, anew, l.Err())
					}
					if err != nil { // it had not begun
						err = cut()
					}
					if want := map[bool]int64{false: 3, true: 100}[anew]; err != nil || l.End() != want {
						t.Errorf("%v %s, call %d: the log ends at %d, not %d: %v", rule.Ops, rule.Path, n, l.End(), want, err)
					}
				})
				some += fired
				if fired == 0 || t.Failed() {
					break
				}
			}
		}
		if some == 0 {
			t.Errorf("%v %s: there is no such call", rule.Ops, rule.Path)
		}
	}
}

// The files of a deleted log go later where they cannot go now, and on a full disk no sooner either.
func TestDeletedFilesGoAtALaterTry(t *testing.T) {
	for name, rule := range map[string]vfstest.Rule{
		"the directory cannot be synced": {Ops: vfstest.OpSyncDir, Path: dataDir, Err: syscall.EMFILE},
		"a file is in use":               {Ops: vfstest.OpRemove, Path: "orders-0*", Err: syscall.ENOTEMPTY},
	} {
		synctest.Test(t, func(t *testing.T) {
			fsys := vfstest.NewFaults(vfstest.NewMem())
			const disk = 1 << 20
			fsys.SetUsage(disk, disk)
			d := memDirectory(t, fsys)
			l := createLog(t, d, "orders", LogOptions{FileDeleteDelay: time.Second})
			mustAppend(t, l, 0, simpleBatch(1, 100))
			mustFlush(t, d)
			if err := d.Delete(l); err != nil {
				t.Fatal(err)
			}
			fsys.SetUsage(disk, 0)
			d.reserve.Release()
			failing := fsys.Inject(rule)
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan struct{})
			go func() { defer close(ended); d.remover.run(ctx) }()
			time.Sleep(10 * time.Second)
			if n := failing.Fired(); n == 0 || n > 3 {
				t.Errorf("%s: %d tries within ten seconds", name, n)
			}
			failing.Heal()
			time.Sleep(2 * time.Minute)
			left, err := fsys.ReadDir(dataDir)
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range left {
				if f.IsDir {
					t.Errorf("%s: %s is left", name, f.Name)
				}
			}
			cancel()
			<-ended
		})
	}
}

// ticking is a clock that goes on with each look at it.
type ticking struct {
	mu sync.Mutex
	at int64
}

func (c *ticking) NowMillis() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at++
	return c.at
}

// With LogAppendTime no record is older than the one before it.
func TestLogAppendTimeDoesNotFall(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem(), func(o *DirectoryOptions) { o.Clock = &ticking{at: 1_700_000_000_000} })
	l := createLog(t, d, "orders", LogOptions{LogAppendTime: true})
	var running sync.WaitGroup
	for range 8 {
		running.Go(func() {
			for range 500 {
				mustAppend(t, l, 0, simpleBatch(1, 10))
			}
		})
	}
	running.Wait()
	batches, err := readAll(l, 0)
	if err != nil || len(batches) != 4000 {
		t.Fatalf("%d batches: %v", len(batches), err)
	}
	last := int64(math.MinInt64)
	for _, b := range batches {
		if b.TimestampType() != record.LogAppendTime || b.MaxTimestamp() < last {
			t.Fatalf("offset %d has %d, after %d", b.BaseOffset(), b.MaxTimestamp(), last)
		}
		last = b.MaxTimestamp()
	}
}
