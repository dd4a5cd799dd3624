package storage

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// A damaged log is opened again after a repair. The records that it loses are reported before, and kept.
func TestRepair(t *testing.T) {
	const size = 155 // of a batch
	for _, c := range []struct {
		name                     string
		hurt                     func(t *testing.T, fsys vfs.FS)
		end, lost, bytes, intact int64
		kept                     string
	}{
		{"a bad batch", func(t *testing.T, fsys vfs.FS) { flip(t, fsys, at(0, logSuffix), 7*tenSize+100) }, 14, 16, size, 4, offsetName(14, cutSuffix)},
		{"a shorter file", func(t *testing.T, fsys vfs.FS) { cutFile(t, fsys, at(0, logSuffix), 3*size+18) }, 6, 20, 18, 0, offsetName(6, cutSuffix)},
		{"no file", func(t *testing.T, fsys vfs.FS) {
			if err := fsys.Remove(at(0, logSuffix)); err != nil {
				t.Fatal(err)
			}
		}, 0, 20, 0, 0, ""},
		{"no recovery points", func(t *testing.T, fsys vfs.FS) {
			flip(t, fsys, at(0, logSuffix), 7*tenSize+100)
			if err := fsys.Remove("data/recovery-point"); err != nil {
				t.Fatal(err)
			}
		}, 14, 16, size, 4, offsetName(14, cutSuffix)},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := tenBatches(t)
			c.hurt(t, fsys)
			d := memDirectory(t, fsys)
			if d.Log("orders", 0).Err() == nil {
				t.Fatal("the log is not offline")
			}
			if err := d.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			found, err := FindCorruptLogs(fsys, dataDir)
			if err != nil || len(found) != 1 {
				t.Fatalf("%d found, %v", len(found), err)
			}
			x := found[0]
			if x.End != c.end || x.Lost != c.lost || x.Bytes != c.bytes || x.Intact != c.intact || x.Reason == nil {
				t.Errorf("found %+v", x)
			}
			if l := memDirectory(t, fsys).Log("orders", 0); l.Err() == nil {
				t.Error("looking has repaired it")
			}
			if err := x.Repair(fsys, dataDir); err != nil {
				t.Fatal(err)
			}
			end, batches := c.end, c.end/2
			if c.intact > 0 {
				end, batches = 20, 10
			}
			for range 2 { // starts
				d = memDirectory(t, fsys)
				l := d.Log("orders", 0)
				if l.Err() != nil || l.End() != end {
					t.Fatalf("after the repair it ends at %d, %v", l.End(), l.Err())
				}
				if all, err := readAll(l, 0); err != nil || int64(len(all)) != batches {
					t.Errorf("%d batches, %v", len(all), err)
				}
				if p := l.Producers(); c.end > 0 && (len(p) != 1 || p[0].LastSequence != int32(end-1)) {
					t.Errorf("producers %v", p)
				}
				if err := d.Close(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if found, err := FindCorruptLogs(fsys, dataDir); err != nil || len(found) != 0 {
				t.Errorf("found again: %v, %v", found, err)
			}
			if c.kept != "" {
				if p := fileContent(t, fsys, filepath.Join(dataDir, "orders-0", c.kept)); int64(len(p)) != c.bytes {
					t.Errorf("%d bytes are kept, %d were cut", len(p), c.bytes)
				}
			}
		})
	}
}

// repaired opens a data directory with a damaged log, repairs the log, and returns it with the damage that was found.
func repaired(t *testing.T, fsys vfs.FS, topic string) (*Log, *CorruptLog) {
	t.Helper()
	d := memDirectory(t, fsys)
	if d.Log(topic, 0).Err() == nil {
		t.Fatal("the log is not offline")
	}
	if err := d.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	found, err := FindCorruptLogs(fsys, dataDir)
	if err != nil || len(found) != 1 {
		t.Fatalf("%d found, %v", len(found), err)
	}
	if err := found[0].Repair(fsys, dataDir); err != nil {
		t.Fatal(err)
	}
	l := memDirectory(t, fsys).Log(topic, 0)
	if l.Err() != nil {
		t.Fatalf("after the repair: %v", l.Err())
	}
	return l, found[0]
}

// The records of a compacted log are there after the repair, although offsets are missing between them.
func TestRepairCompacted(t *testing.T) {
	l := newCleanable(t, LogOptions{}, CleanerOptions{})
	for i := range 40 {
		l.put(fmt.Sprintf("k%d=%d", i%3, i), fmt.Sprintf("m=%d", i))
	}
	l.clean()
	active, left := l.active(), (*l.segments.Load())[0]
	if err := l.dir.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := l.mem.Remove(active.path(logSuffix)); err != nil {
		t.Fatal(err)
	}
	size, _ := left.extent()
	after, found := repaired(t, l.mem, "a")
	if after.End() != active.base || after.Size() != size || found.Bytes != 0 {
		t.Errorf("%d bytes up to offset %d are left, %d cut off; want all %d up to %d", after.Size(), after.End(), found.Bytes, size, active.base)
	}
	if _, err := readAll(after, 0); err != nil {
		t.Error(err)
	}
	if err := indexesEqualScan(after); err != nil {
		t.Error(err)
	}
}

// A log whose first segment is lost begins with the next one.
func TestRepairWithoutFirstSegment(t *testing.T) {
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{SegmentBytes: 3 * 600})
	for range 10 {
		mustAppend(t, l, 0, simpleBatch(10, 40))
	}
	segments := *l.segments.Load()
	if err := d.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := fsys.Remove(segments[0].path(logSuffix)); err != nil {
		t.Fatal(err)
	}
	after, found := repaired(t, fsys, "orders")
	if after.Start() != segments[1].base || after.End() != 100 || found.Bytes != 0 {
		t.Errorf("the log is left from %d to %d, %d bytes are cut off, want %d to 100 and none", after.Start(), after.End(), found.Bytes, segments[1].base)
	}
}

// Surplus bytes after a segment are moved aside, and cost no record.
func TestRepairKeepsAll(t *testing.T) {
	fsys := vfstest.NewMem()
	d := memDirectory(t, fsys)
	l := createLog(t, d, "orders", LogOptions{SegmentBytes: 1100})
	for range 3 {
		mustAppend(t, l, 0, simpleBatch(10, 40))
	}
	mustFlush(t, d)
	segments := *l.segments.Load()
	if len(segments) < 2 {
		t.Fatal("one segment")
	}
	first := fileContent(t, fsys, segments[0].path(logSuffix))
	nonsense := make([]byte, 100)
	fsys = fsys.Kill()
	f, err := fsys.OpenReadWrite(segments[0].path(logSuffix))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(nonsense, int64(len(first))); err != nil {
		t.Fatal(err)
	}
	after, found := repaired(t, fsys, "orders")
	if after.End() != 30 || len(found.Ranges) > 0 {
		t.Errorf("the log ends at %d and has lost %v, want 30 and nothing", after.End(), found.Ranges)
	}
	var kept int64
	infos, err := fsys.ReadDir(after.dirPath())
	if err != nil {
		t.Fatal(err)
	}
	for _, info := range infos {
		if strings.HasSuffix(info.Name, cutSuffix) {
			kept += info.Size
		}
	}
	if kept != found.Bytes || kept != int64(len(nonsense)) {
		t.Errorf("%d bytes are kept, %d were cut off", kept, found.Bytes)
	}
}
