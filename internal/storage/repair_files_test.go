package storage

import (
	"errors"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// crashedLog returns the disk of a crashed node. Its log has a flushed batch of two records for each epoch, four in a segment,
// and its recovery point follows the first batches.
func crashedLog(t *testing.T, epochs []int32, checkpointed int) (mem *vfstest.Mem, size int64) {
	mem, size = vfstest.NewMem(), int64(len(simpleBatch(2, 16)))
	d := memDirectory(t, mem)
	d.committer.walEnabled.Store(false)
	l := createLog(t, d, "orders", LogOptions{SegmentBytes: int32(4 * size), IndexIntervalBytes: 1})
	for i, epoch := range epochs {
		if i == checkpointed {
			mustFlush(t, d)
			noError(t, l.checkpoint())
			noError(t, d.checkpoints.save(true))
		}
		mustAppend(t, l, epoch, makeBatch(batchSpec{records: 2, valueSize: 16, timestamp: 1, fill: uint64(i)}))
	}
	mustFlush(t, d)
	return mem, size
}

// openWithFlippedEpoch recovers such a log after a bit of one batch's leader epoch has flipped.
func openWithFlippedEpoch(t *testing.T, epochs []int32, checkpointed int, batch int64, bit uint) *Log {
	const epochEnd = 16
	mem, size := crashedLog(t, epochs, checkpointed)
	noError(t, overwrite(mem, at(batch/4*8, logSuffix), func(p []byte) { p[batch%4*size+epochEnd-1-int64(bit/8)] ^= 1 << (bit % 8) }))
	return memDirectory(t, mem, func(o *DirectoryOptions) { o.OnCorruption, o.BootID = func() {}, "boot" }).Logs()[0]
}

func committedReplica(t *testing.T, epochs []int32) *Log {
	mem, _ := crashedLog(t, epochs, 0)
	l := memDirectory(t, mem).Logs()[0]
	l.SetRetentionBound(l.End())
	return l
}

func TestTheSecondBatchOfASegmentIsRestoredIfItsEpochFalls(t *testing.T) {
	epochs := []int32{512, 512, 512, 512, 512, 512}
	intact, l := committedReplica(t, epochs), openWithFlippedEpoch(t, epochs, 0, 5, 9)
	noError(t, l.Repair(t.Context(), sourcesOf(intact)))
	l = l.dir.Reopen(l)
	noError(t, l.Err())
	if left := unreadableOffsets(t, l, intact); left != nil {
		t.Errorf("the offsets %v are unreadable", left)
	}
}

// The order of the epochs may not show which batch is corrupt. The repair must then fail, so that the whole log is copied.
func TestARestoreLeavesNoWrongEpoch(t *testing.T) {
	restored := 0
	for _, epochs := range [][]int32{{0, 0, 512, 512, 512, 512}, {0, 0, 1, 1, 1, 2, 2}, {0, 1, 2, 3, 1100, 1101, 1102}} {
		intact := committedReplica(t, epochs)
		for _, checkpointed := range []int{0, 2, 5} {
			for batch := range int64(len(epochs)) {
				for _, bit := range []uint{0, 1, 9, 31} {
					l := openWithFlippedEpoch(t, epochs, checkpointed, batch, bit)
					if l.Err() == nil || l.Repair(t.Context(), sourcesOf(intact)) != nil {
						continue
					}
					l, restored = l.dir.Reopen(l), restored+1
					if l.Err() != nil || !slices.Equal(l.Epochs(), intact.Epochs()) {
						t.Errorf("%v with %d checkpointed, bit %d of batch %d: epochs %v, %v", epochs, checkpointed, bit, batch, l.Epochs(), l.Err())
					}
				}
			}
		}
	}
	if restored == 0 {
		t.Error("no log was restored")
	}
}

func TestAnEpochIsCorrectedIfNoReplicaHasItsBatch(t *testing.T) {
	epochs := []int32{1, 1, 1, 1, 1, 1, 1}
	intact, l := committedReplica(t, epochs), openWithFlippedEpoch(t, epochs, 0, 4, 0)
	noError(t, l.Repair(t.Context(), sourcesOf(committedReplica(t, epochs[:2]))))
	l = l.dir.Reopen(l)
	noError(t, l.Err())
	if left := unreadableOffsets(t, l, intact); left != nil {
		t.Errorf("the offsets %v are unreadable", left)
	}
}

func TestAnEpochAtTheBorderOfASegmentIsCorrected(t *testing.T) {
	epochs := []int32{1, 1, 1, 1, 1, 1, 1}
	for name, flip := range map[string]struct {
		batch int64
		bit   uint
	}{"lowered at the start": {4, 0}, "raised at the end": {3, 16}} {
		intact := committedReplica(t, epochs)
		check := func(how string, l *Log) {
			if l.Err() != nil || unreadableOffsets(t, l, intact) != nil {
				t.Errorf("%s: after %s, the log differs: %v", name, how, l.Err())
			}
		}
		l := openWithFlippedEpoch(t, epochs, 0, flip.batch, flip.bit)
		noError(t, l.Repair(t.Context(), nil))
		check("its own repair", l.dir.Reopen(l))

		l = openWithFlippedEpoch(t, epochs, 0, flip.batch, flip.bit)
		disk := l.dir.fs
		noError(t, l.dir.Close(t.Context()))
		found, err := FindCorruptLogs(disk, dataDir, "orders-0")
		if err != nil || len(found) != 1 {
			t.Fatalf("%s: found %v: %v", name, found, err)
		}
		noError(t, found[0].Repair(disk, dataDir))
		check("repair-log", memDirectory(t, disk).Logs()[0])
	}
}

// Only the write-ahead log may have known the flushed offset at the first start.
func TestARestartDoesNotTruncateALogWithACorruptEpoch(t *testing.T) {
	l := openWithFlippedEpoch(t, []int32{1, 1, 1, 1, 1, 1, 1}, 0, 4, 0)
	disk := l.dir.fs
	noError(t, l.dir.Close(t.Context()))
	noError(t, disk.Remove(FlushedOffsetsPath(dataDir)))
	l = memDirectory(t, disk, func(o *DirectoryOptions) { o.BootID = "boot" }).Logs()[0]
	if !errors.Is(l.Err(), ErrCorrupt) {
		t.Errorf("the log ends at %d with the error %v, want it to stay offline", l.End(), l.Err())
	}
}
