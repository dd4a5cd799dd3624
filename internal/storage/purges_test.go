package storage

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
)

func wantPurgeOffset(t *testing.T, l *Log, want int64) {
	t.Helper()
	if got := l.PurgeOffset(); got != want {
		t.Errorf("the purge offset is %d, want %d", got, want)
	}
}

// afterPowerLoss recovers the log "a" from what is durable on a disk.
func afterPowerLoss(t *testing.T, disk *vfstest.Mem) *Log {
	t.Helper()
	return memDirectory(t, disk.CrashClone(rand.New(rand.NewPCG(1, 2)))).Log("a", 0)
}

func TestPurgeOffset(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	limit := int64(1)
	l.LimitPurges(func() int64 { return limit })
	l.put("a=1")
	l.put("a")
	l.put("b=1")
	l.clean()
	l.clean()
	l.wants("1 a, 2 b=1")
	wantPurgeOffset(t, l.Log, 0)

	limit = 2
	l.clean()
	l.wants("2 b=1")
	wantPurgeOffset(t, l.Log, 2)
	wantPurgeOffset(t, afterPowerLoss(t, l.mem), l.cleaning.point.Load())
}

func TestACopyKeepsTombstonesAfterTheirArrival(t *testing.T) {
	const retention = time.Minute
	options := LogOptions{DeleteRetentionMillis: retention.Milliseconds()}
	l := newCleanable(t, options, CleanerOptions{})
	l.put("a")
	l.put("b=1")
	l.clean() // sets the horizon, as the source's cleaner does
	l.clock.Add(retention)

	options = l.Options()
	options.Copied = true
	l.SetOptions(options)
	l.clean()
	l.clock.Add(retention - time.Second)
	l.clean()
	l.wants("0 a, 1 b=1")
	l.clock.Add(time.Second)
	l.clean()
	l.wants("1 b=1")
}

func TestPurgeOffsetOfALogFromAnotherDirectory(t *testing.T) {
	for name, batches := range map[string][][]string{
		"a gap between batches": {{"a=1"}, {"a"}, {"b=1"}},
		"a gap inside a batch":  {{"a=1", "a", "b=1"}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newCleanable(t, LogOptions{}, CleanerOptions{})
			for _, records := range batches {
				l.put(records...)
			}
			l.clean()
			l.clean()
			l.wants("2 b=1")
			l.dir.checkpoints.saveEpochs(t.Context(), []*Log{l.Log})
			disk := vfstest.NewMem()
			memDirectory(t, disk)
			files, err := l.mem.ReadDir(l.dirPath())
			err = errors.Join(err, vfs.MkdirAllDurable(disk, l.dirPath()))
			for _, f := range files {
				err = errors.Join(err, vfs.ReplaceFileDurable(disk, l.file(f.Name), fileContent(t, l.mem, l.file(f.Name))))
			}
			if err != nil {
				t.Fatal(err)
			}
			disk = disk.CrashClone(rand.New(rand.NewPCG(1, 2)))
			wantPurgeOffset(t, memDirectory(t, disk).Log("a", 0), l.End())
			wantPurgeOffset(t, afterPowerLoss(t, disk), l.End())
		})
	}
}

// copyOf returns the batches of a log that has purged a tombstone at offset 1, and an empty log on another disk.
func copyOf(t *testing.T) ([]record.Batch, *cleanable) {
	t.Helper()
	leader := newCleanable(t, LogOptions{}, CleanerOptions{})
	leader.put("a=1")
	leader.put("a")
	leader.put("b=1")
	leader.clean()
	leader.clean()
	batches, err := readAll(leader.Log, 0)
	if err != nil {
		t.Fatal(err)
	}
	return batches, newCleanable(t, LogOptions{}, CleanerOptions{})
}

func TestACopyInheritsThePurgeOffset(t *testing.T) {
	batches, l := copyOf(t)
	appends := []Replicated{{Log: l.Log, Batches: batches, LeaderEpoch: anyEpoch, PurgeOffset: 2}}
	fault := l.fs.Inject(vfstest.Rule{Ops: vfstest.OpCreate, Path: inheritedPurgesName + "*", Err: syscall.EIO})
	if l.dir.AppendReplicated(appends, func() {}); !errors.Is(appends[0].Err, syscall.EIO) || l.End() != 0 {
		t.Fatalf("without a durable purge offset the append returned %v and the log ends at %d", appends[0].Err, l.End())
	}
	fault.Heal()
	if l.dir.AppendReplicated(appends, func() {}); appends[0].Err != nil {
		t.Fatal(appends[0].Err)
	}
	mustFlush(t, l.dir)
	wantPurgeOffset(t, l.Log, 2)
	wantPurgeOffset(t, afterPowerLoss(t, l.mem), 2)
	if got, want := string(fileContent(t, l.mem, dataDir+"/"+inheritedPurgesName)), "0\n2\na 0 2\n@crc32c 0 212607287\n"; got != want {
		t.Errorf("the file holds %q, want %q", got, want)
	}

	if err := l.TruncateFullyAndStartAt(0); err != nil {
		t.Fatal(err)
	}
	l.put("c=1", "d=1", "e=1")
	wantPurgeOffset(t, l.Log, 0)
}

// Version 0.2.0 copies a compacted log without recording the purge offset.
func TestPurgeOffsetOfACopyByAnEarlierVersion(t *testing.T) {
	batches, l := copyOf(t)
	if err := l.AppendReplicated(batches); err != nil {
		t.Fatal(err)
	}
	mustFlush(t, l.dir)
	l.SetReplicated(true)
	l.SetRetentionBound(l.End())
	l.dir.watermarks.saveOrWarn()
	wantPurgeOffset(t, afterPowerLoss(t, l.mem), l.End())
}

// The cleaner keeps the headers of some batches of a transaction after it has purged the marker.
func TestAnEmptiedBatchOpensNoTransaction(t *testing.T) {
	leader := newCleanable(t, LogOptions{}, CleanerOptions{})
	leader.batch(func(b *record.Builder) {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 7, 0, 0, true
	}, "a=1")
	leader.marker(7, false)
	leader.put("b=1")
	leader.clean()
	leader.clean()
	leader.wants("2 b=1")
	batches, err := readAll(leader.Log, 0)
	if err != nil || !batches[0].IsTransactional() {
		t.Fatalf("the first batch is not the emptied one: %v", err)
	}
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	if err := l.AppendReplicated(batches); err != nil {
		t.Fatal(err)
	}
	if open := l.LastStable(l.End()); open < l.End() {
		t.Errorf("the copy has an open transaction at offset %d", open)
	}
}
