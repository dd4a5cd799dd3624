package datadir

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// TestReserve: the space is given up when a write finds the disk full, and taken back when there is room.
func TestReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const disk, size = 1 << 20, 1 << 16
		mem := emptyDir(t)
		fsys := vfstest.NewFaults(mem)
		fsys.SetUsage(disk, disk)
		r := OpenReserve(fsys, dataDir, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		freed, ended := 0, make(chan struct{})
		go func() {
			defer close(ended)
			r.Run(ctx, func() { freed++ })
		}()
		want := func(full bool, bytes int64) {
			t.Helper()
			synctest.Wait()
			info, err := fsys.Stat(dataDir + "/reserve")
			if err != nil || info.Size != bytes || r.Full() != full || r.Rejects(false) != full {
				t.Fatalf("the reserve has %d bytes, full %t: want %d, %t (%v)", info.Size, r.Full(), bytes, full, err)
			}
		}
		want(false, size)

		fsys.SetUsage(disk, size)
		r.ReportFull()
		want(true, 0)
		if r.Rejects(true) {
			t.Error("internal topics may use half of the reserve")
		}
		fsys.SetUsage(disk, size/4)
		time.Sleep(3*time.Second + 1)
		want(true, 0)
		if !r.Rejects(true) || freed < 3 {
			t.Errorf("internal topics refused: %t; asked for space %d times", r.Rejects(true), freed)
		}

		if again := OpenReserve(fsys, dataDir, slog.New(slog.DiscardHandler)); !again.Full() {
			t.Error("the next start does not know")
		}
		fsys.SetUsage(disk, disk)
		r.ReportFreed()
		want(false, size)

		// Somebody removes the file to get space. The disk fills up, and has space again.
		if err := fsys.Remove(dataDir + "/reserve"); err != nil {
			t.Fatal(err)
		}
		fsys.SetUsage(disk, size/4)
		r.ReportFull()
		synctest.Wait()
		if !r.Full() {
			t.Error("the disk is full")
		}
		fsys.SetUsage(disk, disk)
		r.ReportFreed()
		want(false, size)

		// The file cannot be cut. Each write that finds no space tries again.
		fault := fsys.Inject(vfstest.Rule{Ops: vfstest.OpTruncate, Path: "*reserve", Err: syscall.ENOSPC})
		fsys.SetUsage(disk, size/4)
		r.ReportFull()
		want(false, size)
		fault.Heal()
		r.ReportFull()
		want(true, 0)
		fsys.SetUsage(disk, disk)
		r.ReportFreed()
		want(false, size)

		// The disk has space, and this user has no more of it, until his quota is raised.
		fsys.SetUsage(disk, disk/2)
		mem.SetCapacity(size, 0)
		r.ReportFull()
		for range 10 {
			want(true, 0)
			time.Sleep(time.Second)
		}
		mem.SetCapacity(0, 0)
		time.Sleep(2 * time.Second)
		want(false, size)
		cancel()
		<-ended
	})
}

func TestASparseCopyOfTheReserveIsAllocatedAgain(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, reserveName)
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, maxReserve); err != nil {
		t.Fatal(err)
	}
	r := OpenReserve(vfs.OS{}, dir, slog.New(slog.DiscardHandler))
	if !r.take() {
		t.Fatal("the reserve was not allocated; check the free space of the temporary directory")
	}
	info, err := vfs.OS{}.Stat(path)
	if err != nil || info.Allocated < info.Size || r.Full() {
		t.Errorf("%d of %d bytes are allocated, full %t: %v", info.Allocated, info.Size, r.Full(), err)
	}
}
