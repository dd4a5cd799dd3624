package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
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
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// at is the path of a file of the log orders-0.
func at(offset int64, suffix string) string { return "data/orders-0/" + offsetName(offset, suffix) }

// flip changes one bit of a file.
func flip(t *testing.T, fsys vfs.FS, path string, pos int64) {
	t.Helper()
	if err := overwrite(fsys, path, func(p []byte) { p[pos] ^= 1 }); err != nil {
		t.Fatal(err)
	}
}

// cutFile shortens a file.
func cutFile(t *testing.T, fsys vfs.FS, path string, size int64) {
	t.Helper()
	f, err := fsys.OpenReadWrite(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
}

// boot sets the boot id of a directory.
func boot(id string) func(*DirectoryOptions) {
	return func(o *DirectoryOptions) { o.BootID = id }
}

// tenBatches makes a log of ten batches of 161 bytes, flushed, in one segment; the recovery point is
// behind the first five.
func tenBatches(t *testing.T) *vfstest.Mem {
	t.Helper()
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys, boot("one"))
	l := createLog(t, d, "orders", LogOptions{})
	for i := range 10 {
		mustAppend(t, l, 2, makeBatch(batchSpec{records: 2, valueSize: 40, timestamp: int64(i), pid: 4, seq: int32(2 * i)}))
		if i == 4 {
			mustFlush(t, d)
			d.checkpoints.pass(t.Context())
		}
	}
	mustFlush(t, d)
	return fsys.Kill()
}

const tenSize = 161

// nothingKnown removes the flushed offsets since the last recovery point, as a loss of power may.
func nothingKnown(t *testing.T, fsys vfs.FS) {
	t.Helper()
	if err := fsys.Remove(filepath.Join(dataDir, flushedName)); err != nil {
		t.Fatal(err)
	}
}

// Recovery cuts off a torn write above the flushed offset, and no more. A bad batch below it is damage, even if the page cache
// has lost it.
func TestTornAndDamaged(t *testing.T) {
	for _, c := range []struct {
		name    string
		hurt    func(t *testing.T, fsys vfs.FS)
		boot    string
		end     int64 // of the recovered log
		offline bool
	}{
		{"intact", func(*testing.T, vfs.FS) {}, "one", 20, false},
		{"the last batch, flushed, is cut", func(t *testing.T, fsys vfs.FS) { cutFile(t, fsys, at(0, logSuffix), 9*tenSize+100) }, "one", 18, true},
		{"the last batch, flushed, is gone", func(t *testing.T, fsys vfs.FS) { cutFile(t, fsys, at(0, logSuffix), 9*tenSize) }, "two", 18, true},
		{"a bad batch in the middle", func(t *testing.T, fsys vfs.FS) { flip(t, fsys, at(0, logSuffix), 7*tenSize+100) }, "one", 14, true},
		{"a bad length in the middle", func(t *testing.T, fsys vfs.FS) { flip(t, fsys, at(0, logSuffix), 7*tenSize+9) }, "two", 14, true},
		{"the last batch is cut", func(t *testing.T, fsys vfs.FS) {
			nothingKnown(t, fsys)
			cutFile(t, fsys, at(0, logSuffix), 9*tenSize+100)
		}, "one", 18, false},
		{"the last batch is bad", func(t *testing.T, fsys vfs.FS) {
			nothingKnown(t, fsys)
			flip(t, fsys, at(0, logSuffix), 9*tenSize+100)
		}, "one", 18, false},
		{"a bad batch in the middle of what may not have been flushed", func(t *testing.T, fsys vfs.FS) {
			nothingKnown(t, fsys)
			flip(t, fsys, at(0, logSuffix), 7*tenSize+100)
		}, "one", 14, false},
		{"the file is shorter than what was durable", func(t *testing.T, fsys vfs.FS) { cutFile(t, fsys, at(0, logSuffix), 3*tenSize) }, "two", 0, true},
		{"the file is gone", func(t *testing.T, fsys vfs.FS) {
			if err := fsys.Remove(at(0, logSuffix)); err != nil {
				t.Fatal(err)
			}
		}, "two", 0, true},
		{"recovery points are damaged", func(t *testing.T, fsys vfs.FS) { flip(t, fsys, "data/recovery-point", 60) }, "two", 20, false},
		{"recovery points are gone, and a batch is bad", func(t *testing.T, fsys vfs.FS) {
			flip(t, fsys, at(0, logSuffix), 7*tenSize+100)
			if err := fsys.Remove("data/recovery-point"); err != nil {
				t.Fatal(err)
			}
		}, "two", 14, true},
		{"leader epochs are damaged", func(t *testing.T, fsys vfs.FS) { flip(t, fsys, "data/orders-0/leader-epoch-checkpoint", 0) }, "two", 20, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := tenBatches(t)
			c.hurt(t, fsys)
			d := memDirectory(t, fsys, boot(c.boot))
			l := d.Log("orders", 0)
			if l == nil {
				t.Fatal("the log is gone")
			}
			if offline := l.Err() != nil; offline != c.offline || l.End() != c.end {
				t.Fatalf("recovered to %d, %v", l.End(), l.Err())
			}
			if c.end > 0 {
				all, err := readAll(l, 0)
				if err != nil || int64(len(all)) != c.end/2 {
					t.Errorf("%d batches, %v", len(all), err)
				}
			}
			if c.offline {
				if !errors.Is(l.Err(), ErrCorrupt) || !errors.Is(l.Err(), ErrStorage) || !strings.Contains(l.Err().Error(), "orders-0") {
					t.Errorf("the reason: %v", l.Err())
				}
				if err := l.Append(2, []Append{{Batch: simpleBatch(1, 1)}}); !errors.Is(err, ErrStorage) {
					t.Errorf("append: %v", err)
				}
				stillOffline(t, d, fsys, c.end)
				return
			}
			if l.LatestEpoch() != 2 || l.Producers()[0].LastSequence != int32(c.end-1) {
				t.Errorf("epoch %d, producers %v", l.LatestEpoch(), l.Producers())
			}
			if base := mustAppend(t, l, 3, simpleBatch(1, 1)); base != c.end {
				t.Errorf("appended at %d", base)
			}
		})
	}
}

// Whose first segments have gone is not taken for whole after a clean stop either.
func TestLostSegmentsAfterACleanStop(t *testing.T) {
	for _, lost := range []int{0, 1, 2, 3} {
		fsys := vfstest.NewMem()
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{SegmentBytes: 1 << 20})
		for range 3 {
			mustAppend(t, l, 0, simpleBatch(1, 900_000))
		}
		l.mu.Lock()
		err := l.rollLocked(3, 0)
		l.mu.Unlock()
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		for base := range lost {
			if err := fsys.Remove(at(int64(base), logSuffix)); err != nil {
				t.Fatal(err)
			}
		}
		d = memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clean = true })
		if l := d.Log("orders", 0); (l.Err() != nil) != (lost > 0) {
			t.Errorf("%d segments lost: %d to %d, %v", lost, l.Start(), l.End(), l.Err())
		}
	}
}

// A disk may be missing at one start and be back at the next one. The log on it may lack offsets, because its leader's is compacted: that is no damage then
// either. A new log that takes its name has nothing of it.
func TestACompactedLogThatComesBack(t *testing.T) {
	for _, again := range []bool{false, true} {
		mem := vfstest.NewMem()
		d := memDirectory(t, mem)
		l := createLog(t, d, "orders", LogOptions{})
		l.SetReplicated(true)
		add := func(at int64) {
			b := simpleBatch(1, 10)
			b.SetBaseOffset(at)
			b.SetLeaderEpoch(1)
			if err := l.AppendReplicated([]record.Batch{b}); err != nil {
				t.Fatal(err)
			}
			mustFlush(t, d)
		}
		add(0)
		add(10)
		l.SetRetentionBound(11)
		d.checkpoints.pass(t.Context())
		d.watermarks.saveOrWarn()
		add(20)
		mem = mem.Kill()
		if err := mem.Rename("data/orders-0", "elsewhere"); err != nil {
			t.Fatal(err)
		}
		d = memDirectory(t, mem)
		if len(d.Missing()) != 1 {
			t.Fatalf("missing: %v", d.Missing())
		}
		if again {
			createLog(t, d, "orders", LogOptions{})
			if at, hw := d.cleaner.points.stored("orders-0"), d.watermarks.stored("orders-0"); at >= 0 || hw >= 0 {
				t.Errorf("a new log is clean to %d, with a high watermark of %d", at, hw)
			}
			if l = memDirectory(t, mem.Kill()).Log("orders", 0); l.Err() != nil || l.End() != 0 {
				t.Errorf("after a kill the new log ends at %d: %v", l.End(), l.Err())
			}
			continue
		}
		if err := mem.Rename("elsewhere", "data/orders-0"); err != nil {
			t.Fatal(err)
		}
		l = memDirectory(t, mem).Log("orders", 0)
		if l.Err() != nil || l.End() != 21 || l.RetentionBound() != 11 {
			t.Errorf("the log ends at %d, with a high watermark of %d: %v", l.End(), l.RetentionBound(), l.Err())
		}
	}
}

// A log that failed while its start was changed is whole after a kill too, once it was recovered: the start may not have been written before that.
func TestTheStartOfALogThatIsReopened(t *testing.T) {
	for name, c := range map[string]struct {
		fault      vfstest.Rule
		change     func(l *Log) error
		start, end int64
	}{
		"trimmed":                {vfstest.Rule{Ops: vfstest.OpRename, Path: "*" + checkpointName}, func(l *Log) error { return l.TrimBefore(20) }, 20, 30},
		"emptied":                {vfstest.Rule{Ops: vfstest.OpSync, Path: "*.log"}, func(l *Log) error { return l.TruncateFullyAndStartAt(1000) }, 1000, 1000},
		"emptied, and not noted": {vfstest.Rule{Ops: vfstest.OpRename, Path: "*" + checkpointName, Nth: 2}, func(l *Log) error { return l.TruncateFullyAndStartAt(1000) }, 1000, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfstest.NewMem()
			faults := vfstest.NewFaults(mem)
			d := memDirectory(t, faults)
			l := createLog(t, d, "orders", LogOptions{SegmentBytes: 1000})
			for range 30 {
				mustAppend(t, l, 1, simpleBatch(1, 100))
			}
			mustFlush(t, d)
			d.checkpoints.pass(t.Context())
			c.fault.Err = syscall.EIO
			failure := faults.Inject(c.fault)
			if err := c.change(l); err == nil {
				t.Fatal("the disk does not fail")
			}
			failure.Heal()
			_ = l.fence("write", syscall.EIO)
			if l = d.Reopen(l); l.Err() != nil || l.Start() != c.start || l.End() != c.end {
				t.Fatalf("the log has %d to %d: %v", l.Start(), l.End(), l.Err())
			}
			mustAppend(t, l, 1, simpleBatch(1, 100))
			mustFlush(t, d)
			l = memDirectory(t, mem.Kill()).Log("orders", 0)
			if l.Err() != nil || l.Start() != c.start || l.End() != c.end+1 {
				t.Errorf("after a kill the log has %d to %d: %v", l.Start(), l.End(), l.Err())
			}
		})
	}
}

// The file with the topic id is not written again after a failed flush. Records that the log takes after its recovery are not lost with it.
func TestTheTopicIDOfALogThatIsReopened(t *testing.T) {
	for seed := range uint64(20) {
		mem := vfstest.NewMem()
		faults := vfstest.NewFaults(mem)
		d := memDirectory(t, faults)
		l := createLog(t, d, "orders", LogOptions{})
		failure := faults.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "*" + partitionName, Err: syscall.EIO})
		mustAppend(t, l, 1, simpleBatch(1, 100))
		mustFlush(t, d)
		failure.Heal()
		if l.Err() == nil {
			t.Fatal("the disk does not fail")
		}
		l = d.Reopen(l)
		mustAppend(t, l, 1, simpleBatch(1, 100))
		mustFlush(t, d)
		l = memDirectory(t, mem.Crash(rand.New(rand.NewPCG(seed, 1)))).Log("orders", 0)
		if l == nil || l.Err() != nil || l.End() != 2 {
			t.Fatalf("seed %d: after a loss of power there is %v", seed, l)
		}
	}
}

// A log that nobody has written to is whole after a clean stop, also if retention has just begun a new segment.
func TestASegmentThatBeginsBeforeACleanStop(t *testing.T) {
	now := clock.NewManual(1_700_000_000_000)
	fsys := vfstest.NewMem()
	open := func(clean bool) (*Directory, *Log) {
		d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clock, o.Clean = now, clean })
		return d, d.Log("orders", 0)
	}
	d, _ := open(false)
	mustAppend(t, createLog(t, d, "orders", LogOptions{}), 0, simpleBatch(1, 100))
	for range 2 {
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		var l *Log
		if d, l = open(true); !l.Intact() || l.End() != 1 {
			t.Errorf("the log ends at %d, intact %v, %d segments", l.End(), l.Intact(), l.Segments())
		}
		now.Add(1000 * time.Hour)
		l.SetOptions(LogOptions{RetentionMillis: 10_000 * time.Hour.Milliseconds()})
		d.retain(t.Context(), now.NowMillis())
	}
}

// A start does not wait for the files of deleted segments to be freed, which takes a second for each GB, unless recovery may
// need their space.
func TestDeletedSegmentsDoNotHoldUpACleanStart(t *testing.T) {
	for _, clean := range []bool{true, false} {
		fsys := vfstest.NewMem()
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{SegmentBytes: 500, FileDeleteDelay: time.Minute})
		for range 20 {
			mustAppend(t, l, 0, simpleBatch(1, 100))
		}
		mustFlush(t, d)
		if err := l.TrimBefore(15); err != nil {
			t.Fatal(err)
		}
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if deletedFiles(t, fsys, l) == 0 {
			t.Fatal("nothing was set aside")
		}
		d = memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clean = clean })
		if n := deletedFiles(t, fsys, l); (n > 0) != clean {
			t.Errorf("clean %v: %d files of deleted segments are there when the logs are open", clean, n)
		}
		d.sweepUp()
		if n := deletedFiles(t, fsys, l); n != 0 {
			t.Errorf("clean %v: %d files of deleted segments stay", clean, n)
		}
		if l := d.Log("orders", 0); l.Err() != nil || l.Start() != 15 || l.End() != 20 {
			t.Errorf("clean %v: %d to %d, %v", clean, l.Start(), l.End(), l.Err())
		}
	}
}

// stillOffline looks whether a damaged log is found damaged at every later start, after a clean stop and another boot too.
func stillOffline(t *testing.T, d *Directory, fsys *vfstest.Mem, end int64) {
	t.Helper()
	if err := d.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, clean := range []bool{true, false} {
		d = memDirectory(t, fsys, boot("three"), func(o *DirectoryOptions) { o.Clean = clean })
		if l := d.Log("orders", 0); l == nil || l.Err() == nil || l.End() != end {
			t.Errorf("clean %v: the log is back: %v", clean, l)
		}
	}
}

// Recovery reads only the part of a log that may not have been flushed.
func TestRecoveryReadsLittle(t *testing.T) {
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{SegmentBytes: 1 << 20})
	other := createLog(t, d, "other", LogOptions{})
	for i := range 300 {
		mustAppend(t, l, 0, makeBatch(batchSpec{records: 1, valueSize: 16000, timestamp: int64(i), pid: 3, seq: int32(i)}))
		mustAppend(t, other, 0, simpleBatch(1, 100))
	}
	mustFlush(t, d)
	d.checkpoints.pass(t.Context())
	for i := range 3 {
		mustAppend(t, l, 0, makeBatch(batchSpec{records: 1, valueSize: 16000, timestamp: int64(i), pid: 3, seq: int32(300 + i)}))
	}
	mustFlush(t, d)
	before := l.mu.producers.Encode()
	var out bytes.Buffer
	back := memDirectory(t, fsys.Kill(), func(o *DirectoryOptions) { o.Logger = slog.New(slog.NewTextHandler(&out, nil)) })
	if back.Log("orders", 0).End() != 303 || back.Log("other", 0).End() != 300 {
		t.Error("not all is there")
	}
	if !bytes.Equal(before, back.Log("orders", 0).mu.producers.Encode()) {
		t.Error("another producer state")
	}
	if !strings.Contains(out.String(), fmt.Sprintf("scanned_bytes=%d", 3*16071)) && !strings.Contains(out.String(), "scanned_bytes=48") {
		t.Errorf("scanned: %s", out.String())
	}
}

// A start that has to read all of a log does not keep the indexes and the producer state of every segment in memory.
func TestRecoveryKeepsLittleInMemory(t *testing.T) {
	mem := vfstest.NewMem()
	d := memDirectory(t, mem)
	l := createLog(t, d, "orders", LogOptions{SegmentBytes: 500})
	for i := range 200 {
		mustAppend(t, l, 0, makeBatch(batchSpec{records: 1, valueSize: 160, pid: int64(1 + i)}))
	}
	before, last := l.mu.producers.Encode(), l.active().base
	if err := d.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	flip(t, mem, "data/recovery-point", 60)

	fsys := vfstest.NewFaults(mem)
	written := fsys.Inject(vfstest.Rule{Ops: vfstest.OpCreate, Path: "*.snapshot.tmp"})
	reached := fsys.Inject(vfstest.Rule{Ops: vfstest.OpOpen, Path: offsetName(last, logSuffix), Stall: true})
	d, err := OpenDirectory(DirectoryOptions{FS: fsys, Path: dataDir})
	if err != nil {
		t.Fatal(err)
	}
	recovered := make(chan error, 1)
	go func() { recovered <- d.Recover(t.Context()) }()
	<-reached.First()
	if n, all := written.Fired(), l.Segments()-1; n != all {
		t.Errorf("when the last segment is read, the producer state of %d is written, there are %d before it", n, all)
	}
	reached.Heal()
	if err := <-recovered; err != nil {
		t.Fatal(err)
	}
	l = d.Log("orders", 0)
	if l.Err() != nil || l.End() != 200 || !bytes.Equal(before, l.mu.producers.Encode()) {
		t.Errorf("recovered to %d, %v", l.End(), l.Err())
	}
	for _, s := range (*l.segments.Load())[1:] {
		if _, err := l.readSnapshot(s.base); err != nil {
			t.Error(err)
		}
	}
	if err := indexesEqualScan(l); err != nil {
		t.Error(err)
	}
}

// The producer state is bounded work too: inside a large segment it is saved now and then.
func TestSnapshotsInsideASegment(t *testing.T) {
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{WriteCaching: true})
	if testing.Short() {
		t.Skip("appends 40 MiB")
	}
	value := strings.Repeat("x", 1<<20)
	for i := range 40 {
		b := record.NewBuilder()
		b.ProducerID, b.ProducerEpoch, b.BaseSequence = 3, 0, int32(i)
		b.Add(1, nil, []byte(value))
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, 0, batch)
		if i%8 == 7 {
			mustFlush(t, d)
			d.checkpoints.pass(t.Context())
		}
	}
	if len(l.mu.checkpoint.snapshots) != 1 || l.mu.checkpoint.snapshots[0] != 32 {
		t.Errorf("snapshots at %v", l.mu.checkpoint.snapshots)
	}
}

func TestLogsThatAreGoneAreMissed(t *testing.T) {
	fsys := tenBatches(t)
	if err := fsys.RemoveAll("data/orders-0"); err != nil {
		t.Fatal(err)
	}
	d := memDirectory(t, fsys)
	if ids := d.Missing(); len(ids) != 1 || ids[0].Topic != "orders" {
		t.Fatalf("missing: %v", ids)
	}
	if err := d.checkpoints.save(true); err != nil {
		t.Fatal(err)
	}
	d = memDirectory(t, fsys)
	if ids := d.Missing(); len(ids) != 1 {
		t.Fatalf("missing at the next start: %v", ids)
	}
	createLog(t, d, "orders", LogOptions{})
	if ids := d.Missing(); len(ids) != 0 {
		t.Fatalf("missing although it was created anew: %v", ids)
	}
}

// A log that was created, durably, and never flushed keeps its topic id when its files are lost.
func TestCreationsAreDurableTogether(t *testing.T) {
	for seed := range uint64(6) {
		mem := vfstest.NewMem()
		fsys := vfstest.NewFaults(mem)
		d := memDirectory(t, fsys)
		for i := range 50 {
			if _, err := d.Create(LogID{Topic: "t", Partition: int32(i), TopicID: [16]byte{7, byte(i)}}, LogOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		syncs := fsys.Count(vfstest.OpSync | vfstest.OpSyncDir)
		if err := d.SyncCreated(); err != nil {
			t.Fatal(err)
		}
		if n := fsys.Count(vfstest.OpSync|vfstest.OpSyncDir) - syncs; n != 2 {
			t.Fatalf("%d syncs for 50 logs", n)
		}
		back := memDirectory(t, mem.Crash(rand.New(rand.NewPCG(seed, seed))))
		if n := len(back.Logs()); n != 50 {
			t.Fatalf("seed %d: %d logs after a loss of power", seed, n)
		}
		for i, l := range back.Logs() {
			if l.ID().TopicID != [16]byte{7, byte(i)} || l.ID().Partition != int32(i) {
				t.Fatalf("seed %d: %v has topic id %v", seed, l, l.ID().TopicID)
			}
		}
	}
}

// Records survive that were flushed to a log which was emptied at the offset where it began, before any further checkpoint.
func TestRecoveryAfterEmptyingAtTheStart(t *testing.T) {
	for seed := range uint64(20) {
		mem := vfstest.NewMem()
		d := memDirectory(t, mem)
		l := createLog(t, d, "orders", LogOptions{})
		mustAppend(t, l, 0, simpleBatch(1, 10))
		mustFlush(t, d)
		if err := l.TrimBefore(1); err != nil {
			t.Fatal(err)
		}
		if err := l.TruncateFullyAndStartAt(1); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, 0, simpleBatch(3, 10))
		mustFlush(t, d)
		back := memDirectory(t, mem.Crash(rand.New(rand.NewPCG(seed, seed)))).Log("orders", 0)
		if back.Start() != 1 || back.End() != 4 || back.Err() != nil {
			t.Fatalf("seed %d: from %d to %d, error %v", seed, back.Start(), back.End(), back.Err())
		}
	}
}

// A topic that was deleted and made again under its name is not taken for the old one.
func TestDeleteAndCreateAgain(t *testing.T) {
	for seed := range uint64(20) {
		mem := vfstest.NewMem()
		d := memDirectory(t, mem)
		old := createLog(t, d, "orders", LogOptions{})
		mustAppend(t, old, 0, simpleBatch(10, 100), simpleBatch(10, 100))
		mustFlush(t, d)
		d.checkpoints.pass(t.Context())
		if err := d.Delete(old); err != nil {
			t.Fatal(err)
		}
		id := LogID{Topic: "orders", TopicID: [16]byte{99}}
		l, err := d.Create(id, LogOptions{})
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, 0, simpleBatch(1, 10))
		mustFlush(t, d)
		if seed%2 == 0 {
			d.sweepUp()
		}
		back := memDirectory(t, mem.Crash(rand.New(rand.NewPCG(seed, 1)))).Log("orders", 0)
		if back == nil || back.ID() != id || back.Err() != nil || back.End() != 1 {
			t.Fatalf("seed %d: %v, %v", seed, back, back.Err())
		}
	}
}

func TestWhatIsLeftOfDeletionsGoesAtTheNextStart(t *testing.T) {
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	a, b := createLog(t, d, "a", LogOptions{}), createLog(t, d, "b", LogOptions{})
	mustAppend(t, a, 0, simpleBatch(1, 1))
	mustFlush(t, d)
	if err := d.Delete(a); err != nil {
		t.Fatal(err)
	}
	if err := d.Stray(b); err != nil {
		t.Fatal(err)
	}
	if len(d.Logs()) != 0 {
		t.Errorf("logs: %v", d.Logs())
	}
	d = memDirectory(t, fsys.Kill())
	d.sweepUp()
	var names []string
	infos, err := d.fs.ReadDir(dataDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, info := range infos {
		names = append(names, removedSuffix(info.Name))
	}
	if slices.Contains(names, deleteDirSuffix) || !slices.Contains(names, strayDirSuffix) {
		t.Errorf("left: %v", infos)
	}
}

// The files of a log that was set aside are there for as long as they are needed, also if it cannot be read for a moment whose they are.
func TestNeededFilesStay(t *testing.T) {
	fsys, needed := vfstest.NewFaults(vfstest.NewMem()), true
	d := memDirectory(t, fsys, func(o *DirectoryOptions) {
		o.Needed = func(s StrayLog, _ bool) bool { return needed && s.ID.Topic == "orders" }
	})
	l := createLog(t, d, "orders", LogOptions{})
	mustAppend(t, l, 0, simpleBatch(1, 1))
	if err := d.Stray(l); err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{nil, syscall.EMFILE, syscall.EIO} {
		failure := fsys.Inject(vfstest.Rule{Ops: vfstest.OpOpen, Path: "*" + partitionName, Err: err})
		d.remover.remove(t.Context(), []removal{{path: l.dirPath(), tree: true}})
		failure.Heal()
		if there, _ := vfs.Exists(fsys, l.file(offsetName(0, logSuffix))); !there {
			t.Fatalf("the files are gone after %v", err)
		}
	}
	needed = false
	d.remover.remove(t.Context(), []removal{{path: l.dirPath(), tree: true}})
	if there, _ := vfs.Exists(fsys, l.dirPath()); there {
		t.Error("the files stay although nobody needs them")
	}
}

// The recovery points of all logs are written once for all logs that are deleted together, and not before their space is free.
func TestManyDeletions(t *testing.T) {
	fsys := vfstest.NewFaults(vfstest.NewMem())
	d := memDirectory(t, fsys)
	for i := range 1000 {
		l, err := d.Create(LogID{Topic: "t", Partition: int32(i), TopicID: [16]byte{7}}, LogOptions{})
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, 0, simpleBatch(1, 1))
	}
	for _, l := range d.Logs() {
		if err := d.Delete(l); err != nil {
			t.Fatal(err)
		}
	}
	unlinked := fsys.Inject(vfstest.Rule{Ops: vfstest.OpRemove, Path: "*.log"})
	written := fsys.Inject(vfstest.Rule{Ops: vfstest.OpCreate, Path: "recovery-point.tmp"})
	first := fsys.Inject(vfstest.Rule{Ops: vfstest.OpCreate, Path: "recovery-point.tmp", Stall: true})
	done := make(chan struct{})
	go func() { defer close(done); d.sweepUp() }()
	<-first.First()
	if n := unlinked.Fired(); n != 1000 {
		t.Errorf("%d files are unlinked before the recovery points are written", n)
	}
	first.Heal()
	<-done
	infos, err := fsys.ReadDir(dataDir)
	if err != nil {
		t.Fatal(err)
	}
	if n := written.Fired(); n != 1 || len(infos) > 10 {
		t.Errorf("the recovery points are written %d times, %d files and directories are left", n, len(infos))
	}
}

// A start that the disk fails leaves the log offline, and the next one finds it as it was.
func TestRecoveryThatFails(t *testing.T) {
	for _, rule := range []vfstest.Rule{
		{Ops: vfstest.OpReadDir, Path: "orders-0"}, {Ops: vfstest.OpRead, Path: "*.log"}, {Ops: vfstest.OpSync, Path: "*.log"}, {Ops: vfstest.OpOpen, Path: "*.log"},
	} {
		fsys := vfstest.NewFaults(tenBatches(t))
		rule.Err = syscall.EIO
		bad := fsys.Inject(rule)
		d := memDirectory(t, fsys, boot("two"))
		l := d.Log("orders", 0)
		if l == nil || !errors.Is(l.Err(), syscall.EIO) {
			t.Fatalf("%+v: %v", rule, l)
		}
		if err := d.Close(context.Background()); err != nil {
			t.Errorf("%+v: close: %v", rule, err)
		}
		bad.Heal()
		d = memDirectory(t, fsys, boot("two"), func(o *DirectoryOptions) { o.Clean = true })
		if l := d.Log("orders", 0); l == nil || l.Err() != nil || l.End() != 20 {
			t.Errorf("%+v: at the next start: %v", rule, l.Err())
		}
	}
}

// What a failed start cannot read of a log is still expected of it at the next one: which topic it belongs to, where it begins, what its producers have
// sent, and its high watermark.
func TestALogOutOfReachStaysAsItWas(t *testing.T) {
	for _, rule := range []vfstest.Rule{
		{Ops: vfstest.OpReadDir, Path: "orders-0"}, {Ops: vfstest.OpOpen, Path: partitionName}, {Ops: vfstest.OpRead, Path: "*.log"}, {Ops: vfstest.OpSync, Path: "*.log"},
	} {
		for _, pointsLost := range []bool{false, true} {
			name := fmt.Sprintf("%+v, recovery points lost: %v", rule, pointsLost)
			mem := vfstest.NewMem()
			fsys := vfstest.NewFaults(mem)
			d := memDirectory(t, fsys)
			l := createLog(t, d, "orders", LogOptions{SegmentBytes: 500})
			for i := range 9 {
				mustAppend(t, l, 0, makeBatch(batchSpec{records: 1, valueSize: 160, pid: 4, seq: int32(i)}))
			}
			mustFlush(t, d)
			l.SetReplicated(true)
			l.SetRetentionBound(8)
			d.checkpoints.pass(t.Context())
			if err := l.TrimBefore(5); err != nil {
				t.Fatal(err)
			}
			id := l.ID()
			if err := d.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			if pointsLost {
				flip(t, mem, "data/recovery-point", 60)
			}

			rule.Err = syscall.EIO
			bad := fsys.Inject(rule)
			d = memDirectory(t, fsys)
			l = d.Log("orders", 0)
			if l == nil || !errors.Is(l.Err(), syscall.EIO) || l.ID() != id && l.ID().Known() || !l.ID().Known() && !pointsLost {
				t.Fatalf("%s: %+v, %v", name, l.ID(), l.Err())
			}
			if err := d.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			bad.Heal()

			l = memDirectory(t, fsys).Log("orders", 0)
			if l == nil || l.Err() != nil || l.ID() != id || l.End() != 9 || l.RetentionBound() != 8 {
				t.Fatalf("%s: at the next start %v to %d, high watermark %d, %v", name, l.ID(), l.End(), l.RetentionBound(), l.Err())
			}
			if l.Start() != 5 || len(l.Producers()) != 1 || l.Producers()[0].LastSequence != 8 {
				t.Errorf("%s: at the next start from %d, producers %+v", name, l.Start(), l.Producers())
			}
		}
	}
}

// A log stays if nothing says any more which topic it belongs to, and is back when its partition.metadata is.
func TestALogWithoutATopicStays(t *testing.T) {
	fsys := tenBatches(t)
	lost := fileContent(t, fsys, "data/orders-0/partition.metadata")
	if err := errors.Join(fsys.Remove("data/orders-0/partition.metadata"), fsys.Remove("data/recovery-point")); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		d := memDirectory(t, fsys)
		if l := d.Log("orders", 0); l == nil || l.ID().Known() || l.Err() == nil {
			t.Fatalf("%v", d.Logs())
		}
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if err := vfs.ReplaceFile(fsys, "data/orders-0/partition.metadata", lost); err != nil {
		t.Fatal(err)
	}
	if l := memDirectory(t, fsys).Log("orders", 0); l == nil || l.Err() != nil || l.End() != 20 {
		t.Errorf("with its file: %v", l)
	}
}

// Directories that people have made stay as they are, with all that is in them, though they have names like those of logs. What a crash has left of a log
// that was being created goes.
func TestDirectoriesOfOthersStay(t *testing.T) {
	files := []string{"2026-12-21/notes", "2026-12-21/x.tmp", "2026-12-21/more/notes", "backup-2024/00000000000000000000.log", "backup-2024/README", "damaged-1/partition.metadata", "damaged-1/x"}
	for _, pointsLost := range []bool{false, true} {
		fsys := tenBatches(t)
		if pointsLost {
			flip(t, fsys, "data/recovery-point", 60)
		}
		for _, name := range append(files, "left-1/partition.metadata", "left-1/00000000000000000000.snapshot.tmp") {
			path := filepath.Join(dataDir, name)
			if err := errors.Join(fsys.MkdirAll(filepath.Dir(path)), vfs.ReplaceFile(fsys, path, []byte("text"))); err != nil {
				t.Fatal(err)
			}
		}
		d := memDirectory(t, fsys)
		d.sweepUp()
		for _, name := range files {
			if got := fileContent(t, fsys, filepath.Join(dataDir, name)); string(got) != "text" {
				t.Errorf("%s has %q", name, got)
			}
		}
		if there, err := vfs.Exists(fsys, "data/left-1"); there || err != nil {
			t.Errorf("what is left of a creation stays: %v", err)
		}
	}
}

// While the logs are recovered, other parts of the node write files of their own.
func TestRecoveryLeavesFilesAloneThatAreBeingWritten(t *testing.T) {
	fsys := vfstest.NewFaults(tenBatches(t))
	writing := fsys.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "meta.properties.tmp", Stall: true})
	written := make(chan error, 1)
	go func() { written <- datadir.SaveMeta(fsys, dataDir, &datadir.Meta{ClusterID: "founded"}) }()
	<-writing.First()
	memDirectory(t, fsys)
	writing.Heal()
	if err := <-written; err != nil {
		t.Error(err)
	}
}

// An intact log opens on a full disk, whatever a crash has left undone, and has that done when there is space.
func TestLogsOpenOnAFullDisk(t *testing.T) {
	for _, c := range []struct {
		name  string
		crash func(t *testing.T, fsys *vfstest.Faults, l *Log) // leaves something undone
		start int64
	}{
		{"segments below the start", func(t *testing.T, fsys *vfstest.Faults, l *Log) {
			fsys.Inject(vfstest.Rule{Ops: vfstest.OpCreate, Path: "*.snapshot.tmp", Err: syscall.EIO}) // the last step before they go
			if err := l.TrimBefore(7); !errors.Is(err, syscall.EIO) {
				t.Fatal(err)
			}
		}, 7},
		{"a cleaned segment without its name", func(t *testing.T, fsys *vfstest.Faults, l *Log) {
			if err := vfs.ReplaceFile(fsys, at(0, logSuffix+swapSuffix), fileContent(t, fsys, at(0, logSuffix))); err != nil {
				t.Fatal(err)
			}
		}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			mem := vfstest.NewMem()
			fsys := vfstest.NewFaults(mem)
			d := memDirectory(t, fsys)
			l := createLog(t, d, "orders", LogOptions{SegmentBytes: 500})
			for range 9 {
				mustAppend(t, l, 0, simpleBatch(1, 160))
			}
			mustFlush(t, d)
			c.crash(t, fsys, l)

			mem = mem.Kill()
			fsys = vfstest.NewFaults(mem)
			full := fsys.Inject(vfstest.Rule{Ops: vfstest.OpCreate | vfstest.OpWrite, Err: syscall.ENOSPC})
			d = memDirectory(t, fsys)
			l = d.Log("orders", 0)
			if l.Err() != nil || l.Start() != c.start || l.End() != 9 {
				t.Fatalf("from %d to %d, %v", l.Start(), l.End(), l.Err())
			}
			if full.Fired() == 0 {
				t.Error("the disk was not full")
			}
			full.Heal()
			d.retain(t.Context(), 0)
			d.checkpoints.pass(t.Context())
			if all, err := readAll(l, l.Start()); err != nil || int64(len(all)) != 9-c.start {
				t.Errorf("%d batches, %v", len(all), err)
			}
			if first := (*l.segments.Load())[0].base; first+3 <= c.start {
				t.Errorf("the log begins at %d, its first segment at %d", c.start, first)
			}
			if err := indexesEqualScan(l); err != nil {
				t.Error(err)
			}
		})
	}
}

// Recovery releases the space that a killed process had preallocated. That does not count as a write to the segment.
func TestSpaceThatAKilledProcessHasReserved(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(d *Directory, l *Log) error
	}{
		{"the segment ends by its age", func(d *Directory, l *Log) error {
			l.SetOptions(LogOptions{SegmentMillis: 1, RetentionMillis: time.Hour.Milliseconds() * 1000})
			d.retain(context.Background(), d.clock.NowMillis())
			if l.Segments() != 2 {
				return errors.New("no new segment")
			}
			mustFlush(t, d)
			d.checkpoints.pass(context.Background())
			return nil
		}},
		{"the node starts", func(*Directory, *Log) error { return nil }},
		{"the node stops", func(d *Directory, _ *Log) error { return d.Close(context.Background()) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfstest.NewMem()
				d := memDirectory(t, mem)
				l := createLog(t, d, "orders", LogOptions{Preallocate: true})
				mustAppend(t, l, 0, makeBatch(batchSpec{timestamp: time.Now().UnixMilli()}))
				mustFlush(t, d)
				mem = mem.Kill()
				before, err := mem.Stat(at(0, logSuffix))
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Hour)

				fsys := vfstest.NewFaults(mem)
				given := fsys.Inject(vfstest.Rule{Ops: vfstest.OpTruncate, Path: "*.log"})
				d = memDirectory(t, fsys)
				if err := c.end(d, d.Log("orders", 0)); err != nil {
					t.Fatal(err)
				}
				if given.Fired() != 1 {
					t.Errorf("given back %d times", given.Fired())
				}
				if after, err := mem.Stat(at(0, logSuffix)); err != nil || after.ModTime.UnixMilli() != before.ModTime.UnixMilli() {
					t.Errorf("last written %v, not %v: %v", after.ModTime, before.ModTime, err)
				}
				d.shutAll()
			})
		})
	}
}

// What the recovery points say of an older log does not hide that another one of its name is damaged.
func TestTheLineOfAnOlderLog(t *testing.T) {
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{SegmentBytes: 500})
	for range 9 {
		mustAppend(t, l, 0, simpleBatch(1, 160))
	}
	mustFlush(t, d)
	last := l.active().base
	points := &checkpoint{entries: map[string]checkpointEntry{"orders-0": {id: LogID{Topic: "orders", TopicID: [16]byte{99}}, start: 500, point: point{offset: 500, base: 500}}}}
	if err := errors.Join(fsys.Remove(at(0, logSuffix)), vfs.ReplaceFile(fsys, "data/recovery-point", points.encode([]string{"orders-0"}))); err != nil {
		t.Fatal(err)
	}
	fsys = fsys.Kill()
	if l := memDirectory(t, fsys).Log("orders", 0); !errors.Is(l.Err(), ErrCorrupt) {
		t.Errorf("from %d to %d, %v", l.Start(), l.End(), l.Err())
	}
	if there, err := vfs.Exists(fsys, at(last, logSuffix)); !there || err != nil {
		t.Errorf("its last segment is gone: %v", err)
	}
}

// A log that cannot be created takes nothing away that had its name.
func TestACreationThatFailsRemovesNothingElse(t *testing.T) {
	fsys := vfstest.NewFaults(vfstest.NewMem())
	d := memDirectory(t, fsys)
	if err := errors.Join(fsys.MkdirAll("data/orders-0"), vfs.ReplaceFile(fsys, at(0, logSuffix), []byte("text"))); err != nil {
		t.Fatal(err)
	}
	fsys.Inject(vfstest.Rule{Ops: vfstest.OpRename, Path: "orders-0", Err: syscall.EIO})
	if _, err := d.Create(LogID{Topic: "orders", TopicID: [16]byte{1}}, LogOptions{}); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	if got := fileContent(t, fsys, at(0, logSuffix)); string(got) != "text" {
		t.Errorf("%q", got)
	}
}

// A log that was set aside and is moved back has all that it had, wherever it begins and whatever compaction has taken out of it.
func TestALogThatIsMovedBackIsWhole(t *testing.T) {
	for _, c := range []struct {
		name    string
		fails   vfstest.Rule // at the first start with it
		prepare func(l *Log) error
	}{
		{"whole", vfstest.Rule{Ops: vfstest.OpOpen, Path: partitionName}, func(*Log) error { return nil }},
		{"trimmed", vfstest.Rule{Ops: vfstest.OpOpen, Path: epochsName}, func(l *Log) error { return l.TrimBefore(l.End() - 2) }},
		{"copied anew", vfstest.Rule{Ops: vfstest.OpCreate, Path: "orders-0/*"}, func(l *Log) error {
			if err := l.TruncateFullyAndStartAt(500); err != nil {
				return err
			}
			b := makeBatch(batchSpec{records: 3, valueSize: 100})
			b.SetBaseOffset(500)
			b.SetLeaderEpoch(4)
			return l.AppendReplicated([]record.Batch{b})
		}},
		{"copied anew, with holes", vfstest.Rule{Ops: vfstest.OpRead, Path: "*" + logSuffix}, func(l *Log) error {
			if err := l.TruncateFullyAndStartAt(500); err != nil {
				return err
			}
			var batches []record.Batch
			for i := range int64(3) {
				b := makeBatch(batchSpec{records: 1, valueSize: 10})
				b.SetBaseOffset(500 + 10*i)
				b.SetLeaderEpoch(4)
				batches = append(batches, b)
			}
			return l.AppendReplicated(batches)
		}},
		{"with holes", vfstest.Rule{Ops: vfstest.OpRead, Path: "*" + logSuffix}, func(l *Log) error {
			var batches []record.Batch
			for i := range int64(3) {
				b := makeBatch(batchSpec{records: 1, valueSize: 10})
				b.SetBaseOffset(l.End() + 10*i)
				b.SetLeaderEpoch(4)
				batches = append(batches, b)
			}
			return l.AppendReplicated(batches)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfstest.NewMem()
			d := memDirectory(t, fsys)
			l := createLog(t, d, "orders", LogOptions{SegmentBytes: 500})
			for range 9 {
				mustAppend(t, l, 0, simpleBatch(1, 160))
			}
			mustFlush(t, d)
			d.checkpoints.pass(t.Context())
			if err := c.prepare(l); err != nil {
				t.Fatal(err)
			}
			mustFlush(t, d)
			d.checkpoints.pass(t.Context())
			from, end := (*l.segments.Load())[0].base, l.End()
			want, err := readAll(l, l.Start())
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(d.Stray(l), d.Close(t.Context())); err != nil {
				t.Fatal(err)
			}
			if err := memDirectory(t, fsys).Close(t.Context()); err != nil { // a start without it forgets what was known of it
				t.Fatal(err)
			}
			if err := fsys.Rename(l.dirPath(), "data/orders-0"); err != nil {
				t.Fatal(err)
			}
			faults := vfstest.NewFaults(fsys)
			c.fails.Err = syscall.EIO
			fault := faults.Inject(c.fails)
			d = memDirectory(t, faults)
			if l := d.Log("orders", 0); fault.Fired() == 0 || l == nil || l.Err() == nil {
				t.Errorf("a start that cannot read or write a file of the log: %d faults", fault.Fired())
			}
			if err := d.Close(t.Context()); err != nil {
				t.Log(err)
			}
			for _, clean := range []bool{true, false} {
				d = memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clean = clean })
				l = d.Log("orders", 0)
				if l == nil || l.Err() != nil || l.Start() != from || l.End() != end {
					t.Fatalf("from %d to %d, not %d to %d, %v", l.Start(), l.End(), from, end, l.Err())
				}
				if got, err := readAll(l, l.End()-1); err != nil || len(got) != 1 || !bytes.Equal(got[0], want[len(want)-1]) {
					t.Errorf("%d batches, %v", len(got), err)
				}
				if err := d.Close(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// The order in which bytes are damaged does not matter: no bytes in the files of a log make recovery panic or hang.
func FuzzRecovery(f *testing.F) {
	f.Add([]byte(makeBatch(batchSpec{records: 2, valueSize: 20, pid: 1})), []byte{0, 0, 0, 1, 0, 0, 0, 0}, []byte{}, []byte("0\n1\n0 0\n"), []byte{})
	f.Fuzz(func(t *testing.T, data, index, times, epochs, point []byte) {
		fsys := vfstest.NewMem()
		if err := fsys.MkdirAll("data/orders-0"); err != nil {
			t.Fatal(err)
		}
		for name, p := range map[string][]byte{
			at(0, logSuffix): data, at(0, indexSuffix): index, at(0, timeIndexSuffix): times, "data/orders-0/leader-epoch-checkpoint": epochs,
			"data/orders-0/partition.metadata": encodePartitionMetadata([16]byte{1}), "data/recovery-point": point,
		} {
			if err := vfs.ReplaceFile(fsys, name, p); err != nil {
				t.Fatal(err)
			}
		}
		d := memDirectory(t, fsys)
		l := d.Log("orders", 0)
		if l == nil {
			t.Fatal("the log is gone")
		}
		if l.Err() != nil {
			return
		}
		all, err := readAll(l, l.Start())
		if l.End() > l.Start() && len(data) >= record.HeaderSize && record.Batch(data).LeaderEpoch() < record.NoLeaderEpoch {
			if !errors.Is(err, ErrCorrupt) { // the batch is kept for a repair; see corruptEpochs
				t.Fatalf("a read of an impossible leader epoch returns %v", err)
			}
			return
		}
		if err != nil {
			t.Fatalf("%d batches, then %v", len(all), err)
		}
		if err := indexesEqualScan(l); err != nil {
			t.Fatal(err)
		}
		if _, err := l.OffsetForTime(5); err != nil && !errors.Is(err, record.ErrCorrupt) && !errors.Is(err, record.ErrLimit) && !errors.Is(err, record.ErrUnsupportedCodec) && !errors.Is(err, record.ErrIncomplete) {
			t.Fatal(err)
		}
	})
}

// FuzzRecoveryKeepsThePrefix puts arbitrary bytes behind whole batches, in the last segment of a log and in its side files, after a loss of
// power: the log opens, all that was whole is there, and what was not is not.
func FuzzRecoveryKeepsThePrefix(f *testing.F) {
	batch := makeBatch(batchSpec{records: 2, valueSize: 20, pid: 1, epoch: 1, seq: 4})
	next := makeBatch(batchSpec{records: 3, valueSize: 9, timestamp: 50})
	next.SetBaseOffset(6)
	f.Add([]byte(next), []byte{}, []byte{}, []byte{})
	f.Add([]byte(next)[:len(next)-3], []byte{0, 0, 0, 1, 0, 0, 0, 0}, []byte{1}, []byte("0\n1\n0 0\n"))
	f.Add(append(bytes.Repeat([]byte{0}, 100), next...), []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, []byte{}, []byte("0\n1\n-1 -1\n"))
	f.Fuzz(func(t *testing.T, tail, index, times, epochs []byte) {
		fsys := vfstest.NewMem()
		if err := fsys.MkdirAll("data/orders-0"); err != nil {
			t.Fatal(err)
		}
		var data []byte
		for i := range 3 {
			b := bytes.Clone(batch)
			record.Batch(b).SetBaseOffset(int64(2 * i))
			record.Batch(b).SetLeaderEpoch(0)
			data = append(data, b...)
		}
		whole := append(bytes.Clone(data), tail...)
		for name, p := range map[string][]byte{
			at(0, logSuffix): whole, at(0, indexSuffix): index, at(0, timeIndexSuffix): times, "data/orders-0/leader-epoch-checkpoint": epochs,
			"data/orders-0/partition.metadata": encodePartitionMetadata([16]byte{1}),
		} {
			if err := vfs.ReplaceFile(fsys, name, p); err != nil {
				t.Fatal(err)
			}
		}
		l := memDirectory(t, fsys).Log("orders", 0)
		if l == nil {
			t.Fatal("the log is gone")
		}
		all, err := readAll(l, 0)
		if err != nil && l.Err() == nil {
			t.Fatal(err)
		}
		var have []byte
		for _, b := range all {
			have = append(have, b...)
		}
		if !bytes.HasPrefix(have, data) {
			t.Fatalf("%d bytes are left of %d whole ones: %v", len(have), len(data), l.Err())
		}
		if !bytes.HasPrefix(whole, have) {
			t.Fatalf("%d bytes are not those that were there", len(have))
		}
		if got := fileContent(t, fsys, at(0, logSuffix)); l.Err() == nil && !bytes.Equal(got, have) {
			t.Fatalf("the file has %d bytes, the log %d", len(got), len(have))
		}
		if l.Err() == nil {
			if err := indexesEqualScan(l); err != nil {
				t.Fatal(err)
			}
		}
	})
}
