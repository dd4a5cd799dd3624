package logdirs

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// lines is log output that one goroutine writes and another reads.
type lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

// take returns the output since the last call.
func (l *lines) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.buf.Reset()
	return l.buf.String()
}

// A nearly full disk is logged when that begins, once a minute while it lasts, and when it is over.
func TestDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out lines
		fs := vfstest.NewFaults(vfstest.NewMem())
		d := newSpace(fs, "data", 1, slog.New(slog.NewTextHandler(&out, nil)))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { d.run(ctx) })
		step := func(what string, free uint64, last time.Duration, well bool, want int) {
			t.Helper()
			fs.SetUsage(100<<20, free)
			out.take()
			time.Sleep(last)
			synctest.Wait()
			if err := d.err(); (err == nil) != well {
				t.Errorf("%s: %v", what, err)
			}
			text := out.take()
			if n := strings.Count(text, "\n"); n != want {
				t.Errorf("%s: %d lines, want %d:\n%s", what, n, want, text)
			}
		}
		step("half full", 50<<20, time.Hour, true, 0)
		step("4 %", 4<<20, 3*time.Minute, false, 3)
		step("full", 0, time.Minute, false, 1)
		step("a little above", 5<<20+1, time.Minute, false, 1)
		step("well again", 7<<20, time.Minute, true, 1)
		cancel()
		running.Wait()
	})
}

func TestAFullDiskWithKafkasOriginalsNeedsAFinishFirst(t *testing.T) {
	var out lines
	fs := vfstest.NewFaults(vfstest.NewMem())
	fs.SetUsage(100<<20, 0)
	d := newSpace(fs, "data", 1, slog.New(slog.NewTextHandler(&out, nil)))
	for _, imported := range []bool{true, false} {
		d.imported = func() bool { return imported }
		d.check()
		for _, advice := range []string{d.err().Error(), out.take()} {
			if strings.Contains(advice, "kafka finish") != imported {
				t.Errorf("imported is %t, and the advice is %q", imported, advice)
			}
		}
	}
}

func TestTheAdviceForAFullDiskNamesThePauseOfARestore(t *testing.T) {
	fs := vfstest.NewFaults(vfstest.NewMem())
	fs.SetUsage(100<<20, 0)
	d := newSpace(fs, "data", 1, slog.New(slog.DiscardHandler))
	for _, paused := range []bool{true, false} {
		d.paused = func() bool { return paused }
		d.check()
		if advice := d.err().Error(); strings.Contains(advice, "restore.retention.pause.ms") != paused {
			t.Errorf("paused is %t, and the advice is %q", paused, advice)
		}
	}
}
