package storage

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// A start that is broken off while the logs are recovered must leave the recovery points of those
// that it has not reached: without them the next start takes a trimmed log's start for 0.
func TestCloseAfterABrokenRecoveryKeepsTheRecoveryPoints(t *testing.T) {
	for _, boot := range []string{"same", "another"} {
		t.Run(boot, func(t *testing.T) {
			fsys := vfstest.NewMem()
			d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.BootID = "same" })
			l := createLog(t, d, "orders", LogOptions{SegmentBytes: 1000})
			for range 20 {
				mustAppend(t, l, 1, simpleBatch(2, 100))
			}
			mustFlush(t, d)
			if err := l.TrimBefore(20); err != nil {
				t.Fatal(err)
			}
			end := l.End()
			d.sweepUp()
			fsys = fsys.Kill()

			d, err := OpenDirectory(DirectoryOptions{FS: fsys, Path: dataDir, BootID: "same"})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			if err := d.Recover(ctx); err == nil {
				t.Fatal("the recovery was not broken off")
			}
			if err := d.Close(context.Background()); err == nil {
				t.Error("the close says that the stop was clean")
			}
			fsys = fsys.Kill()

			d = memDirectory(t, fsys, func(o *DirectoryOptions) { o.BootID = boot })
			l = d.Log("orders", 0)
			if l == nil || l.Err() != nil || l.Start() != 20 || l.End() != end {
				t.Fatalf("the log is there: %t, error %v, from %d to %d, want 20 to %d", l != nil, l.Err(), l.Start(), l.End(), end)
			}
			if _, err := readAll(l, 20); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// Of two logs with write caching the second falls due while the first is flushed, and no append follows.
func TestALogThatFallsDueDuringARoundIsFlushed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfstest.NewFaults(vfstest.NewMem())
		d := memDirectory(t, fsys)
		first := createLog(t, d, "first", LogOptions{WriteCaching: true})
		second := createLog(t, d, "second", LogOptions{WriteCaching: true})
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		go d.committer.run(ctx)
		slow := fsys.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "first-0/*.log", Delay: 50 * time.Millisecond})
		mustAppend(t, first, 1, simpleBatch(1, 100))
		time.Sleep(20 * time.Millisecond)
		mustAppend(t, second, 1, simpleBatch(1, 100))
		time.Sleep(time.Second)
		if slow.Fired() == 0 || first.Flushed() < first.End() || second.Flushed() < second.End() {
			t.Fatalf("flushed %d of %d and %d of %d", first.Flushed(), first.End(), second.Flushed(), second.End())
		}
	})
}

// A call of which a part was written, and whose second segment could not be begun, returns no error; the
// failure must be told all the same, or who waits for the first part waits for ever.
func TestAFailureInTheMiddleOfACallIsTold(t *testing.T) {
	fsys := vfstest.NewFaults(vfstest.NewMem())
	var told []*Log
	d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.OnFail = func(l *Log, _ error) { told = append(told, l) } })
	l := createLog(t, d, "orders", LogOptions{SegmentBytes: 1000})
	fsys.Inject(vfstest.Rule{Ops: vfstest.OpCreate, Path: "orders-0/*.log", Nth: 2, Err: errors.New("I/O error")})
	in := make([]Append, 12)
	for i := range in {
		in[i].Batch = simpleBatch(1, 150)
	}
	if err := l.Append(1, in); err != nil || in[0].Err != nil || in[11].Err == nil {
		t.Fatalf("append: %v, first %v, last %v", err, in[0].Err, in[11].Err)
	}
	if l.Err() == nil || len(told) != 1 {
		t.Fatalf("the log's error is %v, told %d times", l.Err(), len(told))
	}
}

// Two may set the same log aside: the one that looks for strays, and the one that opens the new topic of its name.
func TestTheSecondToSetALogAsideFindsItDone(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem())
	l := createLog(t, d, "orders", LogOptions{})
	for range 2 {
		if err := d.Stray(l); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := d.Create(LogID{Topic: "orders", TopicID: [16]byte{9}}, LogOptions{}); err != nil {
		t.Fatal(err)
	}
}

// While one sets a log aside, another that wants its name for a new log must wait until the directory has gone.
func TestANameIsFreeWhenItsDirectoryHasGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfstest.NewFaults(vfstest.NewMem())
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{})
		stall := fsys.Inject(vfstest.Rule{Ops: vfstest.OpRename, Path: "orders-0", Stall: true})
		var wg sync.WaitGroup
		wg.Go(func() {
			if err := d.Stray(l); err != nil {
				t.Error(err)
			}
		})
		<-stall.First()
		wg.Go(func() {
			if old := d.Log("orders", 0); old != nil {
				if err := d.Stray(old); err != nil {
					t.Error(err)
				}
			}
			if _, err := d.Create(LogID{Topic: "orders", TopicID: [16]byte{9}}, LogOptions{}); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		stall.Heal()
		wg.Wait()
	})
}

// An append for which there is no space cuts the file back while it is being flushed: the flush has covered the
// bytes, not the cut. Until the next one has, the bytes could come back behind the end of a segment that is sealed by then.
func TestACutDuringAFlushIsFlushed(t *testing.T) {
	fsys := vfstest.NewFaults(vfstest.NewMem())
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{})
	mustAppend(t, l, 1, simpleBatch(1, 100))
	stall := fsys.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*.log", Stall: true})
	flushed := make(chan struct{})
	go func() {
		defer close(flushed)
		d.round()
	}()
	<-stall.First()
	full := fsys.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "orders-0/*.log", Err: syscall.ENOSPC, Short: 80})
	if err := l.Append(1, []Append{{Batch: simpleBatch(1, 100)}}); !errors.Is(err, ErrStorage) || l.Err() != nil {
		t.Fatalf("append without space: %v, the log: %v", err, l.Err())
	}
	full.Heal()
	stall.Heal()
	<-flushed
	syncs := fsys.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders-0/*.log"})
	mustFlush(t, d)
	if syncs.Fired() == 0 {
		t.Error("nothing has flushed the cut")
	}
	mustFlush(t, d)
	if syncs.Fired() > 1 {
		t.Errorf("%d flushes of it", syncs.Fired())
	}
}

// Records of a log with write caching can be read, and deleted, before they are flushed. A segment that goes while a round is
// under way, and whose file that round has not opened yet, is no disk failure.
func TestATrimDuringARoundDoesNotFailTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfstest.NewFaults(vfstest.NewMem())
		d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.FlushThreads = 1 })
		first := createLog(t, d, "first", LogOptions{WriteCaching: true})
		second := createLog(t, d, "second", LogOptions{WriteCaching: true, SegmentBytes: 1000})
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		go d.committer.run(ctx)
		fsys.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "first-0/*.log", Delay: 50 * time.Millisecond})
		mustAppend(t, first, 1, simpleBatch(1, 100))
		for range 10 {
			mustAppend(t, second, 1, simpleBatch(1, 300))
		}
		time.Sleep(cachingMillis*time.Millisecond + 20*time.Millisecond) // the round has begun, and syncs the first log
		if err := second.TrimBefore(second.End() - 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if err := second.Err(); err != nil || second.Flushed() != second.End() {
			t.Fatalf("flushed %d of %d: %v", second.Flushed(), second.End(), err)
		}
	})
}

// A read beside a truncation notices it, at the latest when it reads the bytes.
func TestATruncationIsNoticedByReads(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem())
	l := createLog(t, d, "orders", LogOptions{})
	mustAppend(t, l, 1, simpleBatch(1, 100))
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
			}
			s, err := l.Read(1, l.End(), 1<<20, true)
			if err != nil {
				continue // the offset is beyond the end
			}
			for n := l.tail.truncations.Load(); l.tail.truncations.Load() == n && !s.Stale() && s.Len > 0; {
				if _, err := s.ReadBytes(nil); err != nil && !errors.Is(err, ErrTruncating) {
					t.Errorf("records that are being removed: %v", err)
					s.Release()
					return
				}
			}
			s.Release()
		}
	})
	for range 3000 {
		mustAppend(t, l, 1, simpleBatch(1, 100))
		if err := l.TruncateTo(1); err != nil {
			t.Fatal(err)
		}
	}
	close(done)
	wg.Wait()
}

// Two requests delete records of one log at a time. The second has raised the start in memory, and is about to write it down, when the
// first one removes segments. What it removes must lie below a start that is durable: else a start after a crash misses it.
func TestATrimRemovesNothingForTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem()
		fsys := vfstest.NewFaults(mem)
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{SegmentBytes: 1000})
		for range 40 {
			mustAppend(t, l, 1, simpleBatch(1, 300))
		}
		mustFlush(t, d)
		d.checkpoints.pass(t.Context())
		var first, second sync.WaitGroup
		syncing := fsys.Inject(vfstest.Rule{Ops: vfstest.OpSyncDir, Path: dataDir, Stall: true})
		first.Go(func() {
			if err := l.TrimBefore(10); err != nil {
				t.Error(err)
			}
		})
		<-syncing.First()
		writing := fsys.Inject(vfstest.Rule{Ops: vfstest.OpCreate, Path: checkpointName + tmpSuffix, Stall: true})
		second.Go(func() { _ = l.TrimBefore(30) }) // the process ends before it is done
		synctest.Wait()
		syncing.Heal()
		first.Wait()
		after := mem.Kill()
		writing.Heal()
		second.Wait()

		l = memDirectory(t, after).Log("orders", 0)
		if l.Err() != nil || l.Start() != 10 || l.End() != 40 {
			t.Fatalf("after a crash the log goes from %d to %d, error %v; want 10 to 40", l.Start(), l.End(), l.Err())
		}
		if _, err := readAll(l, l.Start()); err != nil {
			t.Fatal(err)
		}
	})
}

// The disk is full, and retention cannot save the new start of a log. The segments go when there is room again, even without
// another append.
func TestRetentionThatFailedIsTakenUpAgain(t *testing.T) {
	now := clock.NewManual(1_700_000_000_000)
	fsys := vfstest.NewFaults(vfstest.NewMem())
	d, l := retentionLog(t, now, fsys, LogOptions{RetentionMillis: 1})
	l.SetRetentionBound(10)
	fsys.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: checkpointName + tmpSuffix, Err: syscall.ENOSPC, Times: 1})
	d.retain(t.Context(), now.NowMillis())
	if l.Segments() == 1 {
		t.Fatal("segments were deleted without a word of it in the recovery points")
	}
	d.retain(t.Context(), now.NowMillis())
	if l.Segments() != 1 {
		t.Errorf("%d segments are left, of a log that begins at %d and ends at %d", l.Segments(), l.Start(), l.End())
	}
}

// A leader epoch begins, and its first records are flushed, while the background writes the epochs before it. The recovery point must
// not pass the begin of the new one, which recovery would then find nowhere.
func TestTheRecoveryPointStaysBehindTheEpochsThatAreWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem()
		fsys := vfstest.NewFaults(mem)
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{})
		mustAppend(t, l, 1, simpleBatch(1, 100))
		mustFlush(t, d)
		var pass sync.WaitGroup
		naming := fsys.Inject(vfstest.Rule{Ops: vfstest.OpSyncDir, Path: "orders-0", Stall: true})
		pass.Go(func() { d.checkpoints.pass(t.Context()) })
		<-naming.First()
		mustAppend(t, l, 2, simpleBatch(1, 100))
		naming.Heal()
		mustFlush(t, d)
		mustAppend(t, l, 2, simpleBatch(1, 100))
		pass.Wait()
		want := l.Epochs()

		l = memDirectory(t, mem.Kill()).Log("orders", 0)
		if have := l.Epochs(); !slices.Equal(have, want) {
			t.Errorf("leader epochs after a crash: %v, before it: %v", have, want)
		}
	})
}

// A truncation that does not come about must not take the flush with it that an append has asked for meanwhile.
func TestATruncationThatFailsLeavesTheFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfstest.NewFaults(vfstest.NewMem())
		d := memDirectory(t, fsys)
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		l := createLog(t, d, "orders", LogOptions{})
		mustAppend(t, l, 1, simpleBatch(1, 100), simpleBatch(1, 100))
		mustFlush(t, d)
		d.checkpoints.pass(t.Context())
		mustAppend(t, l, 1, simpleBatch(1, 100))
		writing := fsys.Inject(vfstest.Rule{Ops: vfstest.OpCreate, Path: checkpointName + tmpSuffix, Stall: true, Err: syscall.ENOSPC})
		var cut sync.WaitGroup
		cut.Go(func() {
			if err := l.TruncateTo(1); !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("truncated without space: %v", err)
			}
		})
		<-writing.First()
		go d.committer.run(ctx)
		synctest.Wait()
		writing.Heal()
		cut.Wait()
		synctest.Wait()
		if l.Flushed() != 3 {
			t.Errorf("flushed %d of %d", l.Flushed(), l.End())
		}
	})
}

// The flush.ms of one topic is shorter than the rest of the wait of another, which was enqueued first.
func TestTheLogThatIsDueFirstIsFlushedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := memDirectory(t, vfstest.NewMem())
		slow := createLog(t, d, "slow", LogOptions{WriteCaching: true})
		fast := createLog(t, d, "fast", LogOptions{WriteCaching: true, FlushMillis: 5})
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		go d.committer.run(ctx)
		mustAppend(t, slow, 1, simpleBatch(1, 100))
		synctest.Wait()
		mustAppend(t, fast, 1, simpleBatch(1, 100))
		time.Sleep(6 * time.Millisecond)
		synctest.Wait()
		if fast.Flushed() != 1 || slow.Flushed() != 0 {
			t.Errorf("after flush.ms %d records are flushed, and %d of the other log", fast.Flushed(), slow.Flushed())
		}
	})
}

// Flush covers all that was appended before it, also while others are about to ask for a flush.
func TestFlushBesideAppends(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem())
	l := createLog(t, d, "orders", LogOptions{})
	done := make(chan struct{})
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					mustAppend(t, l, 1, simpleBatch(1, 10))
				}
			}
		})
	}
	for range 200_000 {
		end := l.End()
		mustFlush(t, d)
		if l.Flushed() < end {
			t.Errorf("flushed to %d, appended were %d", l.Flushed(), end)
			break
		}
	}
	close(done)
	wg.Wait()
}

// The clean points were written, and it was not known whether durably: too many files were open. A log that gets the name of a deleted one
// must not begin with the clean point of that.
func TestACleanPointDoesNotOutliveItsLog(t *testing.T) {
	mem := vfstest.NewMem()
	fsys := vfstest.NewFaults(mem)
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{Compacted: true})
	mustAppend(t, l, 1, simpleBatch(1, 100), simpleBatch(1, 100))
	p := &cleaningPlan{log: l}
	full := fsys.Inject(vfstest.Rule{Ops: vfstest.OpSyncDir, Path: dataDir, Err: syscall.EMFILE})
	if err := d.cleaner.mark(p, 2); !tooManyFiles(err) {
		t.Fatal(err)
	}
	full.Heal()
	if err := d.Delete(l); err != nil {
		t.Fatal(err)
	}
	l = createLog(t, d, "orders", LogOptions{Compacted: true})
	mustAppend(t, l, 1, simpleBatch(1, 100), simpleBatch(1, 100))
	mustFlush(t, d)
	l = memDirectory(t, mem.Kill()).Log("orders", 0)
	if at := l.cleaning.point.Load(); at > 0 {
		t.Errorf("a log that was never cleaned counts as clean up to %d", at)
	}
}

// A log keeps its records for ever, except those that users delete. Files that such a deletion could not remove are removed
// later.
func TestWhatATrimHasLeftIsRemoved(t *testing.T) {
	for _, full := range []string{checkpointName + tmpSuffix, "*" + snapshotSuffix + tmpSuffix} {
		now := clock.NewManual(1_700_000_000_000)
		fsys := vfstest.NewFaults(vfstest.NewMem())
		d, l := retentionLog(t, now, fsys, LogOptions{})
		l.SetRetentionBound(10)
		segments := l.Segments()
		fsys.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: full, Err: syscall.ENOSPC, Times: 1})
		if err := l.TrimBefore(10); err == nil || l.Segments() != segments {
			t.Fatalf("with no space for %s: %v, %d segments of %d", full, err, l.Segments(), segments)
		}
		d.retain(t.Context(), now.NowMillis())
		if l.Segments() != 1 {
			t.Errorf("%d segments are left, of a log that begins at %d and ends at %d", l.Segments(), l.Start(), l.End())
		}
	}
}

// The recovery points are written, for another log, while the producer state at the begin of a new segment has not got its name for sure. They
// must not say that it is there: without it, recovery takes a log whose first segment was trimmed off for one that was never flushed.
func TestRecoveryPointsNameWhatIsThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem()
		fsys := vfstest.NewFaults(mem)
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{SegmentBytes: 400})
		mustAppend(t, l, 0, makeBatch(batchSpec{records: 1, valueSize: 200, timestamp: 1, pid: 1}))
		mustFlush(t, d)
		d.checkpoints.pass(t.Context())
		if err := l.TrimBefore(1); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, 0, makeBatch(batchSpec{records: 1, valueSize: 200, timestamp: 2, pid: 1, seq: 1}))
		mustFlush(t, d)
		var pass sync.WaitGroup
		naming := fsys.Inject(vfstest.Rule{Ops: vfstest.OpSyncDir, Path: "orders-0", Stall: true})
		pass.Go(func() { d.checkpoints.pass(t.Context()) })
		<-naming.First()
		if err := d.SyncCreated(); err != nil {
			t.Fatal(err)
		}
		for seed := range uint64(10) {
			after := mem.CrashClone(rand.New(rand.NewPCG(seed, 0)))
			if l := memDirectory(t, after).Log("orders", 0); l.Err() != nil || l.End() != 2 {
				t.Errorf("after a loss of power the log ends at %d, flushed to 2 (%v)", l.End(), l.Err())
			}
		}
		naming.Heal()
		pass.Wait()
	})
}
