package vfs_test

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// watched is a Watch over a disk that can be made to hang, given ten seconds to answer.
type watched struct {
	*vfs.Watch
	disk *vfstest.Faults
	file vfs.File
	ran  chan error
}

const patience = 10 * time.Second

// watch runs f in a bubble with a Watch that runs, and waits for its end.
func watch(t *testing.T, f func(*testing.T, *watched)) {
	synctest.Test(t, func(t *testing.T) {
		w := &watched{disk: vfstest.NewFaults(vfstest.NewMem()), ran: make(chan error, 1)}
		w.Watch = vfs.NewWatch(w.disk, "data", patience)
		ok(t, w.Mkdir("data"))
		w.file = must(w.Create("data/log"))(t)
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer close(w.ran)
			w.ran <- w.Run(ctx)
		}()
		f(t, w)
		w.disk.Heal()
		cancel()
		for range w.ran { // until it has ended
		}
	})
}

// wantWell demands that the disk does not count as hung for so long.
func (w *watched) wantWell(t *testing.T, lasts time.Duration) {
	t.Helper()
	select {
	case err := <-w.ran:
		t.Fatalf("the disk counts as hung: %v", err)
	case <-time.After(lasts):
	}
}

// Whatever call hangs, it is told of while there is time, and the watch ends before the time is over.
func TestWatchTellsOfAnyCall(t *testing.T) {
	for name, c := range map[string]struct {
		op   vfstest.Op
		call func(w *watched)
	}{
		"write to":           {vfstest.OpWrite, func(w *watched) { w.file.WriteAt([]byte("x"), 0) }},
		"write to ":          {vfstest.OpWrite, func(w *watched) { w.file.WritevAt([][]byte{[]byte("x")}, 0) }},
		"flush of":           {vfstest.OpSync, func(w *watched) { w.file.Datasync() }},
		"flush of ":          {vfstest.OpSync, func(w *watched) { w.file.Sync() }},
		"flush of  ":         {vfstest.OpAny, func(w *watched) { vfs.Flushing(w, "data/log", w.file.Sync) }},
		"truncation of":      {vfstest.OpTruncate, func(w *watched) { w.file.Truncate(0) }},
		"creation of":        {vfstest.OpCreate, func(w *watched) { w.Create("data/new") }},
		"removal of":         {vfstest.OpRemove, func(w *watched) { w.Remove("data/log") }},
		"rename of":          {vfstest.OpRename, func(w *watched) { w.Rename("data/log", "data/old") }},
		"flush of directory": {vfstest.OpSyncDir, func(w *watched) { w.SyncDir("data") }},
		"open of":            {vfstest.OpOpen, func(w *watched) { w.Open("data/log") }},
		"lookup of":          {vfstest.OpReadDir, func(w *watched) { w.ReadDir("data") }},
	} {
		t.Run(name, func(t *testing.T) {
			watch(t, func(t *testing.T, w *watched) {
				time.Sleep(time.Hour)
				// A disk that hangs makes nothing durable.
				w.disk.Inject(vfstest.Rule{Ops: c.op | vfstest.OpSync, Stall: true})
				go c.call(w)
				w.wantWell(t, patience/4)
				ok(t, w.Err())
				w.wantWell(t, patience/2)
				for _, want := range []string{strings.TrimSpace(name) + " data", "has not completed after"} {
					if err := w.Err(); !errors.Is(err, vfs.ErrHung) || !strings.Contains(err.Error(), want) {
						t.Errorf("%v, want %q", err, want)
					}
				}
				select {
				case err := <-w.ran:
					wantErr(t, err, vfs.ErrHung)
				case <-time.After(patience / 4):
					t.Error("the time is over, and nobody has noticed")
				}
			})
		})
	}
}

// A disk does not hang while it makes something durable: not when each call takes long, nor when one of them takes very long.
func TestSlowIsNotHung(t *testing.T) {
	t.Run("flushes of five seconds", func(t *testing.T) {
		watch(t, func(t *testing.T, w *watched) {
			w.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Delay: patience / 2})
			for range 100 {
				ok(t, w.file.Datasync())
			}
			w.wantWell(t, 0)
		})
	})
	for name, c := range map[string]struct {
		op   vfstest.Op
		call func(w *watched) error
	}{
		"a removal": {vfstest.OpRemove, func(w *watched) error { return w.Remove("data/log") }},
		"a sync of the file system": {vfstest.OpSyncVolume, func(w *watched) error {
			v, err := w.Volume("data")
			if err != nil {
				return err
			}
			return v.Sync()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			watch(t, func(t *testing.T, w *watched) {
				w.disk.Inject(vfstest.Rule{Ops: c.op, Path: "[!d]*", Delay: 100 * patience})
				w.disk.Inject(vfstest.Rule{Ops: c.op, Path: "data", Delay: 100 * patience})
				ok(t, c.call(w))
				ok(t, w.Err())
				w.wantWell(t, 0)
			})
		})
	}
}

// A single file that hangs while others do not is noticed too, if late.
func TestOneFileHangs(t *testing.T) {
	watch(t, func(t *testing.T, w *watched) {
		w.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "log", Stall: true})
		go w.file.Datasync()
		w.wantWell(t, 10*patience)
		select {
		case err := <-w.ran:
			if !errors.Is(err, vfs.ErrHung) || !strings.Contains(err.Error(), "flush of data/log has not completed") {
				t.Error(err)
			}
		case <-time.After(time.Hour):
			t.Error("nobody has noticed")
		}
	})
}

func TestAStalledWriteIsSeenAmongManyCalls(t *testing.T) {
	watch(t, func(t *testing.T, w *watched) {
		w.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpWrite, Stall: true})
		for range 4 { // they take all places of a new Watch
			go w.file.Datasync()
		}
		w.wantWell(t, time.Second)
		if w.Blocked() {
			t.Fatal("slow flushes count as a blocked file system")
		}
		go w.file.WriteAt([]byte("x"), 0)
		w.wantWell(t, time.Second)
		if !w.Blocked() {
			t.Error("the stalled write was not seen")
		}
	})
}

// The probe file of Watch is gone when the disk has answered.
func TestWatchLeavesNothing(t *testing.T) {
	watch(t, func(t *testing.T, w *watched) {
		removal := w.disk.Inject(vfstest.Rule{Ops: vfstest.OpRemove, Path: "log", Stall: true})
		asked := w.disk.Inject(vfstest.Rule{Ops: vfstest.OpCreate})
		done := make(chan error)
		go func() { done <- w.Remove("data/log") }()
		<-asked.First()
		removal.Heal()
		ok(t, <-done)
		synctest.Wait()
		if got := names(t, w, "data"); len(got) != 0 {
			t.Errorf("left: %v", got)
		}
	})
}

func TestWatchedCallsDoNotAllocate(t *testing.T) {
	var allocated [2]float64
	dir := t.TempDir()
	for i, f := range []vfs.FS{vfs.OS{}, vfs.NewWatch(vfs.OS{}, dir, time.Minute)} {
		file := must(f.Create(filepath.Join(dir, "file")))(t)
		bufs := [][]byte{make([]byte, 100)}
		allocated[i] = testing.AllocsPerRun(100, func() {
			if _, err := file.WritevAt(bufs, 0); err != nil {
				t.Fatal(err)
			}
			if err := file.Datasync(); err != nil {
				t.Fatal(err)
			}
		})
		ok(t, file.Close())
	}
	if allocated[1] > allocated[0]+0.5 { // a collection may empty a pool
		t.Errorf("%v allocations, and %v without a watch", allocated[1], allocated[0])
	}
}
