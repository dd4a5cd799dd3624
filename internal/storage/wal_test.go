package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

const (
	walPath   = dataDir + "/" + wal.FileName
	walFrames = 32 // how many small frames fit into the WAL of a walFixture
)

// walFixture is a directory with two logs of three records each. The last two are durable only in the WAL.
type walFixture struct {
	*cleanable
	other *Log
}

func withWAL(o *DirectoryOptions) {
	o.TailBytes, o.WALBytes, o.FlushThreads, o.RecoveryThreads = 1<<20, walFrames*4096, 1, 1
}

func newWALFixture(t *testing.T) *walFixture {
	t.Helper()
	w := &walFixture{cleanable: newCleanable(t, LogOptions{SegmentBytes: 1 << 20}, CleanerOptions{}, withWAL)}
	w.other = createLog(t, w.dir, "other", LogOptions{})
	w.must(w.dir.SyncCreated())
	w.dir.EnableWAL()
	w.write(3, w.Log, w.other)
	if w.dir.wal.Used() != 2*4096 {
		t.Fatalf("the WAL has %d bytes, want two frames", w.dir.wal.Used())
	}
	return w
}

func (w *walFixture) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// write runs rounds with one distinct record for each log.
func (w *walFixture) write(rounds int, logs ...*Log) {
	w.t.Helper()
	for range rounds {
		w.clock.Add(time.Millisecond)
		for _, l := range logs {
			mustAppend(w.t, l, w.epoch, keyedBatch(0, "key", w.clock.NowMillis()))
		}
		w.dir.round()
	}
}

// failWriteBack makes the background sync of the first log fail, which loses its unsynced pages.
func (w *walFixture) failWriteBack() {
	w.t.Helper()
	w.fs.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "a-0/*.log", Err: syscall.EIO, Times: 1})
	w.write(3*walFrames, w.other)
	if !errors.Is(w.Err(), syscall.EIO) || w.other.Flushed() != w.other.End() {
		w.t.Fatalf("error %v; the other log is flushed to %d of %d", w.Err(), w.other.Flushed(), w.other.End())
	}
}

// crashed returns a disk after a power loss.
func (w *walFixture) crashed(seed uint64) *vfstest.Mem {
	return w.mem.CrashClone(rand.New(rand.NewPCG(seed, 0)))
}

// survives checks that power losses leave all logs as they are now.
func (w *walFixture) survives() {
	w.t.Helper()
	for seed := range uint64(20) {
		w.wantSame(memDirectory(w.t, w.crashed(seed)))
	}
}

func (w *walFixture) wantSame(d *Directory) {
	w.t.Helper()
	for _, l := range w.dir.Logs() {
		recovered := d.Log(l.id.Topic, 0)
		w.must(recovered.Err())
		want, err := readAll(l, l.Start())
		w.must(err)
		got, err := readAll(recovered, recovered.Start())
		w.must(err)
		if !bytes.Equal(slices.Concat(got...), slices.Concat(want...)) {
			w.t.Fatalf("%s: the %d recovered batches differ from the %d acknowledged ones", l, len(got), len(want))
		}
	}
}

func wantWAL(t *testing.T, fsys vfs.FS, want bool) {
	t.Helper()
	if got, err := vfs.Exists(fsys, walPath); err != nil || got != want {
		t.Fatalf("the WAL exists: %t, want %t; error %v", got, want, err)
	}
}

func TestWALReplacesTheSyncsOfSmallAppends(t *testing.T) {
	for _, c := range []struct {
		name       string
		enabled    bool
		logs, size int
		syncs      int64
	}{
		{"small", true, 8, 100, 1},
		{"large", true, 8, smallFlush, 8},
		{"one log", true, 1, 100, 1},
		{"not enabled", false, 8, 100, 8},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfstest.NewFaults(vfstest.NewMem())
			d := memDirectory(t, fsys, withWAL)
			if c.enabled {
				d.EnableWAL()
			}
			for i := range c.logs {
				createLog(t, d, strings.Repeat("t", 1+i), LogOptions{})
			}
			var before int64
			for range 3 {
				before = fsys.Count(vfstest.OpSync | vfstest.OpSyncDir)
				for _, l := range d.Logs() {
					mustAppend(t, l, 0, simpleBatch(1, c.size))
				}
				d.round()
			}
			if got := fsys.Count(vfstest.OpSync|vfstest.OpSyncDir) - before; got != c.syncs {
				t.Errorf("%d syncs in a round, want %d", got, c.syncs)
			}
			wantWAL(t, fsys, c.syncs == 1)
			if err := d.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			wantWAL(t, fsys, false)
		})
	}
}

func TestPartitionsBeyondTheWALsLimitAreCounted(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem(), withWAL, func(o *DirectoryOptions) { o.MaxOpenFiles = 5 })
	d.EnableWAL()
	for i := range 8 {
		createLog(t, d, strings.Repeat("t", 1+i), LogOptions{})
	}
	var before float64
	for range 3 {
		before = testutil.ToFloat64(d.metrics.walBypasses)
		for _, l := range d.Logs() {
			mustAppend(t, l, 0, simpleBatch(1, 100))
		}
		d.round()
	}
	if got := testutil.ToFloat64(d.metrics.walBypasses) - before; got != 3 {
		t.Errorf("%v flushes of a round bypass the WAL, want 3", got)
	}
}

func TestTailIsReadWithoutIO(t *testing.T) {
	w := newWALFixture(t)
	want := fileContent(t, w.mem, w.active().path(logSuffix))
	w.fs.Inject(vfstest.Rule{Ops: vfstest.OpRead, Err: syscall.EIO})
	if got, err := readAll(w.Log, 0); err != nil || !bytes.Equal(slices.Concat(got...), want) {
		t.Errorf("read %d batches that differ from the file; error %v", len(got), err)
	}
}

// The other log's entries stay in the WAL, so the outdated ones beside them are still on the disk.
func TestWALDoesNotUndoLaterChanges(t *testing.T) {
	recreate := func(w *walFixture, topicID [16]byte) {
		w.must(w.dir.Delete(w.Log))
		var err error
		w.Log, err = w.dir.Create(LogID{Topic: "a", TopicID: topicID}, LogOptions{})
		w.must(err)
		w.must(w.dir.SyncCreated())
	}
	for name, change := range map[string]func(*walFixture){
		"truncation":       func(w *walFixture) { w.must(w.TruncateTo(2)) },
		"full truncation":  func(w *walFixture) { w.must(w.TruncateFullyAndStartAt(0)) },
		"trim":             func(w *walFixture) { w.must(w.TrimBefore(2)) },
		"deleted segment":  func(w *walFixture) { w.seal(); w.must(w.TrimBefore(3)); w.dir.sweepUp() },
		"compaction":       func(w *walFixture) { w.clean() },
		"new topic":        func(w *walFixture) { recreate(w, [16]byte{9}) },
		"replica returned": func(w *walFixture) { recreate(w, w.id.TopicID) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWALFixture(t)
			change(w)
			w.survives()
			mustAppend(t, w.Log, 0, simpleBatch(1, smallFlush))
			w.dir.round()
			w.write(2, w.Log)
			w.survives()
		})
	}
}

func TestWALRoundInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWALFixture(t)
		stall := w.fs.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: wal.FileName, Stall: true})
		go w.write(1, w.Log, w.other)
		<-stall.First()
		w.must(w.dir.Delete(w.other))
		other := createLog(t, w.dir, "other", LogOptions{})
		truncated := make(chan error)
		go func() { truncated <- w.TruncateTo(2) }()
		synctest.Wait()
		stall.Heal()
		w.must(<-truncated)
		w.write(1, w.Log, other)
		w.survives()
	})
}

func TestWALKeepsTheDataOfAFailedWriteBack(t *testing.T) {
	w := newWALFixture(t)
	w.failWriteBack()
	w.survives()

	w.Log = w.dir.Reopen(w.Log)
	w.must(w.Err())
	if w.End() != 3 || w.dir.wal.Used() > 0 {
		t.Errorf("after reopening, the log ends at %d and the WAL has %d bytes", w.End(), w.dir.wal.Used())
	}
	w.survives()
}

func TestWALOfAFailedLogOutlivesACleanShutdown(t *testing.T) {
	w := newWALFixture(t)
	w.failWriteBack()
	w.must(w.dir.Close(t.Context()))
	l := memDirectory(t, w.crashed(0), func(o *DirectoryOptions) { o.Clean = true }).Log("a", 0)
	if got, err := readAll(l, 0); err != nil || len(got) != 3 {
		t.Errorf("%d of 3 batches; error %v", len(got), err)
	}
}

func TestWALCompletesAStrayLog(t *testing.T) {
	w := newWALFixture(t)
	want := fileContent(t, w.mem, w.active().path(logSuffix))
	w.failWriteBack()
	w.must(w.dir.Stray(w.Log))
	w.write(1, w.other)
	if got := fileContent(t, w.crashed(0), w.active().path(logSuffix)); !bytes.Equal(got, want) {
		t.Error("the stray directory lacks acknowledged records")
	}
}

func TestWALFailureFallsBackToTheSegments(t *testing.T) {
	for _, rule := range []vfstest.Rule{
		{Ops: vfstest.OpSync, Path: wal.FileName, Err: syscall.EIO},
		{Ops: vfstest.OpWrite, Path: wal.FileName, Err: syscall.ENOSPC, Short: 100},
		{Ops: vfstest.OpWrite, Path: wal.CheckpointName + "*", Err: syscall.ENOSPC},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWALFixture(t)
			fault := w.fs.Inject(rule)
			for i := 0; fault.Fired() == 0; i++ {
				if w.write(1, w.Log, w.other); i > walFrames || w.Flushed() != w.End() {
					t.Fatalf("%+v: round %d flushed to %d of %d", rule, i, w.Flushed(), w.End())
				}
			}
			w.survives()
			fault.Heal()
			time.Sleep(time.Minute)
			w.write(1, w.Log, w.other)
			wantWAL(t, w.mem, false)
			w.write(1, w.Log, w.other)
			wantWAL(t, w.mem, true)
			w.survives()
		})
	}
}

func TestWALIsKeptUntilItsReplaySucceeds(t *testing.T) {
	w := newWALFixture(t)
	w.failWriteBack()
	for _, rule := range []vfstest.Rule{
		{Ops: vfstest.OpWrite, Path: "a-0/*.log", Err: syscall.ENOSPC},
		{Ops: vfstest.OpSync, Path: "a-0/*.log", Err: syscall.EIO, Times: 1},
	} {
		mem := w.crashed(0)
		fsys := vfstest.NewFaults(mem)
		fsys.Inject(rule)
		d := memDirectory(t, fsys)
		w.must(d.Log("other", 0).Err())
		if err := d.Log("a", 0).Err(); !errors.Is(err, rule.Err) {
			t.Fatalf("error %v, want %v", err, rule.Err)
		}
		w.wantSame(memDirectory(t, mem.CrashClone(rand.New(rand.NewPCG(0, 0)))))
		fsys.Heal()
		d.Reopen(d.Log("a", 0))
		d.round()
		w.wantSame(d)
		wantWAL(t, mem, false)
	}

	mem := w.crashed(0)
	w.must(mem.Rename(w.dirPath(), "unmounted"))
	memDirectory(t, mem)
	w.must(mem.Rename("unmounted", w.dirPath()))
	w.wantSame(memDirectory(t, mem.Kill()))
}

func TestWALRestoresProducersEpochsAndTransactions(t *testing.T) {
	w := newWALFixture(t)
	w.transact(1, 0, "a=aborted")
	w.marker(1, false)
	w.epoch = 5
	w.transact(2, 0, "b=committed")
	w.marker(2, true)
	w.transact(3, 0, "c=open")
	w.dir.round()
	w.dir.checkpoints.pass(t.Context())
	w.failWriteBack()

	l := memDirectory(t, w.crashed(0)).Log("a", 0)
	retry := []Append{{Batch: keyedBatch(3, "c", 1)}}
	w.must(l.Append(5, retry))
	if !retry[0].Duplicate || l.LastStable(l.End()) != 7 || !slices.Equal(l.Epochs(), w.Epochs()) {
		t.Errorf("duplicate %t, last stable offset %d, epochs %v", retry[0].Duplicate, l.LastStable(l.End()), l.Epochs())
	}
	wantCommitted(t, l, 0, 1, 2, 5)
}

func TestWALDrainsWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWALFixture(t)
		go w.dir.committer.run(t.Context())
		time.Sleep(wal.MaxAge + time.Second)
		if used := w.dir.wal.Used(); used > 0 {
			t.Errorf("an idle WAL has %d bytes", used)
		}
		w.survives()
	})
}

// afterEachCall runs work, and calls check before each of its calls that can change the disk, and at the end.
func afterEachCall(fsys *vfstest.Faults, work, check func()) {
	rule := vfstest.Rule{Ops: vfstest.OpAny &^ (vfstest.OpRead | vfstest.OpOpen | vfstest.OpClose | vfstest.OpStat | vfstest.OpSize), Stall: true}
	stall, done := fsys.Inject(rule), make(chan struct{})
	defer func() { fsys.Heal(); <-done }()
	go func() {
		defer close(done)
		work()
	}()
	for {
		synctest.Wait()
		check()
		if stall.Waiting() == 0 {
			return
		}
		previous := stall
		stall = fsys.Inject(rule)
		previous.Heal()
	}
}

func TestWALPowerLossAfterEveryOperation(t *testing.T) {
	if testing.Short() {
		t.Skip("recovers a thousand times")
	}
	synctest.Test(t, func(t *testing.T) {
		w := newWALFixture(t)
		acked := map[string][]record.Batch{}
		w.dir.onFlush = func(moved []*Log) {
			for _, l := range moved {
				acked[l.id.Topic], _ = readAll(l, 0)
			}
		}
		var seed uint64
		afterEachCall(w.fs, func() {
			w.write(walFrames+5, w.Log, w.other)
			acked["a"] = acked["a"][:walFrames]
			w.must(w.TruncateTo(walFrames))
			w.write(2, w.Log, w.other)
			w.seal()
			w.write(walFrames, w.Log, w.other)
			w.must(w.dir.Close(t.Context()))
		}, func() {
			for range 2 {
				seed++
				w.must(hasPrefixes(memDirectory(t, w.crashed(seed)), acked))
			}
		})
	})
}

func hasPrefixes(d *Directory, acked map[string][]record.Batch) error {
	for topic, want := range acked {
		l := d.Log(topic, 0)
		got, err := readAll(l, 0)
		if err := errors.Join(err, l.Err()); err != nil {
			return err
		}
		if !bytes.HasPrefix(slices.Concat(got...), slices.Concat(want...)) {
			return fmt.Errorf("%s: the %d recovered batches do not start with the %d acknowledged ones", l, len(got), len(want))
		}
	}
	return nil
}

func TestWALPowerLossDuringTheReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWALFixture(t)
		w.failWriteBack()
		mem, rng := w.crashed(0), rand.New(rand.NewPCG(0, 0))
		fsys := vfstest.NewFaults(mem)
		afterEachCall(fsys, func() { memDirectory(t, fsys, withWAL) }, func() {
			for range 3 {
				w.wantSame(memDirectory(t, mem.CrashClone(rng)))
			}
		})
		wantWAL(t, mem, false)
	})
}
