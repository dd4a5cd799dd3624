package storage

import (
	"errors"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestAMoveKeepsARepairOfCopiedBytes(t *testing.T) {
	healthy, size := twelveBatches(t)
	intact := reopened(t, healthy)
	mem, _ := twelveBatches(t)
	noError(t, overwrite(mem, at(8, logSuffix), func(p []byte) { p[size-1] ^= 1 }))
	l := reopened(t, mem)
	if len(unreadableOffsets(t, l, intact)) == 0 {
		t.Fatal("the log is not corrupt")
	}
	move, err := memDirectory(t, vfstest.NewMem()).BeginMove(l.ID())
	noError(t, err)
	_, err = move.Copy(t.Context(), l, func(int) error { return nil })
	noError(t, err)
	noError(t, l.Repair(t.Context(), sourcesOf(intact)))
	moved, err := move.Finish(t.Context(), l)
	noError(t, err)
	if lost := unreadableOffsets(t, moved, intact); lost != nil {
		t.Errorf("the moved log has corrupt offsets %v", lost)
	}
}

func TestAMoveStopsCopyingADeletedLog(t *testing.T) {
	mem, _ := twelveBatches(t)
	l := reopened(t, mem)
	l.SetOptions(LogOptions{FileDeleteDelay: time.Hour})
	move, err := memDirectory(t, vfstest.NewMem()).BeginMove(l.ID())
	noError(t, err)
	if _, err = move.Copy(t.Context(), l, func(int) error { return l.dir.Delete(l) }); !errors.Is(err, ErrClosed) {
		t.Errorf("the copy ended with %v", err)
	}
}

func TestAnInterruptedMoveContinuesWithinASegment(t *testing.T) {
	l := createLog(t, memDirectory(t, vfstest.NewMem()), "orders", LogOptions{SegmentBytes: 1 << 30})
	for range 4 {
		mustAppend(t, l, 0, simpleBatch(1, moveChunk))
	}
	move, err := memDirectory(t, vfstest.NewMem()).BeginMove(l.ID())
	noError(t, err)
	yield := errors.New("yield")
	for parts := range int64(3) {
		if _, err := move.Copy(t.Context(), l, func(int) error { return yield }); !errors.Is(err, yield) {
			t.Fatalf("the copy ended with %v", err)
		}
		if got, want := move.Copied(), (parts+1)*moveChunk; got != want {
			t.Fatalf("the copy has %d bytes, want %d", got, want)
		}
	}
	end, size := l.End(), l.Size()
	moved, err := move.Finish(t.Context(), l)
	noError(t, err)
	if moved.End() != end || moved.Size() != size {
		t.Errorf("the moved log ends at %d with %d bytes, want %d and %d", moved.End(), moved.Size(), end, size)
	}
}

func TestAMoveDropsSegmentsThatAreDeletedDuringAPass(t *testing.T) {
	l := createLog(t, memDirectory(t, vfstest.NewMem()), "orders", LogOptions{SegmentBytes: 5 * moveChunk})
	for range 3 {
		mustAppend(t, l, 0, simpleBatch(1, 4*moveChunk))
	}
	move, err := memDirectory(t, vfstest.NewMem()).BeginMove(l.ID())
	noError(t, err)
	all := l.Size()
	copied, err := move.Copy(t.Context(), l, func(int) error {
		if move.Copied() > all/3 { // within the second segment
			return l.TrimBefore(2)
		}
		return nil
	})
	noError(t, err)
	if l.Size() != all/3 || move.Copied() != l.Size() || copied != all/3*2+moveChunk {
		t.Errorf("%d of %d bytes were copied; the log now has %d, and the copy %d", copied, all, l.Size(), move.Copied())
	}
	moved, err := move.Finish(t.Context(), l)
	noError(t, err)
	if moved.End() != 3 || moved.Size() != all/3 {
		t.Errorf("the moved log ends at %d with %d bytes", moved.End(), moved.Size())
	}
}

func TestAWaitingMoveDropsCompactedSegments(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		l := newCleanable(t, LogOptions{}, CleanerOptions{})
		l.put("a=secret", "b=1")
		to := memDirectory(t, vfstest.NewMem())
		move, err := to.BeginMove(l.ID())
		noError(t, err)
		size, err := move.Copy(t.Context(), l.Log, func(int) error { return nil })
		noError(t, err)
		if restarted {
			moves, err := to.Moves()
			noError(t, err)
			move = moves[0]
		}
		noError(t, move.Sweep(l.Log))
		if move.Copied() != size {
			t.Errorf("restarted=%t: the copy has %d of %d current bytes", restarted, move.Copied(), size)
		}
		l.put("a=2")
		l.clean()
		noError(t, move.Sweep(l.Log))
		staged, err := to.fs.ReadDir(filepath.Join(move.path, stagedLogName))
		noError(t, err)
		if left := segmentFileBytes(slices.Values(staged)); left != 0 || move.Copied() != 0 {
			t.Errorf("restarted=%t: the copy has %d outdated bytes, and reports %d", restarted, left, move.Copied())
		}
		size = l.Size()
		moved, err := move.Finish(t.Context(), l.Log)
		noError(t, err)
		if moved.Size() != size {
			t.Errorf("restarted=%t: the moved log has %d bytes, want %d", restarted, moved.Size(), size)
		}
	}
}

func TestAResumedMoveKeepsASegmentThatWasRestored(t *testing.T) {
	healthy, size := twelveBatches(t)
	mem, _ := twelveBatches(t)
	name, written := at(8, logSuffix), time.Now().Add(-time.Hour)
	flip := func() {
		noError(t, overwrite(mem, name, func(p []byte) { p[size-1] ^= 1 }))
		noError(t, mem.SetModTime(name, written))
	}
	flip()
	noError(t, mem.SetModTime(at(0, logSuffix), written)) // a recently written file is copied again anyway
	l, to := reopened(t, mem), memDirectory(t, vfstest.NewMem())
	move, err := to.BeginMove(l.ID())
	noError(t, err)
	_, err = move.Copy(t.Context(), l, func(int) error { return nil })
	noError(t, err)

	flip()
	resumed, err := to.Moves()
	noError(t, err)
	copied, err := resumed[0].Copy(t.Context(), l, func(int) error { return nil })
	noError(t, err)
	if copied >= l.Size() {
		t.Errorf("the move copied all %d bytes again", copied)
	}
	moved, err := resumed[0].Finish(t.Context(), l)
	noError(t, err)
	if lost := unreadableOffsets(t, moved, reopened(t, healthy)); lost != nil {
		t.Errorf("the moved log has corrupt offsets %v", lost)
	}
}

// coarseTimes stores modification times in whole seconds.
type coarseTimes struct{ vfs.FS }

func (c coarseTimes) SetModTime(name string, at time.Time) error {
	return c.FS.SetModTime(name, at.Truncate(time.Second))
}

// The replica is paused during the last pass.
func TestTheLastPassOfAMoveSkipsUnchangedFiles(t *testing.T) {
	for name, age := range map[string]time.Duration{"old files": time.Hour, "clock was set back": -time.Hour} {
		t.Run(name, func(t *testing.T) {
			mem, _ := twelveBatches(t)
			l := reopened(t, mem)
			files, err := mem.ReadDir(l.dirPath())
			noError(t, err)
			for _, f := range files {
				noError(t, mem.SetModTime(l.file(f.Name), time.Now().Add(-age).Truncate(time.Second).Add(time.Millisecond)))
			}
			to := vfstest.NewFaults(vfstest.NewMem())
			move, err := memDirectory(t, coarseTimes{to}).BeginMove(l.ID())
			noError(t, err)
			_, err = move.Copy(t.Context(), l, func(int) error { return nil })
			noError(t, err)
			to.Inject(vfstest.Rule{Ops: vfstest.OpTruncate | vfstest.OpRead, Err: syscall.EIO})
			if _, err := move.copyFiles(t.Context(), l, true, func(int) error { return nil }); err != nil {
				t.Errorf("a file was compared or written again: %v", err)
			}
		})
	}
}

func TestAMoveKeepsTheTransactionIndexesOfACorruptLog(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	for producer := range int64(2) { // only the first checkpoint writes txnindex-checkpoint
		l.transact(producer+1, 0, "a=1")
		l.marker(producer+1, false)
		l.seal()
		noError(t, l.checkpoint())
	}
	noError(t, overwrite(l.mem, l.file(offsetName(2, logSuffix)), func(p []byte) { p[len(p)/2] ^= 1 }))
	move, err := memDirectory(t, vfstest.NewMem()).BeginMove(l.ID())
	noError(t, err)
	moved, err := move.Finish(t.Context(), l.Log)
	noError(t, err)
	if aborted, err := moved.collectAborted(*moved.segments.Load(), 0, moved.End()); err != nil || len(aborted) != 2 {
		t.Errorf("aborted transactions: %v, %v", aborted, err)
	}
}

// moveAway moves a log to a new directory.
func moveAway(t *testing.T, l *Log) *Log {
	t.Helper()
	move, err := memDirectory(t, vfstest.NewMem()).BeginMove(l.ID())
	noError(t, err)
	moved, err := move.Finish(t.Context(), l)
	noError(t, err)
	return moved
}

func TestAMoveKeepsALogWithACorruptBatchInService(t *testing.T) {
	const batches, lastOffsetDelta = 3, 26
	for _, options := range []LogOptions{{IndexIntervalBytes: 1}, {}} {
		for corrupt := range batches {
			mem := vfstest.NewMem()
			l := createLog(t, memDirectory(t, mem), "orders", options)
			for i := range batches {
				mustAppend(t, l, 0, makeBatch(batchSpec{records: 1, pid: int64(1 + i)}))
			}
			noError(t, l.dir.Flush(t.Context()))
			noError(t, overwrite(mem, at(0, logSuffix), func(p []byte) { p[corrupt*int(l.Size())/batches+lastOffsetDelta] ^= 1 }))
			moved := moveAway(t, l)
			if moved.Err() != nil || len(moved.Producers()) != batches {
				t.Errorf("batch %d: the moved log has the error %v and %d producers", corrupt, moved.Err(), len(moved.Producers()))
			}
		}
	}
}

func TestAMoveKeepsTheSuspicionOfALostMarker(t *testing.T) {
	l := createLog(t, memDirectory(t, vfstest.NewMem()), "orders", LogOptions{})
	mustAppend(t, l, 0, keyedBatch(7, "k", 0))
	noError(t, l.BeginEpoch(1))
	l.LostTail()
	open, _ := moveAway(t, l).mu.producers.UnmarkedBelow(7, 1)
	if open == nil || !open.LostTail {
		t.Errorf("the open transaction is %+v", open)
	}
}

func TestAMoveKeepsTheKnownCorruptRanges(t *testing.T) {
	for _, undone := range []bool{false, true} {
		mem, size := twelveBatches(t)
		noError(t, overwrite(mem, at(8, logSuffix), func(p []byte) { p[size-1] ^= 1 }))
		l := reopened(t, mem)
		if firstAt(l, 8) != nil {
			t.Fatal("the log is not corrupt")
		}
		kept := moveAway(t, l)
		if undone {
			kept = l.dir.Reopen(l)
		}
		if got := kept.Corruptions(); len(got) != 1 || got[0].From != 8 || !kept.NeedsRepair() {
			t.Errorf("undone %t: the corrupt ranges are %v", undone, got)
		}
	}
}

func TestAMoveCompletesACopyThatWasTruncated(t *testing.T) {
	healthy, size := twelveBatches(t)
	mem, _ := twelveBatches(t)
	l, to := reopened(t, mem), vfstest.NewMem()
	move, err := memDirectory(t, to).BeginMove(l.ID())
	noError(t, err)
	_, err = move.Copy(t.Context(), l, func(int) error { return nil })
	noError(t, err)
	staged, err := to.OpenReadWrite(filepath.Join(move.path, stagedLogName, offsetName(8, logSuffix)))
	noError(t, err)
	noError(t, errors.Join(staged.Truncate(size), staged.Close()))
	moved, err := move.Finish(t.Context(), l)
	noError(t, err)
	if lost := unreadableOffsets(t, moved, reopened(t, healthy)); lost != nil {
		t.Errorf("the moved log has corrupt offsets %v", lost)
	}
}

func TestAMoveRejectsACopyThatTheDestinationCorrupts(t *testing.T) {
	healthy, size := twelveBatches(t)
	mem, _ := twelveBatches(t)
	l, to := reopened(t, mem), vfstest.NewMem()
	move, err := memDirectory(t, to).BeginMove(l.ID())
	noError(t, err)
	_, err = move.Copy(t.Context(), l, func(int) error {
		if move.Copied() < l.Size() {
			return nil
		}
		return overwrite(to, filepath.Join(move.path, stagedLogName, offsetName(l.active().base, logSuffix)), func(p []byte) { p[size-1] ^= 1 })
	})
	if err == nil {
		t.Error("the move accepted a corrupt copy")
	}
	moved, err := move.Finish(t.Context(), l)
	noError(t, err)
	if lost := unreadableOffsets(t, moved, reopened(t, healthy)); lost != nil {
		t.Errorf("the moved log has corrupt offsets %v", lost)
	}
}

func TestCheckRecoverablePredictsTheEndOfAMove(t *testing.T) {
	const removed = -1
	for _, base := range []int64{0, 8, 16} {
		for _, left := range []int64{removed, 0, 100} {
			for _, start := range []int64{0, 9, 24} {
				mem, _ := twelveBatches(t)
				l := reopened(t, mem)
				if left == removed {
					noError(t, mem.Remove(at(base, logSuffix)))
				} else {
					f, err := mem.OpenReadWrite(at(base, logSuffix))
					noError(t, err)
					noError(t, errors.Join(f.Truncate(left), f.Close()))
				}
				noError(t, l.TrimBefore(start))
				predicted := l.CheckRecoverable()
				move, err := memDirectory(t, vfstest.NewMem()).BeginMove(l.ID())
				noError(t, err)
				_, err = move.Finish(t.Context(), l)
				if (err == nil) != (predicted == nil) {
					t.Errorf("segment %d with %d bytes, start %d: the check returned %v, and the move %v", base, left, start, predicted, err)
				}
			}
		}
	}
}

func TestAMoveRequestsTheRepairOfAnUnreadableSegment(t *testing.T) {
	mem, _ := twelveBatches(t)
	faults := vfstest.NewFaults(mem)
	l := reopened(t, faults)
	faults.Inject(vfstest.Rule{Ops: vfstest.OpRead, Path: offsetName(8, logSuffix), Err: syscall.EIO})
	move, err := memDirectory(t, vfstest.NewMem()).BeginMove(l.ID())
	noError(t, err)
	_, err = move.Copy(t.Context(), l, func(int) error { return nil })
	if !errors.Is(err, syscall.EIO) || !l.NeedsRepair() {
		t.Errorf("the copy ended with %v, and the corrupt ranges are %v", err, l.Corruptions())
	}
}

func TestAMoveOmitsAnUnreadableIndex(t *testing.T) {
	healthy, _ := twelveBatches(t)
	intact := reopened(t, healthy)
	for suffix, op := range map[string]vfstest.Op{indexSuffix: vfstest.OpRead, timeIndexSuffix: vfstest.OpOpen} {
		mem, _ := twelveBatches(t)
		faults := vfstest.NewFaults(mem)
		l := reopened(t, faults)
		faults.Inject(vfstest.Rule{Ops: op, Path: "*" + suffix, Err: syscall.EIO})
		if lost := unreadableOffsets(t, moveAway(t, l), intact); lost != nil {
			t.Errorf("%s: the moved log has corrupt offsets %v", suffix, lost)
		}
	}
}

func TestAMoveDistinguishesAnUnreadableLogFromALackOfResources(t *testing.T) {
	for _, op := range []vfstest.Op{vfstest.OpOpen, vfstest.OpReadDir, vfstest.OpStat} {
		for cause, unreadable := range map[error]bool{syscall.EIO: true, syscall.EMFILE: false} {
			mem, _ := twelveBatches(t)
			faults := vfstest.NewFaults(mem)
			l := reopened(t, faults)
			faults.Inject(vfstest.Rule{Ops: op, Err: cause})
			move, err := memDirectory(t, vfstest.NewMem()).BeginMove(l.ID())
			noError(t, err)
			_, err = move.Copy(t.Context(), l, func(int) error { return nil })
			err = errors.Join(err, l.CheckRecoverable())
			if errors.Is(err, ErrMoveSource) != unreadable {
				t.Errorf("%v: got %v", op, err)
			}
		}
	}
}

func TestAStrayLogWithACorruptTopicIDSuppliesRepairs(t *testing.T) {
	mem, _ := twelveBatches(t)
	l := reopened(t, mem)
	noError(t, overwrite(mem, l.file(partitionName), func(p []byte) { clear(p) }))
	noError(t, l.dir.Stray(l))
	c, err := l.dir.ReadCopy(l.ID(), 0, 2)
	if strays := l.dir.Strays(); err != nil || c.Missing || len(strays) != 1 {
		t.Errorf("got the strays %v, and missing=%v (%v)", strays, c.Missing, err)
	}
}
