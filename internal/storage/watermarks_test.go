package storage

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
)

// storedWatermarks returns the file up to its checksum, "" without one.
func storedWatermarks(t *testing.T, fsys vfs.FS) string {
	t.Helper()
	p, err := vfs.ReadFile(fsys, dataDir+"/"+watermarksName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	text, _, _ := strings.Cut(string(p), checksumLine)
	return text
}

// High watermarks are stored a few seconds after they have moved, and at a stop. The file is made for logs that have replicas elsewhere.
func TestWatermarksAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfstest.NewMem()
		d := memDirectory(t, fsys)
		orders, single := createLog(t, d, "orders", LogOptions{}), createLog(t, d, "single", LogOptions{})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = d.Run(ctx) })
		for _, l := range []*Log{orders, single} {
			mustAppend(t, l, 1, simpleBatch(9, 10))
			l.SetRetentionBound(5)
		}
		time.Sleep(time.Minute)
		if got := storedWatermarks(t, fsys); got != "" {
			t.Errorf("no log is replicated, and stored is %q", got)
		}
		orders.SetReplicated(true)
		time.Sleep(watermarksEvery + time.Second)
		if got := storedWatermarks(t, fsys); got != "0\n2\norders 0 5\n" {
			t.Errorf("stored %q", got)
		}
		orders.SetRetentionBound(7)
		single.SetRetentionBound(7)
		time.Sleep(watermarksEvery + time.Second)
		killed := memDirectory(t, fsys.CrashClone(rand.New(rand.NewPCG(1, 1))))
		if at := killed.Log("orders", 0).RetentionBound(); at != 7 {
			t.Errorf("after a crash the watermark is %d", at)
		}
		if at := killed.Log("single", 0).RetentionBound(); at != 0 {
			t.Errorf("after a crash that of a log without replicas is %d", at)
		}
		orders.SetRetentionBound(8)
		cancel()
		running.Wait()
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := storedWatermarks(t, fsys); got != "0\n2\norders 0 8\n" {
			t.Errorf("stored at the stop %q", got)
		}
	})
}

func TestWatermarkInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfstest.NewMem()
		d := memDirectory(t, fsys, func(o *DirectoryOptions) { o.WatermarkInterval = time.Minute })
		l := createLog(t, d, "orders", LogOptions{})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = d.Run(ctx) })
		l.SetReplicated(true)
		time.Sleep(time.Minute - time.Second)
		if got := storedWatermarks(t, fsys); got != "" {
			t.Errorf("stored too early: %q", got)
		}
		time.Sleep(2 * time.Second)
		if got := storedWatermarks(t, fsys); got == "" {
			t.Error("not stored after the interval")
		}
		cancel()
		running.Wait()
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

// A stored watermark lies within the log, also after a later start: what takes the place of lost or truncated records is not below it.
func TestStoredWatermarksAreNotTooHigh(t *testing.T) {
	write := func(t *testing.T) (*vfstest.Mem, *Directory, *Log) {
		fsys := vfstest.NewMem()
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", LogOptions{WriteCaching: true})
		mustAppend(t, l, 1, simpleBatch(4, 10))
		mustFlush(t, d)
		mustAppend(t, l, 1, simpleBatch(5, 10))
		l.SetReplicated(true)
		l.SetRetentionBound(9)
		if err := d.watermarks.save(); err != nil {
			t.Fatal(err)
		}
		return fsys, d, l
	}
	for name, lose := range map[string]func(fsys *vfstest.Mem, d *Directory, l *Log) *vfstest.Mem{
		"records lost with the power": func(fsys *vfstest.Mem, _ *Directory, _ *Log) *vfstest.Mem {
			for seed := range uint64(1000) {
				crashed := fsys.CrashClone(rand.New(rand.NewPCG(seed, 1)))
				if l := memDirectory(t, crashed).Log("orders", 0); l.End() == 4 {
					return crashed
				}
			}
			t.Fatal("no crash loses the last batch")
			return nil
		},
		"truncation": func(fsys *vfstest.Mem, _ *Directory, l *Log) *vfstest.Mem {
			if err := l.TruncateTo(4); err != nil {
				t.Fatal(err)
			}
			return fsys
		},
		"records that a reopened log has lost": func(fsys *vfstest.Mem, d *Directory, l *Log) *vfstest.Mem {
			_ = l.fence("write", syscall.EIO)
			file, err := vfs.OpenOrCreate(fsys, dataDir+"/orders-0/00000000000000000000.log")
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(file.Truncate(int64(len(simpleBatch(4, 10)))), file.Close()); err != nil {
				t.Fatal(err)
			}
			l = d.Reopen(l)
			if l.Err() != nil || l.End() != 4 {
				t.Fatalf("the log ends at %d: %v", l.End(), l.Err())
			}
			return fsys
		},
		"another log of the name": func(fsys *vfstest.Mem, d *Directory, l *Log) *vfstest.Mem {
			if err := d.Delete(l); err != nil {
				t.Fatal(err)
			}
			createLog(t, d, "orders", LogOptions{})
			return fsys
		},
	} {
		t.Run(name, func(t *testing.T) {
			fsys, d, l := write(t)
			fsys = lose(fsys, d, l)
			if got := storedWatermarks(t, fsys); got != "0\n2\norders 0 4\n" && got != "0\n1\n" {
				t.Errorf("stored %q", got)
			}
		})
	}
}

// A damaged file counts as none, and is replaced.
func TestDamagedWatermarks(t *testing.T) {
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{})
	mustAppend(t, l, 1, simpleBatch(9, 10))
	l.SetReplicated(true)
	l.SetRetentionBound(9)
	if err := d.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := vfs.ReplaceFile(fsys, dataDir+"/"+watermarksName, []byte("0\n1\norders 0 nine\n")); err != nil {
		t.Fatal(err)
	}
	if l = memDirectory(t, fsys).Log("orders", 0); l.Err() != nil || l.End() != 9 || l.RetentionBound() != 0 {
		t.Errorf("the log ends at %d, %v, its watermark is %d", l.End(), l.Err(), l.RetentionBound())
	}
	if got := storedWatermarks(t, fsys); got != "0\n1\n" {
		t.Errorf("stored %q", got)
	}
}

// Right after a start, before anybody has told the high watermark, retention and compaction keep what lies above the stored one.
func TestRetentionAfterAStartKeepsWhatIsNotCommitted(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		o := LogOptions{SegmentBytes: 200, RetentionBytes: 1, Compacted: compacted}
		if compacted {
			o.RetentionBytes = -1
		}
		fsys := vfstest.NewMem()
		d := memDirectory(t, fsys)
		l := createLog(t, d, "orders", o)
		for range 10 {
			b := record.NewBuilder()
			b.Add(1, []byte("key"), make([]byte, 20))
			batch, err := b.Build()
			if err != nil {
				t.Fatal(err)
			}
			mustAppend(t, l, 1, batch)
		}
		l.SetReplicated(true)
		l.SetRetentionBound(6)
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		d = memDirectory(t, fsys, func(o *DirectoryOptions) { o.Clean = true })
		l = d.Log("orders", 0)
		l.SetOptions(o)
		d.retain(t.Context(), d.clock.NowMillis())
		d.cleaner.cleanAll(t.Context())
		all, err := readAll(l, l.Start())
		if err != nil {
			t.Fatal(err)
		}
		if len(all) >= 10 || len(all) < 4 || all[len(all)-4].BaseOffset() != 6 {
			t.Errorf("compacted %t: %d batches are left, the log begins at %d", compacted, len(all), l.Start())
		}
	}
}
