package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/patch"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

func sourcesOf(logs ...*Log) (sources []patch.Source) {
	for _, l := range logs {
		sources = append(sources, func(_ context.Context, from, to int64) (patch.Copy, error) { return l.dir.ReadCopy(l.id, from, to) })
	}
	return sources
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// twelveBatches returns a closed data directory with three segments of four batches of two records.
func twelveBatches(t *testing.T) (mem *vfstest.Mem, size int64) {
	mem, size = vfstest.NewMem(), int64(len(simpleBatch(2, 16)))
	d := memDirectory(t, mem)
	l := createLog(t, d, "orders", LogOptions{SegmentBytes: int32(4 * size), IndexIntervalBytes: 1})
	for i := range 12 {
		mustAppend(t, l, int32(i/3), makeBatch(batchSpec{records: 2, valueSize: 16, timestamp: 1, fill: uint64(i)}))
	}
	noError(t, d.Close(t.Context()))
	return mem, size
}

func reopened(t *testing.T, mem vfs.FS) *Log {
	return memDirectory(t, mem, func(o *DirectoryOptions) { o.Clean, o.OnCorruption = true, func() {} }).Logs()[0]
}

// firstAt returns the batch at an offset, or nil if it is unreadable.
func firstAt(l *Log, offset int64) []byte {
	s, _ := l.Read(offset, l.End(), 1, true)
	defer s.Release()
	p, _ := s.ReadBytes(nil)
	return p
}

// unreadableOffsets checks that every read fails or returns the same as in an intact log.
func unreadableOffsets(t *testing.T, l, intact *Log) (offsets []int64) {
	t.Helper()
	for offset := intact.End() - 1; offset >= 0; offset-- {
		if got := firstAt(l, offset); got == nil {
			offsets = slices.Insert(offsets, 0, offset)
		} else if !bytes.Equal(got, firstAt(intact, offset)) {
			t.Errorf("offset %d returns a wrong batch", offset)
		}
	}
	return offsets
}

func TestEveryFlippedHeaderBitIsRepaired(t *testing.T) {
	const outsideCRC = 17
	mem, size := twelveBatches(t)
	intact := reopened(t, mem)
	for _, batch := range []int64{0, 5, 7, 11} {
		for bit := range int64(8 * (record.HeaderSize + 1)) {
			if (bit >= 8*outsideCRC || testing.Short()) && bit%9 > 0 {
				continue
			}
			mem, _ := twelveBatches(t)
			noError(t, overwrite(mem, at(batch/4*8, logSuffix), func(p []byte) { p[batch%4*size+bit/8] ^= 1 << (bit % 8) }))
			l := reopened(t, mem)
			before := unreadableOffsets(t, l, intact)
			if err := l.Repair(t.Context(), nil); errors.Is(err, patch.ErrNoCopy) != (bit >= 8*outsideCRC) {
				t.Errorf("without another replica: %v", err)
			}
			err := l.Repair(t.Context(), sourcesOf(intact))
			after := unreadableOffsets(t, l, intact)
			if t.Failed() || !slices.Equal(before, []int64{2 * batch, 2*batch + 1}) || err != nil || after != nil || l.Unreadable() != nil {
				t.Fatalf("bit %d of batch %d: unreadable %v, then %v: %v, %v", bit, batch, before, after, err, l.Unreadable())
			}
		}
	}
}

// Power fails at each step of the repair in turn.
func TestRepairSurvivesPowerLoss(t *testing.T) {
	mem, size := twelveBatches(t)
	intact := reopened(t, mem)
	for _, length := range []int64{-1, 0, size, size + 70} {
		for step, done := 1, false; !done; step++ {
			mem, _ := twelveBatches(t)
			if length < 0 {
				noError(t, mem.Remove(at(8, logSuffix)))
			} else {
				cutFile(t, mem, at(8, logSuffix), length)
			}
			faults := vfstest.NewFaults(mem)
			l := reopened(t, faults)
			if got := unreadableOffsets(t, l, intact); int64(len(got)) != 8-length/size*2 {
				t.Fatalf("length %d: unreadable offsets %v", length, got)
			}
			faults.Inject(vfstest.Rule{Ops: vfstest.OpCreate | vfstest.OpSync | vfstest.OpSyncDir | vfstest.OpRename, Nth: step, Err: errors.New("injected")})
			done = l.Repair(t.Context(), sourcesOf(intact)) == nil && step > 30
			l = memDirectory(t, mem.Crash(rand.New(rand.NewPCG(uint64(step), 1)))).Logs()[0]
			if left := unreadableOffsets(t, l, intact); done && left != nil {
				t.Fatalf("length %d: the repair of %v was not durable", length, left)
			}
			err := errors.Join(l.Err(), l.Repair(t.Context(), sourcesOf(intact)))
			if left := unreadableOffsets(t, l, intact); err != nil || left != nil {
				t.Fatalf("length %d, step %d: unreadable offsets %v: %v", length, step, left, err)
			}
		}
	}
}

func TestRepairRejectsADivergentReplica(t *testing.T) {
	mem, _ := twelveBatches(t)
	other := reopened(t, mem)
	noError(t, other.TruncateTo(8))
	mustAppend(t, other, 7, simpleBatch(2, 16))
	mem, _ = twelveBatches(t)
	flip(t, mem, at(8, logSuffix), 80)
	l := reopened(t, mem)
	firstAt(l, 8)
	if err := l.Repair(t.Context(), sourcesOf(other)); !errors.Is(err, patch.ErrNoCopy) {
		t.Errorf("got %v, want ErrNoCopy", err)
	}
}

func TestRepairFromALogThatWasMovedAside(t *testing.T) {
	mem, _ := twelveBatches(t)
	other := reopened(t, mem)
	want := firstAt(other, 8)
	noError(t, other.dir.Stray(other))
	mem, _ = twelveBatches(t)
	flip(t, mem, at(8, logSuffix), 80)
	l := reopened(t, mem)
	firstAt(l, 8)
	if err := l.Repair(t.Context(), sourcesOf(other)); err != nil || !bytes.Equal(firstAt(l, 8), want) {
		t.Errorf("the batch was not restored: %v", err)
	}
}

// corruptBatch flips a bit in the batch at an offset, and lets the log find it.
func corruptBatch(t *testing.T, l *Log, offset int64) {
	t.Helper()
	s, err := l.Read(offset, l.End(), 1, true)
	noError(t, err)
	flip(t, l.dir.fs, s.segment.path(logSuffix), s.Off+30)
	s.Release()
	if _, err := l.ReadVerified(offset, l.End(), 1, true); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("got %v, want ErrCorrupt", err)
	}
}

// Replicas compact independently. A repair must not bring a deleted key back.
func TestRepairBetweenCompactedReplicas(t *testing.T) {
	replica := func(passes int) *cleanable {
		l := newCleanable(t, LogOptions{DeleteRetentionMillis: 1}, CleanerOptions{})
		l.put("gone=1", "a=1")
		l.put("gone", "b=1")
		l.put("c=1")
		for i := range 2 {
			if l.seal(); i < passes {
				l.dir.cleaner.cleanAll(t.Context())
			}
			l.clock.Add(time.Second)
		}
		return l
	}
	const dirty, cleaned, purged = 0, 1, 2
	for _, c := range []struct {
		local, source int
		offset        int64
	}{
		{dirty, cleaned, 0},
		{cleaned, dirty, 0},
		{cleaned, purged, 2},
		{purged, dirty, 4},
		{purged, dirty, 0},
		{dirty, purged, 2},
	} {
		t.Run(fmt.Sprint(c.local, c.source, c.offset), func(t *testing.T) {
			l := replica(c.local)
			corruptBatch(t, l.Log, c.offset)
			noError(t, l.Repair(t.Context(), sourcesOf(replica(c.source).Log)))
			for range 3 {
				l.put("c=1")
				l.clean()
				l.clock.Add(time.Second)
			}
			all, err := readAll(l.Log, 0)
			if err != nil || bytes.Contains(slices.Concat(all...), []byte("gone")) || all[0].Count() != 1 || all[1].Count() != 1 {
				t.Errorf("the deleted key is back, or another is missing: %v", err)
			}
		})
	}
}

// One replica is corrupt in a batch that the other has compacted away, and the other in the batch after it.
func TestRepairOfNeighborsInCompactedReplicas(t *testing.T) {
	for name, batch := range map[string][]string{"equal batches": {"b=latest"}, "different batches": {"b=latest", "c=1"}} {
		t.Run(name, func(t *testing.T) {
			var replicas [2]*cleanable
			for i := range replicas {
				replicas[i] = newCleanable(t, LogOptions{}, CleanerOptions{})
				for _, entries := range [][]string{{"a=1"}, {"b=1"}, batch, {"c=2"}} {
					replicas[i].put(entries...)
				}
				replicas[i].seal()
			}
			dirty, cleaned := replicas[0], replicas[1]
			cleaned.clean()
			corruptBatch(t, dirty.Log, 1)
			corruptBatch(t, cleaned.Log, 2)
			noError(t, cleaned.Repair(t.Context(), sourcesOf(dirty.Log)))
			noError(t, dirty.Repair(t.Context(), sourcesOf(cleaned.Log)))
			for i, l := range replicas {
				if !bytes.Contains(firstAt(l.Log, 1), []byte("latest")) || l.NeedsRepair() {
					t.Errorf("replica %d lacks the latest value; corrupt ranges: %v", i, l.Corruptions())
				}
			}
		})
	}
}

// A replica that has copied a compacted log lacks the first leader epoch if all its records were removed.
func TestACopyOfACompactedLogDoesNotMakeARangeLost(t *testing.T) {
	var replicas [2]*cleanable
	for i := range replicas {
		l := newCleanable(t, LogOptions{}, CleanerOptions{})
		for _, entry := range []string{"a=1", "a=2"} {
			l.epoch++
			l.put(entry)
		}
		l.seal()
		replicas[i] = l
	}
	dirty, cleaned := replicas[0], replicas[1]
	cleaned.clean()
	batches, err := readAll(cleaned.Log, 0)
	noError(t, err)
	copied := newCleanable(t, LogOptions{}, CleanerOptions{})
	noError(t, copied.AppendReplicated(batches))
	copied.SetRetentionBound(copied.End())
	if copied.EpochAt(0) >= 0 {
		t.Fatal("the copy knows the epoch of the removed record")
	}

	corruptBatch(t, dirty.Log, 0)
	noError(t, dirty.Repair(t.Context(), sourcesOf(copied.Log)))
	dirty.wants("1 a=2")
}

func TestRepairRestoresAbortedTransactions(t *testing.T) {
	replica := func() *cleanable {
		l := newCleanable(t, LogOptions{}, CleanerOptions{})
		l.batch(func(b *record.Builder) {
			b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 5, 0, 0, true
		}, "a=1")
		l.seal()
		l.marker(5, false)
		l.seal()
		return l
	}
	old := replica()
	noError(t, old.dir.Close(t.Context()))
	noError(t, old.mem.Remove(old.file(offsetName(1, logSuffix))))
	l := reopened(t, old.mem)
	if _, _, err := l.ReadCommitted(0, l.End(), 1, true); err == nil {
		t.Error("records are readable without the outcome of their transaction")
	}
	l.probe(t.Context())
	noError(t, l.Repair(t.Context(), sourcesOf(replica().Log)))
	s, aborted, err := l.ReadCommitted(0, l.End(), 1, true)
	if s.Release(); err != nil || len(aborted) != 1 {
		t.Errorf("aborted transactions: %v, %v", aborted, err)
	}
}

func TestOldWritesAreVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem()
		l, size, _ := segmented(t, mem)
		go l.dir.runAging(t.Context())
		flip(t, mem, at(8, logSuffix), size+80)
		time.Sleep(2*trustPeriod + time.Second)
		if got := cannotRead(t, l, 1<<20, ErrCorrupt); !slices.Equal(got, []int64{9}) {
			t.Errorf("unreadable offsets %v, want 9", got)
		}
	})
}

// No repair replaces records below the log start, and no reader needs them.
func TestCorruptionBelowTheLogStartDoesNotBlockATransactionIndex(t *testing.T) {
	fields := map[string]struct{ batch, at int }{"base offset": {1, 3}, "length of the last deleted batch": {2, 11}}
	for name, f := range fields {
		old := newCleanable(t, LogOptions{SegmentBytes: 4096}, CleanerOptions{})
		for _, entry := range []string{"x=1", "x=2", "x=3"} {
			old.put(entry)
		}
		old.batch(func(b *record.Builder) {
			b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 5, 0, 0, true
		}, "a=1")
		old.marker(5, false)
		old.seal()
		old.put("y=1")
		size := len(firstAt(old.Log, 0))
		old.SetRetentionBound(old.End())
		noError(t, old.TrimBefore(3))
		noError(t, old.dir.Close(t.Context()))
		noError(t, old.mem.Remove(old.file(txnCheckpointName)))
		noError(t, overwrite(old.mem, old.file(offsetName(0, logSuffix)), func(p []byte) { p[f.batch*size+f.at] ^= 1 }))

		l := reopened(t, old.mem)
		s, aborted, err := l.ReadCommitted(3, l.End(), 1<<20, true)
		s.Release()
		if want := []record.AbortedTxn{{ProducerID: 5, First: 3}}; err != nil || !slices.Equal(aborted, want) {
			t.Errorf("aborted transactions with a corrupt %s: %v, %v; want %v", name, aborted, err, want)
		}
	}
}

func TestCorruptionBelowTheLogStartDoesNotBlockTheProducerState(t *testing.T) {
	for corrupt := range 3 { // a record, its commit marker, and the start of a transaction that stays open
		old := newCleanable(t, LogOptions{SegmentBytes: 4096}, CleanerOptions{})
		write := func(producer int64, sequence int32) {
			old.batch(func(b *record.Builder) {
				b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = producer, 0, sequence, true
			}, "a=1")
		}
		write(5, 0)
		old.marker(5, true)
		write(6, 0)
		write(6, 1)
		end := 0
		for offset := range corrupt + 1 {
			end += len(firstAt(old.Log, int64(offset)))
		}
		old.SetRetentionBound(old.End())
		noError(t, old.TrimBefore(3))
		noError(t, old.dir.Close(t.Context()))
		noError(t, old.mem.Remove(old.file(offsetName(4, snapshotSuffix))))
		noError(t, overwrite(old.mem, old.file(offsetName(0, logSuffix)), func(p []byte) { p[end-1] ^= 1 }))

		l := reopened(t, old.mem)
		noError(t, l.Err())
		open := slices.DeleteFunc(l.Producers(), func(p producers.Producer) bool { return p.TxnStartOffset < 0 })
		if len(open) != 1 || open[0].ProducerID != 6 || open[0].LastSequence != 1 {
			t.Errorf("corrupt batch at offset %d: got open transactions %v, want the transaction of producer 6", corrupt, open)
		}
	}
}
