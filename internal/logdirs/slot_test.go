package logdirs

import (
	"context"
	"errors"
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// releasingSlot returns a slot whose last attempt needs some time to release the path. An attempt that reaches the disk gets EIO.
func releasingSlot(t *testing.T, delay time.Duration) *slot {
	var settings config.Config
	settings.ReplaceDisk = true
	files := vfstest.NewFaults(vfstest.NewMem())
	m := &Manager{timeout: time.Minute, set: storage.NewDirectories(2, prometheus.NewRegistry()), o: Options{
		FS: files, Logger: slog.New(slog.DiscardHandler), Config: func() *config.Config { return &settings },
	}}
	logs, err := storage.OpenDirectory(storage.DirectoryOptions{FS: vfstest.NewMem(), Path: "/", MetadataOnly: true, Logger: m.o.Logger})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(logs.Abandon)
	s := newSlot(m, "/disk")
	m.primary, m.slots, m.members = &disk{logs: logs}, []*slot{s}, &members{m: m}
	m.members.list.Store(&[]datadir.Member{{ID: metadata.ID{1}}, {ID: metadata.ID{2}, Path: s.path}})
	s.why.Store(&errEmpty)
	s.last = vfs.NewDetachable(files)
	_, err = s.last.Create("/open")
	if err != nil {
		t.Fatal(err)
	}
	files.Inject(vfstest.Rule{Ops: vfstest.OpClose, Delay: delay})
	files.Inject(vfstest.Rule{Ops: vfstest.OpOpen, Err: syscall.EIO})
	s.last.Detach(errEmpty)
	return s
}

func TestAnAttemptWaitsForTheReleaseOfItsPathButNotForAStall(t *testing.T) {
	for name, attempt := range map[string]func(context.Context, *slot) error{
		"recovery":    func(ctx context.Context, s *slot) error { s.m.formatIfNoneOnline(ctx); return s.cause() },
		"start":       func(ctx context.Context, s *slot) error { s.start(ctx); return s.cause() },
		"dry run":     func(ctx context.Context, s *slot) error { return s.replace(ctx, true) },
		"replacement": func(ctx context.Context, s *slot) error { return s.replace(ctx, false) },
	} {
		for delay, reachesDisk := range map[time.Duration]bool{time.Second: true, time.Hour: false} {
			t.Run(name+" "+delay.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					err := attempt(t.Context(), releasingSlot(t, delay))
					if errors.Is(err, syscall.EIO) != reachesDisk {
						t.Errorf("the attempt returned %v", err)
					}
					time.Sleep(delay) // fake time stops when the test returns
				})
			})
		}
	}
}

// A failed XFS also rejects stat, so its mount point remains unknown.
func TestThePathOfAFailedFileSystemIsNotFormattedAfterItsUnmount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := releasingSlot(t, 0).m
		mounts, failed := vfstest.NewMounts(vfstest.NewMem()), vfstest.NewFaults(vfstest.NewMem())
		failed.Inject(vfstest.Rule{Err: syscall.EIO})
		m.o.FS = mounts
		s := newSlot(m, "/new")
		mounts.Mount(s.path, failed)
		err := s.open(t.Context(), false)
		if !errors.Is(err, syscall.EIO) {
			t.Fatalf("the failed disk returned %v", err)
		}
		mounts.Unmount(s.path)
		err = s.replace(t.Context(), true)
		if !errors.Is(err, errEmpty) {
			t.Errorf("the mount point returned %v", err)
		}
		mounts.Mount(s.path, vfstest.NewMem())
		err = s.replace(t.Context(), true)
		if err != nil {
			t.Errorf("the new disk returned %v", err)
		}
	})
}
