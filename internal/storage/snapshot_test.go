package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

func mustSnapshot(t *testing.T, l *Log, from, below int64) *Snapshot {
	t.Helper()
	snap, err := l.Snapshot(from, below)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(snap.Release)
	return snap
}

// openSnapshot copies a snapshot into a new data directory and opens it. Recovery derives the indexes and the final
// producer state from the records, so they can be compared with the snapshot's.
func openSnapshot(t *testing.T, snap *Snapshot) *Log {
	t.Helper()
	files := map[string][]byte{partitionName: encodePartitionMetadata([16]byte{1}), epochsName: encodeEpochs(snap.Epochs)}
	files[offsetName(snap.Segments[0].Base, snapshotSuffix)] = snap.BaseProducers
	for _, s := range snap.Segments {
		p, err := io.ReadAll(io.NewSectionReader(s.File, 0, math.MaxInt32))
		if err != nil {
			t.Fatal(err)
		}
		files[offsetName(s.Base, logSuffix)] = p
	}
	mem := vfstest.NewMem()
	err := mem.MkdirAll(dataDir + "/a-0")
	for name, p := range files {
		err = errors.Join(err, vfs.ReplaceFile(mem, dataDir+"/a-0/"+name, p))
	}
	if snap.Gaps {
		err = errors.Join(err, vfs.ReplaceFile(mem, dataDir+"/"+cleanPointsName, encodeOffsets(map[string]int64{"a-0": 0})))
	}
	if err != nil {
		t.Fatal(err)
	}
	l := memDirectory(t, mem).Log("a", 0)
	if err := errors.Join(l.Err(), l.TrimBefore(snap.Start)); err != nil || l.Start() != snap.Start || l.End() != snap.End {
		t.Fatalf("the copy has offsets %d to %d, want %d to %d: %v", l.Start(), l.End(), snap.Start, snap.End, err)
	}
	return l
}

// One goroutine takes snapshots while another appends transactions, compacts and applies retention. The snapshots
// are opened only after the log has been deleted.
func TestSnapshotsOpenAsLogs(t *testing.T) {
	var trimmed, compacted, aborted bool
	for seed := range uint64(12) {
		w := &transacted{machine: newMachine(seed, 17, false)}
		w.options = LogOptions{Compacted: seed%3 > 0, SegmentBytes: 1 << 10, RetentionBytes: 6 << 10}
		w.dir = memDirectory(t, w.mem, func(o *DirectoryOptions) { o.Clock, o.Cleaner.DedupeBytes = w.clock, 1<<16 })
		w.log = createLog(t, w.dir, "a", w.options)
		for _, snap := range snapshotsUnderLoad(t, w) {
			copied := &transacted{machine: w.machine, log: openSnapshot(t, snap), records: w.records[:snap.End], bound: snap.End}
			if err := errors.Join(copied.verify(), sameState(snap, copied.log)); err != nil {
				t.Fatalf("seed %d, offsets %d to %d: %v", seed, snap.Start, snap.End, err)
			}
			batches, _ := readAll(copied.log, snap.Start) // verify has reported any error
			for _, b := range batches {
				if b.Count() > 0 && !bytes.Contains(b, []byte(w.records[b.BaseOffset()].key)) {
					t.Fatalf("seed %d: offset %d has another record", seed, b.BaseOffset())
				}
			}
			trimmed, aborted = trimmed || snap.Start > 0, aborted || len(snap.Aborted) > 0
			compacted = compacted || int64(len(batches)) < snap.End-snap.Start
			snap.Release()
		}
	}
	if !trimmed || !compacted || !aborted {
		t.Errorf("the workload is too weak: trimmed %v, compacted %v, aborted %v", trimmed, compacted, aborted)
	}
}

func snapshotsUnderLoad(t *testing.T, w *transacted) (all []*Snapshot) {
	due := make(chan struct{})
	var taker sync.WaitGroup
	taker.Go(func() {
		for range due {
			if snap, err := w.log.Snapshot(0, math.MaxInt64); err != nil {
				t.Error(err)
			} else {
				all = append(all, snap)
			}
		}
	})
	var err error
	for range 15 {
		for range 20 {
			err = errors.Join(err, w.append())
		}
		w.dir.round()
		w.dir.checkpoints.pass(t.Context())
		w.bound = max(w.bound, w.log.Flushed()-w.rng.Int64N(5))
		w.log.SetRetentionBound(w.bound)
		w.clock.Add(time.Second)
		due <- struct{}{}
		w.dir.retain(t.Context(), w.clock.NowMillis())
		err = errors.Join(err, w.compact())
		w.dir.sweepUp()
	}
	close(due)
	taker.Wait()
	if err := errors.Join(err, w.dir.Delete(w.log)); err != nil {
		t.Fatal(err)
	}
	w.dir.sweepUp()
	return all
}

// sameState compares the aborted and open transactions of a snapshot with those that its copy has derived.
func sameState(snap *Snapshot, l *Log) error {
	derived, err := abortedEntries(*l.segments.Load(), snap.End)
	if err != nil {
		return err
	}
	batches, err := readAll(l, snap.Start)
	if err != nil {
		return err
	}
	// Compaction removes aborted records before their index entries, so compare what the entries cover.
	for _, b := range batches {
		covers := func(e txnindex.Entry) bool {
			copied := e.Last < snap.End
			return copied && e.ProducerID == b.ProducerID() && e.First <= b.BaseOffset() && b.BaseOffset() < e.Last && b.Count() > 0
		}
		if slices.ContainsFunc(snap.Aborted, covers) != slices.ContainsFunc(derived, covers) {
			return fmt.Errorf("at offset %d, the snapshot aborts %v, but its copy %v", b.BaseOffset(), snap.Aborted, derived)
		}
	}
	state, err := producers.Decode(snap.EndProducers)
	if err != nil {
		return err
	}
	if got, want := state.All(), l.Producers(); !slices.EqualFunc(got, want, func(a, b producers.Producer) bool {
		return a.ProducerID == b.ProducerID && a.LastSequence == b.LastSequence && a.TxnStartOffset == b.TxnStartOffset
	}) {
		return fmt.Errorf("the snapshot has producers %+v, but its copy %+v", got, want)
	}
	return nil
}

func TestASnapshotAcceptsTheGapsOfImportedSegments(t *testing.T) {
	var content []byte
	for _, offset := range []int64{0, 5} {
		b := makeBatch(batchSpec{valueSize: 1})
		b.SetBaseOffset(offset)
		content = append(content, b...)
	}
	mem := vfstest.NewMem()
	err := errors.Join(mem.MkdirAll(dataDir+"/a-0"),
		vfs.ReplaceFile(mem, dataDir+"/a-0/"+partitionName, encodePartitionMetadata([16]byte{1})),
		vfs.ReplaceFile(mem, dataDir+"/a-0/"+offsetName(0, logSuffix), content),
		vfs.ReplaceFile(mem, dataDir+"/"+importedEndsName, encodeOffsets(map[string]int64{"a-0": 6})))
	if err != nil {
		t.Fatal(err)
	}
	l := memDirectory(t, mem).Log("a", 0)
	l.cleaning.point.Store(-1) // an import records none
	l.SetRetentionBound(l.End())
	snap := mustSnapshot(t, l, 0, l.End())
	batches := snap.Verify(snap.Segments[0])
	defer batches.Close()
	for _, want := range []int64{0, 5} {
		if b, err := batches.Next(); err != nil || b.Header.BaseOffset() != want {
			t.Fatalf("the batch at offset %d: %v", want, err)
		}
	}
}

// Tiering uploads the stable records, and treats each transaction as committed that the snapshot does not list.
func TestASnapshotListsTheAbortsOfAllStableRecordsAfterARestart(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	l.transact(1, 0, "a=1")
	l.marker(1, false)
	l.SetReplicated(true)
	l.SetRetentionBound(2) // the producer state forgets the transaction
	l.SetRetentionBound(1) // the stored high watermark lags, as after a crash
	if err := l.dir.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	reopened := memDirectory(t, l.mem).Log("a", 0)
	snap := mustSnapshot(t, reopened, 0, reopened.LastStable(reopened.RetentionBound()))
	if snap.End != 1 || len(snap.Aborted) != 1 {
		t.Errorf("the snapshot ends at %d, and has the aborted transactions %v", snap.End, snap.Aborted)
	}
}

func TestSnapshotRanges(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 300}, CleanerOptions{})
	if snap := mustSnapshot(t, l.Log, 0, 10); openSnapshot(t, snap).End() != 0 {
		t.Error("the snapshot of an empty log has records")
	}
	l.put("a=1", "b=1")
	l.transact(1, 0, "c=1") // offset 2
	l.epoch = 3
	l.transact(2, 0, "d=1") // offset 3, in the second segment
	l.marker(1, false)
	l.epoch = 4
	l.marker(2, false) // offset 5, not committed
	l.SetRetentionBound(5)
	for bounds, want := range map[[2]int64]string{
		{0, 9}: "0..5, 2 segments, epochs [{0 0} {3 3}], aborted [{1 2 4 3} {2 3 5 6}]",
		{0, 3}: "0..3, 1 segments, epochs [{0 0}], aborted [{1 2 4 3}]",
		{1, 2}: "1..2, 1 segments, epochs [{0 1}], aborted []",
		{0, 1}: "0..0, 1 segments, epochs [], aborted []", // inside a batch
		{4, 5}: "4..5, 1 segments, epochs [{3 4}], aborted [{1 2 4 3} {2 3 5 6}]",
	} {
		snap := mustSnapshot(t, l.Log, bounds[0], bounds[1])
		if got := fmt.Sprintf("%d..%d, %d segments, epochs %v, aborted %v", snap.Start, snap.End, len(snap.Segments), snap.Epochs, snap.Aborted); got != want {
			t.Errorf("%v: %s, want %s", bounds, got, want)
		}
		openSnapshot(t, snap)
	}
	if _, err := l.Snapshot(6, 9); !errors.Is(err, ErrOutOfRange) {
		t.Errorf("above the high watermark: %v", err)
	}
}

func TestSnapshotIndexesEqualTheFiles(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 1 << 20}, CleanerOptions{})
	for range 20 {
		l.clock.Add(time.Second)
		l.put("a=1", "b=1")
	}
	l.seal()
	offsets, times, err := mustSnapshot(t, l.Log, 0, l.End()).Segments[0].Indexes()
	if err != nil {
		t.Fatal(err)
	}
	for suffix, got := range map[string][]byte{indexSuffix: segment.EncodeOffsetEntries(offsets), timeIndexSuffix: segment.EncodeTimeEntries(times)} {
		if want, err := vfs.ReadFile(l.mem, l.file(offsetName(0, suffix))); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %x, want %x (%v)", suffix, got, want, err)
		}
	}
}

func TestSnapshotNeverReturnsOtherBytes(t *testing.T) {
	for want, change := range map[error]func(*cleanable, *Snapshot){
		ErrTruncating: func(l *cleanable, _ *Snapshot) {
			if err := l.TruncateTo(0); err != nil { // as after an unclean election
				t.Fatal(err)
			}
			l.put("b=2")
		},
		ErrStorage: func(l *cleanable, _ *Snapshot) { _ = l.fence("sync", io.ErrShortWrite) },
		ErrClosed:  func(_ *cleanable, snap *Snapshot) { snap.Release() },
	} {
		l := newCleanable(t, LogOptions{}, CleanerOptions{})
		l.put("a=1")
		l.SetRetentionBound(1)
		snap := mustSnapshot(t, l.Log, 0, 1)
		change(l, snap)
		if _, err := snap.Segments[0].File.ReadAt(make([]byte, record.HeaderSize), 0); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		snap.Release()
		if refs := l.active().open.refs.Load(); refs != 1 {
			t.Errorf("after Release, the file has %d references, want only the log's", refs)
		}
	}
}
