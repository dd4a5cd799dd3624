package storage

import (
	"errors"
	"math"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
)

// TestForgottenProducerGoesOn: a producer that was silent for long, or whose records have gone, goes on where it stopped.
func TestForgottenProducerGoesOn(t *testing.T) {
	for name, forget := range map[string]func(l *Log){
		"expired": func(l *Log) { l.mu.producers.Expire(math.MaxInt64) },
		"records deleted": func(l *Log) {
			l.mu.producers.Expire(math.MaxInt64)
			if err := l.TrimBefore(l.End()); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := vfstest.NewMem()
			d := memDirectory(t, fsys)
			l := createLog(t, d, "orders", LogOptions{})
			mustAppend(t, l, 0, makeBatch(batchSpec{records: 5, valueSize: 16, timestamp: 1, pid: 9}))
			mustFlush(t, d)
			forget(l)
			if len(l.Producers()) > 0 {
				t.Fatal("the producer is still known")
			}
			next := func() record.Batch {
				return makeBatch(batchSpec{records: 1, valueSize: 16, timestamp: 1, pid: 9, seq: 5})
			}
			first := []Append{{Batch: next()}}
			if err := l.Append(0, first); err != nil || !errors.Is(first[0].Err, ErrFirstBatchMissing) {
				t.Errorf("the first try: %v, %v", err, first[0].Err)
			}
			if base := mustAppend(t, l, 0, next()); base != 5 {
				t.Errorf("offset %d, want 5", base)
			}
		})
	}
}

// A retry in the same call as its first try must not be taken for new, nor for a duplicate if the write fails.
func TestRetryWithinOneCall(t *testing.T) {
	fsys := vfstest.NewFaults(vfstest.NewMem())
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{})
	batch := func() record.Batch { return makeBatch(batchSpec{records: 2, valueSize: 16, timestamp: 1, pid: 9}) }
	full := fsys.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Path: "*.log", Err: errNoSpace, Short: 70})
	in := []Append{{Batch: batch()}, {Batch: batch()}}
	if err := l.Append(0, in); !errors.Is(err, ErrStorage) || in[0].Err == nil || in[1].Err == nil || in[1].Duplicate {
		t.Fatalf("%v: %+v", err, in)
	}
	full.Heal()
	if l.Err() != nil || len(l.Producers()) != 0 {
		t.Fatalf("after a write without space: %v, producers %v", l.Err(), l.Producers())
	}
	in = []Append{{Batch: batch()}, {Batch: batch()}}
	if err := l.Append(0, in); err != nil || in[0].BaseOffset != 0 || !in[1].Duplicate || in[1].BaseOffset != 0 || l.End() != 2 {
		t.Fatalf("%v: %+v, end %d", err, in, l.End())
	}
}

// A replica that has become leader knows the five batches that a producer may have in flight, but for those that it has cut off.
func TestRetriesAtAFormerFollower(t *testing.T) {
	const inFlight = 5
	batch := func(n int) record.Batch {
		return makeBatch(batchSpec{records: 1, valueSize: 16, timestamp: 1, pid: 9, seq: int32(n)})
	}
	for _, kept := range []int{inFlight, 3} {
		d := memDirectory(t, vfstest.NewMem())
		l := createLog(t, d, "orders", LogOptions{})
		for n := range inFlight {
			if err := l.AppendReplicated([]record.Batch{numbered(batch(n), int64(n), 1)}); err != nil {
				t.Fatal(err)
			}
		}
		cut := []Truncation{{Log: l, Offset: int64(kept), LeaderEpoch: 1}}
		if d.TruncateTo(cut); cut[0].Err != nil {
			t.Fatal(cut[0].Err)
		}
		for n := range inFlight {
			in := []Append{{Batch: batch(n)}}
			if err := l.Append(2, in); err != nil || in[0].Err != nil || in[0].BaseOffset != int64(n) || in[0].Duplicate != (n < kept) {
				t.Errorf("%d batches are kept; the retry of batch %d: %v, %v, offset %d, duplicate %v", kept, n, err, in[0].Err, in[0].BaseOffset, in[0].Duplicate)
			}
		}
	}
}

// The marker that ends a transaction keeps the producer's window, and closes the transaction.
func TestTransactionMarkers(t *testing.T) {
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{})
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 9, 2, 0, true
	b.Add(5, nil, []byte("v"))
	data, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, 0, simpleBatch(3, 10), data)
	if p := l.Producers()[0]; p.TxnStartOffset != 3 || p.CoordinatorEpoch != -1 {
		t.Errorf("open transaction: %+v", p)
	}
	mustAppend(t, l, 0, commitMarker(9, 2, 7))
	want := producers.Producer{ProducerID: 9, Epoch: 2, LastSequence: 0, LastTimestamp: 1_700_000_050_000, CoordinatorEpoch: 7, TxnStartOffset: -1}
	if p := l.Producers()[0]; p != want {
		t.Errorf("after the marker: %+v, want %+v", p, want)
	}
	mustFlush(t, d)
	if p := memDirectory(t, fsys.Kill()).Log("orders", 0).Producers()[0]; p != want {
		t.Errorf("after recovery: %+v, want %+v", p, want)
	}
}

// TestProducersAreBounded: a client can make up as many producer ids as it likes. The last ones are remembered, and recovery
// remembers the same ones.
func TestProducersAreBounded(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem())
	l := createLog(t, d, "a", LogOptions{})
	const n = MaxProducers + MaxProducers/4
	made := func(id int) record.Batch {
		return makeBatch(batchSpec{records: 1, timestamp: 1_700_000_000_000, pid: int64(id)})
	}
	for i := range n / 1000 {
		batches := make([]record.Batch, 1000)
		for j := range batches {
			batches[j] = made(n - i*1000 - j) // the ids do not rise
		}
		mustAppend(t, l, 0, batches...)
	}
	have := len(l.Producers())
	if have > MaxProducers || have < MaxProducers/4*3 || d.producers.Load() != int64(have) {
		t.Errorf("%d producers are remembered, the directory counts %d", have, d.producers.Load())
	}
	again, err := l.producersAt(l.End()) // from the log alone
	if err != nil {
		t.Fatal(err)
	}
	for _, state := range []*producers.State{l.mu.producers, again} {
		known := map[int64]bool{}
		for _, p := range state.All() {
			known[p.ProducerID] = true
		}
		for id := range int64(MaxProducers / 4 * 3) {
			if !known[1+id] {
				t.Fatalf("producer %d is forgotten", 1+id)
			}
		}
		if known[n] {
			t.Error("the first one is remembered")
		}
	}
	if a := []Append{{Batch: made(n)}}; l.Append(0, a) != nil || a[0].Err != nil || a[0].Duplicate {
		t.Errorf("a producer that was forgotten: %+v", a[0])
	}
}

// TestProducersOfAllLogs: when the directory has too many, the logs that get new ones are held to their share.
func TestProducersOfAllLogs(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem())
	d.maxProducers = 100
	small, large := createLog(t, d, "a", LogOptions{}), createLog(t, d, "bb", LogOptions{})
	for i := range 30 {
		mustAppend(t, small, 0, makeBatch(batchSpec{records: 1, pid: int64(1 + i)}))
	}
	for i := range 1000 {
		mustAppend(t, large, 0, makeBatch(batchSpec{records: 1, pid: int64(1 + i)}))
		if all := d.producers.Load(); all > 100 {
			t.Fatalf("%d after %d", all, i)
		}
	}
	if n := len(small.Producers()); n != 30 {
		t.Errorf("%d of the other log", n)
	}
	if err := d.Delete(large); err != nil {
		t.Fatal(err)
	}
	if all := d.producers.Load(); all != 30 {
		t.Errorf("%d after the log was deleted", all)
	}
}

// A producer whose records were deleted is known by the snapshot only. A truncation that cannot open that for a moment waits, and a retry is still one.
func TestATruncationWaitsForTheProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfstest.NewFaults(vfstest.NewMem())
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{SegmentBytes: 400})
		first := makeBatch(batchSpec{pid: 1, valueSize: 100})
		mustAppend(t, l, 0, first)
		for range 5 {
			mustAppend(t, l, 0, simpleBatch(1, 100))
		}
		mustAppend(t, l, 0, makeBatch(batchSpec{pid: 2, valueSize: 100}))
		mustFlush(t, d)
		d.checkpoints.pass(t.Context())
		if err := l.TrimBefore(4); err != nil {
			t.Fatal(err)
		}
		full := fsys.Inject(vfstest.Rule{Ops: vfstest.OpOpen, Path: "*" + snapshotSuffix, Err: syscall.EMFILE, Times: 3})
		if err := l.TruncateTo(6); err != nil || full.Fired() == 0 {
			t.Fatalf("truncated: %v, after %d failures", err, full.Fired())
		}
		again := []Append{{Batch: first}}
		if err := l.Append(0, again); err != nil || !again[0].Duplicate {
			t.Errorf("the retry is appended at %d: %v", again[0].BaseOffset, err)
		}
	})
}

func TestDirectoriesShareTheLimitOfProducers(t *testing.T) {
	set := NewDirectories(2, nil)
	var logs []*Log
	for range 2 {
		d := memDirectory(t, vfstest.NewMem(), func(o *DirectoryOptions) { o.Set = set })
		d.maxProducers /= maxAllProducers / 100
		set.Add(d)
		logs = append(logs, createLog(t, d, "orders", LogOptions{}))
	}
	for _, l := range logs {
		for i := range 90 {
			mustAppend(t, l, 0, makeBatch(batchSpec{records: 1, pid: int64(1 + i)}))
		}
	}
	if first, second := len(logs[0].Producers()), len(logs[1].Producers()); first != 90 || second > 50 {
		t.Errorf("the logs track %d and %d producers, want 90 and at most 50", first, second)
	}
}
