package storage

import (
	"context"
	"errors"
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// TestTooManyOpenFiles: that the process has no descriptor left is no failure of the disk, and passes.
func TestTooManyOpenFiles(t *testing.T) {
	for _, err := range []error{syscall.EMFILE, syscall.ENFILE} {
		for _, at := range []string{"the first segment", "a roll", "a closed segment"} {
			t.Run(err.Error()+" at "+at, func(t *testing.T) {
				faults := vfstest.NewFaults(vfstest.NewMem())
				l := createLog(t, memDirectory(t, faults), "a", LogOptions{SegmentBytes: 1000})
				size := 800
				if at != "the first segment" {
					mustAppend(t, l, 0, simpleBatch(1, size))
				}
				if at == "a closed segment" {
					size = 10
					l.active().closeFile()
				}
				faults.Inject(vfstest.Rule{Ops: vfstest.OpCreate | vfstest.OpOpen, Path: "*.log", Err: err, Times: 1})
				if err := l.Append(0, []Append{{Batch: simpleBatch(1, size)}}); !errors.Is(err, ErrStorage) {
					t.Fatalf("appended without a file: %v", err)
				}
				if err := l.Err(); err != nil {
					t.Fatal(err)
				}
				end := l.End()
				if base := mustAppend(t, l, 0, simpleBatch(1, size)); base != end {
					t.Errorf("then appended at %d, not %d", base, end)
				}
			})
		}
	}
}

// An index that cannot be read for lack of descriptors is made anew as soon as there are some: without it each read of the segment walks through it.
func TestAnIndexWaitsForADescriptor(t *testing.T) {
	faults := vfstest.NewFaults(vfstest.NewMem())
	d := memDirectory(t, faults)
	l := createLog(t, d, "a", LogOptions{SegmentBytes: 2000, IndexIntervalBytes: 1})
	for range 40 {
		mustAppend(t, l, 0, simpleBatch(1, 100))
	}
	mustFlush(t, d)
	d.checkpoints.pass(t.Context())
	first := (*l.segments.Load())[0]
	first.ends.clear()
	first.clearTrailLocked() // as after a restart
	full := faults.Inject(vfstest.Rule{Ops: vfstest.OpOpen | vfstest.OpCreate, Err: syscall.EMFILE})
	if s, err := l.Read(5, l.End(), 1, true); err == nil { // its file is open, that of its index is not
		s.Release()
	}
	first.closeFile()
	d.checkpoints.pass(t.Context())
	full.Heal()
	d.checkpoints.pass(t.Context())
	if first.index.broken {
		t.Error("the index stays out of use")
	}
	if err := indexesEqualScan(l); err != nil {
		t.Error(err)
	}
}

// TestAFlushWaitsForADescriptor: a flush that cannot open a file has flushed nothing, does not fence the log, and is tried
// again.
func TestAFlushWaitsForADescriptor(t *testing.T) {
	for name, rule := range map[string]vfstest.Rule{
		"segment":            {Ops: vfstest.OpOpen, Path: "a-0/*.log"},
		"partition.metadata": {Ops: vfstest.OpOpen, Path: "a-0/partition.metadata"},
		"directory":          {Ops: vfstest.OpSyncDir, Path: "a-0"},
		"data directory":     {Ops: vfstest.OpSyncDir, Path: "*data*"},
	} {
		for _, volumeSyncLogs := range []int{1, 16} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					faults := vfstest.NewFaults(vfstest.NewMem())
					d := memDirectory(t, faults, func(o *DirectoryOptions) { o.VolumeSyncLogs = volumeSyncLogs })
					l := createLog(t, d, "a", LogOptions{})
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					mustAppend(t, l, 0, simpleBatch(1, 100))
					l.active().closeFile()
					rule.Err = syscall.EMFILE
					full := faults.Inject(rule)
					go d.committer.run(ctx)
					time.Sleep(time.Second)
					if err := l.Err(); err != nil {
						t.Fatal(err)
					}
					if n := l.Flushed(); full.Fired() > 0 && n != 0 || full.Fired() == 0 && volumeSyncLogs > 1 {
						t.Fatalf("flushed to %d, after %d failures", n, full.Fired())
					}
					full.Heal()
					time.Sleep(time.Second)
					if l.Flushed() != 1 || l.Err() != nil {
						t.Errorf("then flushed to %d, %v", l.Flushed(), l.Err())
					}
				})
			})
		}
	}
}

func TestFilesKeptOpen(t *testing.T) {
	for limit, want := range map[int]int{0: 16384, 1 << 20: 16384, 1024: 128, 4: 1} {
		if got := filesKeptOpen(limit); got != want {
			t.Errorf("%d of %d", got, limit)
		}
	}
}

func TestIdleFilesAreClosedAfterABurstOfWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const logs, limit = 20, 3
		d := memDirectory(t, vfstest.NewMem(), func(o *DirectoryOptions) { o.MaxOpenFiles = limit })
		for i := range logs {
			mustAppend(t, createLog(t, d, "topic"+strconv.Itoa(i), LogOptions{}), 0, simpleBatch(1, 10))
		}
		if open := d.files.len(); open != logs {
			t.Errorf("%d of %d unsynced files are open", open, logs)
		}
		r := run(t, d)
		time.Sleep(3 * evictionInterval)
		r.end(t)
		open := 0
		for _, l := range d.Logs() {
			if l.active().open != nil {
				open++
			}
		}
		if open != limit {
			t.Errorf("%d files are open, want %d", open, limit)
		}
		d.shutAll()
	})
}
