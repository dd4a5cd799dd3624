package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
)

// numbered gives a batch the offset and the epoch of a leader.
func numbered(b record.Batch, base int64, epoch int32) record.Batch {
	b.SetBaseOffset(base)
	b.SetLeaderEpoch(epoch)
	return b
}

// A follower takes over the holes of a compacted log: a read from any offset gives what it gives at the leader, also after a kill and
// after a clean stop.
func TestAFollowerOfACompactedLog(t *testing.T) {
	leader := newCleanable(t, LogOptions{}, CleanerOptions{})
	for i := range 60 {
		leader.put(fmt.Sprintf("7 k%d=%d", i%7, i), fmt.Sprintf("m=%d", i))
	}
	leader.clean()
	batches, err := readAll(leader.Log, 0)
	if err != nil || len(batches) > 20 {
		t.Fatalf("%d batches, %v", len(batches), err)
	}
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "copy", LogOptions{SegmentBytes: 600, IndexIntervalBytes: 100})
	check := func(when string) {
		t.Helper()
		if l.Err() != nil || l.End() != leader.End() {
			t.Fatalf("%s: the copy ends at %d of %d, %v", when, l.End(), leader.End(), l.Err())
		}
		for from := range leader.End() {
			want, err1 := readAll(leader.Log, from)
			have, err2 := readAll(l, from)
			if err1 != nil || err2 != nil || !bytes.Equal(bytes.Join(asBytes(have), nil), bytes.Join(asBytes(want), nil)) {
				t.Fatalf("%s: from %d the leader has %d batches, the copy %d: %v, %v", when, from, len(want), len(have), err1, err2)
			}
		}
	}
	for i, b := range batches {
		if err := l.AppendReplicated([]record.Batch{b}); err != nil {
			t.Fatal(err)
		}
		if i == len(batches)/2 {
			mustFlush(t, d)
			d.checkpoints.pass(t.Context())
		}
	}
	check("before a stop")
	mustFlush(t, d)
	fsys = fsys.Kill()
	d = memDirectory(t, fsys, func(o *DirectoryOptions) { o.Defaults.IndexIntervalBytes = 100 })
	l = d.Log("copy", 0)
	check("after a kill")
	if err := indexesEqualScan(l); err != nil {
		t.Error(err)
	}
	if err := d.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	l = memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clean = true }).Log("copy", 0)
	check("after a clean stop")
	if err := fsys.Remove(dataDir + "/" + checkpointName); err != nil {
		t.Fatal(err)
	}
	if found, err := FindCorruptLogs(fsys, dataDir); err != nil || len(found) > 0 {
		t.Errorf("holes are taken for damage: %v, %v", found, err)
	}
}

func asBytes(batches []record.Batch) [][]byte {
	all := make([][]byte, len(batches))
	for i, b := range batches {
		all[i] = b
	}
	return all
}

// Holes are damage in a log that has never had one: the checksum of a batch does not cover its base offset.
func TestAWrongBaseOffsetIsDamage(t *testing.T) {
	fsys := tenBatches(t)
	flip(t, fsys, at(0, logSuffix), 7*tenSize+6) // 256 more
	if l := memDirectory(t, fsys).Log("orders", 0); l.Err() == nil || l.End() != 14 {
		t.Errorf("the log ends at %d, %v", l.End(), l.Err())
	}
}

// The log of a leader may begin inside a batch. A new replica gets that batch whole, and begins where the leader's log does.
func TestTheFirstBatchMayBeginBelowTheStart(t *testing.T) {
	batch := func(base int64) record.Batch {
		return numbered(makeBatch(batchSpec{records: 5, valueSize: 40, timestamp: base, pid: 4, seq: int32(base)}), base, 3)
	}
	for name, empty := range map[string]func(l *Log) error{
		"a new replica": func(l *Log) error { return l.TruncateFullyAndStartAt(12) },
		"all records deleted": func(l *Log) error {
			if err := l.AppendReplicated([]record.Batch{numbered(simpleBatch(12, 10), 0, 2)}); err != nil {
				return err
			}
			return l.TrimBefore(12)
		},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := vfstest.NewMem()
			d := memDirectory(t, fsys)
			l := createLog(t, d, "orders", LogOptions{})
			if err := empty(l); err != nil {
				t.Fatal(err)
			}
			if err := l.AppendReplicated([]record.Batch{batch(5)}); err == nil {
				t.Error("a batch that ends below the start is taken")
			}
			if err := l.AppendReplicated([]record.Batch{batch(10), batch(15)}); err != nil {
				t.Fatal(err)
			}
			mustFlush(t, d)
			for _, after := range []string{"append", "kill", "checkpoint and kill"} {
				if after != "append" {
					fsys = fsys.Kill()
					d = memDirectory(t, fsys)
					l = d.Log("orders", 0)
				}
				all, err := readAll(l, 12)
				if err != nil || len(all) != 2 || l.Start() != 12 || l.End() != 20 || fmt.Sprint(l.Epochs()) != "[{3 12}]" {
					t.Fatalf("after %s: %d batches from %d to %d, epochs %v, %v, %v", after, len(all), l.Start(), l.End(), l.Epochs(), err, l.Err())
				}
				if p := l.Producers(); len(p) != 1 || p[0].LastSequence != 19 {
					t.Errorf("after %s: producers %+v", after, p)
				}
				d.checkpoints.pass(t.Context())
			}
			if err := l.AppendReplicated([]record.Batch{batch(18)}); err == nil {
				t.Error("a batch that begins below the end is taken")
			}
		})
	}
}

// A log that is emptied forgets the leader epochs of what it had: the new leader's first batch may be of an older one.
func TestAnEmptiedLogTakesAnyEpoch(t *testing.T) {
	l := createLog(t, memDirectory(t, vfstest.NewMem()), "orders", LogOptions{})
	mustAppend(t, l, 7, simpleBatch(5, 10))
	if err := l.TruncateFullyAndStartAt(100); err != nil {
		t.Fatal(err)
	}
	if err := l.AppendReplicated([]record.Batch{numbered(simpleBatch(5, 10), 100, 4)}); err != nil || l.LatestEpoch() != 4 {
		t.Errorf("%v, epochs %v", err, l.Epochs())
	}
}

// A truncation into a hole leaves no hole at the end of the log, and one into the hole that has the start leaves nothing.
func TestTruncationIntoAHole(t *testing.T) {
	for _, c := range []struct{ start, to, end int64 }{{0, 15, 10}, {0, 20, 10}, {12, 15, 12}, {12, 12, 12}, {3, 35, 30}, {0, 30, 30}} {
		fsys := vfstest.NewMem()
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{})
		for _, base := range []int64{0, 20, 40} {
			if err := l.AppendReplicated([]record.Batch{numbered(simpleBatch(10, 10), base, 1)}); err != nil {
				t.Fatal(err)
			}
		}
		mustFlush(t, d)
		if err := l.TrimBefore(c.start); err != nil {
			t.Fatal(err)
		}
		if err := l.TruncateTo(c.to); err != nil || l.Start() != c.start || l.End() != c.end {
			t.Fatalf("%+v: %d to %d, %v", c, l.Start(), l.End(), err)
		}
		if l = memDirectory(t, fsys.Kill()).Log("orders", 0); l.Err() != nil || l.Start() != c.start || l.End() != c.end {
			t.Errorf("%+v: after a kill %d to %d, %v", c, l.Start(), l.End(), l.Err())
		}
	}
}

// An append to many logs asks for one round, and tells once when all of them are flushed.
func TestAppendToManyLogs(t *testing.T) {
	fsys := vfstest.NewFaults(vfstest.NewMem())
	var rounds []int
	d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.OnFlush = func(moved []*Log) { rounds = append(rounds, len(moved)) } })
	var appends []Replicated
	for i := range 10 {
		l := createLog(t, d, fmt.Sprint("orders", i), LogOptions{WriteCaching: i == 9})
		appends = append(appends, Replicated{Log: l})
	}
	next, told := int64(0), 0
	fill := func() {
		for i := range appends {
			appends[i].Batches = []record.Batch{numbered(simpleBatch(3, 10), next, 1), numbered(simpleBatch(3, 10), next+5, 1)}
		}
		next += 8
	}
	fill()
	before := fsys.Count(vfstest.OpSync)
	if !d.AppendReplicated(appends, func() { told++ }) || told > 0 {
		t.Fatal("nothing to wait for")
	}
	if syncs := fsys.Count(vfstest.OpSync) - before; syncs > 2 {
		t.Errorf("%d syncs for the first holes of 10 logs", syncs)
	}
	d.round()
	if told != 1 || fmt.Sprint(rounds) != "[9]" {
		t.Errorf("told %d times, rounds %v", told, rounds)
	}
	for _, a := range appends[:9] {
		if a.Err != nil || a.Log.Flushed() != next {
			t.Errorf("%s: flushed to %d, %v", a.Log, a.Log.Flushed(), a.Err)
		}
	}

	// A log that fails, one that is truncated, and one that is deleted are not waited for. A batch that does not fit is an error of its log alone.
	fill()
	appends[3].Batches[0].SetBaseOffset(0)
	fsys.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "orders0-0/*.log", Err: syscall.EIO})
	if !d.AppendReplicated(appends, func() { told++ }) {
		t.Fatal("nothing to wait for")
	}
	if err := appends[1].Log.TruncateTo(8); err != nil {
		t.Fatal(err)
	}
	if err := d.Delete(appends[2].Log); err != nil {
		t.Fatal(err)
	}
	d.round()
	if told != 2 || appends[0].Log.Err() == nil || !errors.Is(appends[3].Err, ErrNotContiguous) || appends[4].Log.Flushed() != next {
		t.Errorf("told %d times, %v, %v, flushed to %d", told, appends[0].Log.Err(), appends[3].Err, appends[4].Log.Flushed())
	}
	if d.AppendReplicated([]Replicated{{Log: appends[5].Log}}, func() { told++ }) {
		t.Error("an append of nothing waits")
	}
}

// What an append to many logs allocates does not grow with the records.
func TestAppendToManyLogsAllocations(t *testing.T) {
	d := osDirectory(t, t.TempDir())
	defer d.shutAll()
	appends := make([]Replicated, 10)
	for i := range appends {
		appends[i].Log = createLog(t, d, fmt.Sprint("orders", i), LogOptions{})
		appends[i].Batches = []record.Batch{simpleBatch(500, 10), simpleBatch(500, 10)}
	}
	next := int64(0)
	allocated := testing.AllocsPerRun(20, func() {
		for i := range appends {
			numbered(appends[i].Batches[0], next, 1)
			numbered(appends[i].Batches[1], next+500, 1)
		}
		next += 1000
		d.AppendReplicated(appends, func() {})
	})
	if allocated > 100 {
		t.Errorf("%v allocations for 20 batches with 10,000 records", allocated)
	}
}

// A leader epoch in which this replica wrote nothing gives way to an earlier one of the present leader's log, of which the records were not replicated
// when this replica led. An epoch with records does not.
func TestAnEpochWithoutRecordsGivesWay(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem())
	l := createLog(t, d, "t", LogOptions{})
	mustAppend(t, l, 3, makeBatch(batchSpec{records: 2}))
	if err := l.BeginEpoch(5); err != nil {
		t.Fatal(err)
	}
	if err := l.AppendReplicated([]record.Batch{numbered(makeBatch(batchSpec{records: 1}), 2, 2)}); !errors.Is(err, ErrNotContiguous) {
		t.Errorf("a batch of an epoch before the last record's: %v", err)
	}
	if err := l.AppendReplicated([]record.Batch{numbered(makeBatch(batchSpec{records: 1}), 2, 4)}); err != nil {
		t.Fatal(err)
	}
	if got, want := l.Epochs(), []Epoch{{Epoch: 3, Start: 0}, {Epoch: 4, Start: 2}}; !slices.Equal(got, want) {
		t.Errorf("epochs %v, want %v", got, want)
	}
}

// The number of syncs does not grow with the logs that are truncated together. One that cannot be truncated has an error of its own.
func TestTruncationOfManyLogs(t *testing.T) {
	synctest.Test(t, truncateManyLogs) // in real time, a slow sync of the volume would select syncs of single files
}

func truncateManyLogs(t *testing.T) {
	mem := vfstest.NewMem()
	fsys := vfstest.NewFaults(mem)
	d := memDirectory(t, fsys)
	var cuts []Truncation
	for i := range 100 {
		l, err := d.Create(LogID{Topic: "orders", Partition: int32(i), TopicID: [16]byte{1}}, LogOptions{SegmentBytes: 1000})
		if err != nil {
			t.Fatal(err)
		}
		for range 6 {
			mustAppend(t, l, int32(1), simpleBatch(10, 20))
		}
		cuts = append(cuts, Truncation{Log: l, Offset: int64(10 * (i % 6)), LeaderEpoch: 1})
	}
	mustFlush(t, d)
	d.checkpoints.pass(t.Context())
	cuts[13].Offset = 15
	syncs := vfstest.OpSync | vfstest.OpSyncDir | vfstest.OpSyncVolume
	before := fsys.Count(syncs)
	d.TruncateTo(cuts)
	if n := fsys.Count(syncs) - before; n > 10 {
		t.Errorf("%d syncs for %d logs", n, len(cuts))
	}
	d = memDirectory(t, mem.Crash(rand.New(rand.NewPCG(1, 1))))
	for i, cut := range cuts {
		l, want := d.Log("orders", int32(i)), cut.Offset
		if i == 13 {
			want = 60
		}
		if (cut.Err != nil) != (i == 13) || l.Err() != nil || l.End() != want {
			t.Errorf("%s ends at %d, want %d: %v, %v", l, l.End(), want, cut.Err, l.Err())
		}
	}
}

// A leader epoch begins while a truncation for the one before waits for the disk. Either nothing was removed yet, and nothing will be; or the epoch
// begins where the log ends, and takes records when the truncation is durable.
func TestALeaderEpochBeginsUnderATruncation(t *testing.T) {
	for _, c := range []struct {
		name  string
		stall vfstest.Rule
		end   int64
	}{
		{"planned", vfstest.Rule{Ops: vfstest.OpCreate, Path: checkpointName + tmpSuffix, Stall: true}, 3},
		{"begun", vfstest.Rule{Ops: vfstest.OpTruncate, Path: "orders-0/*.log", Stall: true}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfstest.NewMem()
				fsys := vfstest.NewFaults(mem)
				d := memDirectory(t, fsys)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				l := createLog(t, d, "orders", LogOptions{})
				for range 3 {
					mustAppend(t, l, 1, simpleBatch(1, 100))
				}
				mustFlush(t, d)
				d.checkpoints.pass(t.Context())
				go d.committer.run(ctx)
				stalled := fsys.Inject(c.stall)
				cut := []Truncation{{Log: l, Offset: 1, LeaderEpoch: 1}}
				var cutting sync.WaitGroup
				cutting.Go(func() { d.TruncateTo(cut) })
				<-stalled.First()
				if err := l.BeginEpoch(2); err != nil {
					t.Fatal(err)
				}
				if e := l.Epochs(); e[len(e)-1] != (Epoch{Epoch: 2, Start: c.end}) {
					t.Errorf("epochs %v, the last should begin at %d", e, c.end)
				}
				if c.end == 3 {
					mustAppend(t, l, 2, simpleBatch(1, 100)) // it does not wait
					synctest.Wait()
					if l.Flushed() != 4 {
						t.Errorf("flushed up to %d", l.Flushed())
					}
				} else if err := l.Append(2, []Append{{Batch: simpleBatch(1, 100)}}); !errors.Is(err, ErrTruncating) {
					t.Errorf("an append before the truncation is durable: %v", err)
				}
				stalled.Heal()
				cutting.Wait()
				if fenced := errors.Is(cut[0].Err, ErrFencedEpoch); fenced != (c.end == 3) || !fenced && cut[0].Err != nil {
					t.Errorf("truncated: %v", cut[0].Err)
				}
				if c.end == 1 {
					mustAppend(t, l, 2, simpleBatch(1, 100))
				}
				synctest.Wait()
				after := memDirectory(t, mem.Kill()).Log("orders", 0)
				want := []Epoch{{Epoch: 1, Start: 0}, {Epoch: 2, Start: c.end}}
				if after.Err() != nil || after.End() != c.end+1 || !slices.Equal(after.Epochs(), want) {
					t.Errorf("after a kill it ends at %d, %v, epochs %v", after.End(), after.Err(), after.Epochs())
				}
			})
		})
	}
}

// What the leader of an earlier epoch has asked for does not change the log: another fetch has told a later leader what the log has.
func TestAnEarlierLeaderIsFenced(t *testing.T) {
	d := memDirectory(t, vfstest.NewMem())
	l := createLog(t, d, "orders", LogOptions{})
	mustAppend(t, l, 3, simpleBatch(1, 10), simpleBatch(1, 10))
	l.Follow(5)
	late := []Replicated{{Log: l, LeaderEpoch: 4, Batches: []record.Batch{numbered(simpleBatch(1, 10), 2, 4)}}}
	d.AppendReplicated(late, func() {})
	if !errors.Is(late[0].Err, ErrFencedEpoch) {
		t.Errorf("appended for epoch 4: %v", late[0].Err)
	}
	for _, offset := range []int64{1, 2} {
		cut := []Truncation{{Log: l, LeaderEpoch: 4, Offset: offset}}
		d.TruncateTo(cut)
		if !errors.Is(cut[0].Err, ErrFencedEpoch) {
			t.Errorf("truncated to %d for epoch 4: %v", offset, cut[0].Err)
		}
	}
	if err := l.Append(4, []Append{{Batch: simpleBatch(1, 10)}}); !errors.Is(err, ErrFencedEpoch) {
		t.Errorf("appended as the leader of epoch 4: %v", err)
	}
	late[0].LeaderEpoch = 5
	if d.AppendReplicated(late, func() {}); late[0].Err != nil || l.End() != 3 {
		t.Errorf("appended for epoch 5: %v, the log ends at %d", late[0].Err, l.End())
	}
}

// What a follower tells of its log is never a part of a truncation.
func TestTheTailIsThatOfOneMoment(t *testing.T) {
	l := createLog(t, memDirectory(t, vfstest.NewMem()), "orders", LogOptions{})
	if err := l.AppendReplicated([]record.Batch{numbered(simpleBatch(10, 10), 0, 1)}); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < 20000 && err == nil; i++ {
			if err = l.AppendReplicated([]record.Batch{numbered(simpleBatch(10, 10), 10, 2)}); err == nil {
				err = l.TruncateTo(10)
			}
		}
		done <- err
	}()
	for {
		if flushed, end, epoch := l.Tail(); flushed > end || int64(epoch) != end/10 {
			t.Fatalf("flushed to %d, end %d, epoch %d", flushed, end, epoch)
		}
		select {
		case err := <-done:
			if err != nil {
				t.Fatal(err)
			}
			return
		default:
		}
	}
}
