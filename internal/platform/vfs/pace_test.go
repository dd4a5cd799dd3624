package vfs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// Latency tells how long a flush hangs, and for ten seconds that too many were slow.
func TestLatency(t *testing.T) {
	watch(t, func(t *testing.T, w *watched) {
		want := func(what string, least, most time.Duration) {
			t.Helper()
			if got := w.Latency(); got < least || got > most {
				t.Errorf("%s: %v, want %v to %v", what, got, least, most)
			}
		}
		want("nothing was flushed", 0, 0)
		slow := w.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Stall: true})
		go w.file.Datasync()
		time.Sleep(1200 * time.Millisecond)
		want("a flush hangs", time.Second, 1200*time.Millisecond)
		slow.Heal()
		synctest.Wait()
		want("it was the only one", time.Second, time.Second)
		for range 99 {
			ok(t, w.file.Datasync())
		}
		want("one of a hundred was slow", 0, 0)
		slow = w.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Delay: 2 * time.Second})
		ok(t, w.file.Datasync())
		want("two of a hundred", time.Second, 2*time.Second)
		slow.Heal()
		time.Sleep(11 * time.Second)
		want("ten seconds later", 0, 0)
	})
}

// A process is stopped during a flush, as by SIGSTOP or the move of a virtual machine. That says nothing of its disk.
func TestLatencyAfterAStandstill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfstest.NewFaults(vfstest.NewMem())
		w := vfs.NewWatch(disk, "data", time.Minute) // which does not run: it stands still too
		ok(t, w.Mkdir("data"))
		file := must(w.Create("data/log"))(t)
		disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Delay: 5 * time.Second})
		ok(t, file.Datasync())
		if got := w.Latency(); got > 200*time.Millisecond {
			t.Errorf("the disk is said to take %v", got)
		}
	})
}
