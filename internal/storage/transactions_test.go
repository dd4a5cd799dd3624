package storage

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
)

// keyedBatch returns a batch of one record, which is transactional with sequence 0 unless the producer is 0.
func keyedBatch(producer int64, key string, timestamp int64) record.Batch {
	b := record.NewBuilder()
	if producer > 0 {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = producer, 0, 0, true
	}
	b.Add(timestamp, []byte(key), make([]byte, 40))
	batch, err := b.Build()
	if err != nil {
		panic(err)
	}
	return batch
}

// consumeCommitted returns the offsets of the batches that a read_committed consumer delivers. Like the Java client, it
// skips a producer's batches from the start of a listed transaction up to the next abort marker.
func consumeCommitted(l *Log, from, below int64, maxBytes int) (offsets []int64, err error) {
	for from < below {
		s, aborted, err := l.ReadCommitted(from, below, maxBytes, true)
		if err != nil {
			return nil, err
		}
		p, err := s.ReadBytes(nil)
		s.Release()
		if err != nil || len(p) == 0 {
			return offsets, err
		}
		skipped := map[int64]bool{}
		for len(p) > 0 {
			var b record.Batch
			if b, p, err = record.Next(p); err != nil {
				return nil, err
			}
			for ; len(aborted) > 0 && aborted[0].First <= b.LastOffset(); aborted = aborted[1:] {
				skipped[aborted[0].ProducerID] = true
			}
			if m, ok, _ := b.Marker(); ok && !m.Commit {
				delete(skipped, b.ProducerID())
			}
			if !b.IsControl() && b.Count() > 0 && !skipped[b.ProducerID()] {
				offsets = append(offsets, b.BaseOffset())
			}
			from = b.LastOffset() + 1
		}
	}
	return offsets, nil
}

func wantCommitted(t *testing.T, l *Log, want ...int64) {
	t.Helper()
	for _, maxBytes := range []int{1, 1 << 20} {
		if got, err := consumeCommitted(l, l.Start(), l.LastStable(l.End()), maxBytes); err != nil || !slices.Equal(got, want) {
			t.Errorf("fetches of %d bytes deliver %v, %v; want %v", maxBytes, got, err, want)
		}
	}
}

// transact appends a record to a producer's transaction.
func (l *cleanable) transact(producer int64, sequence int32, keyValue string) {
	l.t.Helper()
	l.batch(func(b *record.Builder) {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = producer, 0, sequence, true
	}, keyValue)
}

// txnFiles returns the names of the log's transaction index files.
func (l *cleanable) txnFiles() (names []string) {
	l.t.Helper()
	infos, err := l.mem.ReadDir(l.dirPath())
	if err != nil {
		l.t.Fatal(err)
	}
	for _, info := range infos {
		if strings.Contains(info.Name, "txnindex") && !strings.HasSuffix(info.Name, deletedSuffix) {
			names = append(names, info.Name)
		}
	}
	return names
}

func TestAbortedListCoversOnlyTheSlice(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 200}, CleanerOptions{})
	l.transact(1, 0, "a=1")
	l.transact(2, 0, "b=1")
	l.marker(2, false)
	l.put("c=1")
	l.marker(1, false)
	l.put("d=1")
	for from, want := range []string{"[{1 0}]", "[{1 0} {2 1}]", "[{1 0} {2 1}]", "[{1 0}]", "[{1 0}]", "[]"} {
		s, aborted, err := l.ReadCommitted(int64(from), l.End(), 1, true)
		if got := fmt.Sprint(aborted); err != nil || got != want {
			t.Errorf("offset %d: %s, %v; want %s", from, got, err, want)
		}
		s.Release()
	}
}

// A consumer that gets an aborted range without its marker drops the producer's later commits.
func TestAPurgedAbortIsNotListed(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 1 << 20}, CleanerOptions{})
	l.put("a=1")
	l.transact(1, 0, "b=1")
	l.marker(1, false)
	l.transact(1, 1, "c=1")
	l.marker(1, true)
	l.clean()
	l.wants("0 a=1, 2 marker, 3 c=1, 4 marker")
	wantCommitted(t, l.Log, 0, 3, 5)
	l.clean()
	l.wants("0 a=1, 3 c=1, 4 marker")
	wantCommitted(t, l.Log, 0, 3, 6)
	wantPurgeOffset(t, l.Log, 3) // a replica that ends below it must copy the log again
}

// The header of a purged marker stays while it is the producer's last. It has no outcome.
func TestAnEmptiedMarkerAbortsNothing(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 1 << 20}, CleanerOptions{})
	l.transact(1, 0, "a=1")
	l.marker(1, true)
	l.put("a=2")
	for range 3 {
		l.clean()
	}
	batches, err := readAll(l.Log, 0)
	if err != nil || !batches[1].IsControl() || batches[1].Count() > 0 {
		t.Fatalf("the second batch is not an emptied marker: %v", err)
	}
	if _, ok, err := batches[1].Marker(); ok || err != nil {
		t.Errorf("the emptied marker has an outcome: %v, %v", ok, err)
	}
	replica := newCleanable(t, LogOptions{}, CleanerOptions{})
	if err := replica.AppendReplicated(batches); err != nil {
		t.Fatal(err)
	}
	if end := replica.offsets.abortEnd.Load(); end != 0 {
		t.Errorf("a copy has an abort below offset %d", end)
	}
}

// A marker above the high watermark can still be truncated, so the cleaner must not act on it.
func TestTheCleanerStopsAtTheLastStableOffset(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 150}, CleanerOptions{})
	l.put("a=1")
	l.transact(1, 0, "a=2")
	l.put("b=1")
	l.seal()
	l.marker(1, true)
	l.dir.cleaner.cleanAll(t.Context())
	l.wants("0 a=1, 1 a=2, 2 b=1, 4 marker")
	l.clean()
	l.wants("1 a=2, 2 b=1, 4 marker")
}

func TestACorruptTransactionIndexIsRebuiltWhileOpen(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	l.transact(1, 0, "a=1")
	l.marker(1, false)
	l.put("b=1")
	l.seal()
	path := l.file(offsetName(0, txnIndexSuffix))
	intact := fileContent(t, l.mem, path)
	f, err := l.mem.OpenReadWrite(path)
	if err == nil {
		_, err = f.WriteAt([]byte{2}, 9) // the producer id
	}
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
	if got, err := consumeCommitted(l.Log, 0, l.End(), 1<<20); !errors.Is(err, ErrStorage) {
		t.Fatalf("with a corrupt index a consumer got %v, %v", got, err)
	}
	l.dir.checkpoints.pass(t.Context())
	wantCommitted(t, l.Log, 2, 3)
	if got := fileContent(t, l.mem, path); !slices.Equal(got, intact) {
		t.Errorf("the rebuilt file is %x, want %x", got, intact)
	}
}

func TestRetentionRemovesTransactionIndexes(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 200, RetentionMillis: 1000}, CleanerOptions{})
	l.transact(1, 0, "a=1")
	l.marker(1, false)
	l.transact(2, 0, "b=1")
	l.seal()
	if got := l.txnFiles(); len(got) != 2 {
		t.Fatalf("files before retention: %v", got)
	}
	l.clock.Add(time.Minute)
	l.transact(2, 1, "b=2")
	l.dir.retain(t.Context(), l.clock.NowMillis())
	if got, want := l.txnFiles(), []string{txnCheckpointName}; !slices.Equal(got, want) {
		t.Errorf("files after retention: %v, want %v", got, want)
	}
	if start, stable := l.Start(), l.LastStable(l.End()); start != 3 || stable != start {
		t.Errorf("the log starts at %d, and its last stable offset is %d; want 3 for both", start, stable)
	}
	l.marker(2, false)
	wantCommitted(t, l.Log, 3)
}

// A replica that copies its log again can get a commit where it had an abort.
func TestADiscardedLogForgetsItsAborts(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	l.transact(1, 0, "a=1")
	l.marker(1, false)
	l.seal()
	if err := l.TruncateFullyAndStartAt(0); err != nil {
		t.Fatal(err)
	}
	l.transact(1, 0, "a=1")
	l.marker(1, true)
	l.transact(2, 0, "b=1")
	l.marker(2, false)
	mustFlush(t, l.dir)
	wantCommitted(t, l.Log, 0)
	wantCommitted(t, afterPowerLoss(t, l.mem), 0)
}

func TestARepairReopensTransactionsWhoseMarkersItCuts(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 1 << 20}, CleanerOptions{})
	l.transact(1, 0, "a=1")
	l.marker(1, false)
	l.transact(2, 0, "b=1")
	before, _ := l.active().extent()
	l.marker(2, false)
	if err := l.dir.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	f, err := l.mem.OpenReadWrite(l.active().path(logSuffix))
	if err == nil {
		err = errors.Join(f.Truncate(before+10), f.Close())
	}
	if err == nil {
		err = memDirectory(t, l.mem).Close(t.Context()) // records the corruption
	}
	if err != nil {
		t.Fatal(err)
	}
	damage, err := FindCorruptLogs(l.mem, dataDir)
	if err != nil || len(damage) != 1 {
		t.Fatal(damage, err)
	}
	if err := damage[0].Repair(l.mem, dataDir); err != nil {
		t.Fatal(err)
	}
	l.Log = memDirectory(t, l.mem).Log("a", 0)
	if stable := l.LastStable(l.End()); stable != 2 {
		t.Errorf("the last stable offset is %d, want 2", stable)
	}
	l.marker(2, true)
	mustFlush(t, l.dir)
	wantCommitted(t, l.Log, 2)
	wantCommitted(t, afterPowerLoss(t, l.mem), 2)
}

func TestAFailedWriteLeavesTransactionsUnchanged(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	l.transact(1, 0, "a=1")
	full := l.fs.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "*.log", Err: syscall.ENOSPC})
	in := []Append{{Batch: record.NewMarker(1, 0, record.Marker{}, 1)}, verified(l.Log, keyedBatch(2, "b", 1))}
	if err := l.Append(0, in); err == nil && in[0].Err == nil {
		t.Fatal("the append succeeded on a full disk")
	}
	full.Heal()
	if stable := l.LastStable(l.End()); stable != 0 || l.MarkerEnd() != 0 || l.InTransaction(2, 0) {
		t.Errorf("last stable offset %d, marker end %d, producers %+v", stable, l.MarkerEnd(), l.Producers())
	}
	l.marker(1, true)
	wantCommitted(t, l.Log, 0)
}

// Version 0.2.0 must be able to open a directory in which no transaction was written.
func TestALogWithoutTransactionsHasNoNewFormats(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	mustAppend(t, l.Log, 0, makeBatch(batchSpec{pid: 5}))
	l.clean()
	if err := l.dir.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	snapshot := fileContent(t, l.mem, l.file(offsetName(l.End(), snapshotSuffix)))
	points := fileContent(t, l.mem, dataDir+"/"+checkpointName)
	if files := l.txnFiles(); len(files) > 0 || strings.Contains(string(snapshot), "CHR2") || strings.Contains(string(points), "aborted") {
		t.Errorf("files %v, snapshot %q, recovery points %q", files, snapshot, points)
	}
}

// BenchmarkOpenTransactions shows that appends and fetches do not depend on the number of open transactions.
func BenchmarkOpenTransactions(b *testing.B) {
	const history = 1000 // stable transactions before the open ones; every tenth is aborted
	open := func(b *testing.B, n int64) *Log {
		l := createLog(b, osDirectory(b, b.TempDir()), "bench", LogOptions{WriteCaching: true})
		for id := int64(1); id <= history; id++ {
			mustAppend(b, l, 0, keyedBatch(id, "k", 1), record.NewMarker(id, 0, record.Marker{Commit: id%10 > 0}, 1))
		}
		for id := range n {
			mustAppend(b, l, 0, keyedBatch(history+1+id, "k", 1))
		}
		l.SetRetentionBound(l.End())
		return l
	}
	// Each iteration ends the oldest transaction and opens its producer's next one.
	appendTo := func(b *testing.B, l *Log, n int64) {
		var batches [][2]record.Batch
		for id := range n {
			batches = append(batches, [2]record.Batch{record.NewMarker(history+1+id, 0, record.Marker{Commit: true}, 1), keyedBatch(history+1+id, "k", 1)})
		}
		in := make([]Append, 1)
		for i := 0; b.Loop(); i++ {
			for _, batch := range batches[i%len(batches)] {
				in[0] = verified(l, batch)
				in[0].Rules.Unsequenced = true
				if err := errors.Join(l.Append(0, in), in[0].Err); err != nil {
					b.Fatal(err)
				}
				l.SetRetentionBound(l.End())
			}
		}
	}
	fetchFrom := func(b *testing.B, l *Log, _ int64) {
		for i := int64(0); b.Loop(); i++ {
			s, aborted, err := l.ReadCommitted(i%history, l.LastStable(l.End()), 16<<10, true)
			if err != nil || len(aborted) == 0 {
				b.Fatal(aborted, err)
			}
			s.Release()
		}
	}
	for _, n := range []int64{1, 10_000} {
		b.Run(fmt.Sprint("append/open=", n), func(b *testing.B) { appendTo(b, open(b, n), n) })
		b.Run(fmt.Sprint("fetch/open=", n), func(b *testing.B) { fetchFrom(b, open(b, n), n) })
	}
}
