package storage

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// meteredDisk counts the bytes that are read from segments.
type meteredDisk struct {
	vfs.FS
	read int
}

func (d *meteredDisk) OpenReadWrite(name string) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(name)
	if err != nil || !strings.HasSuffix(name, logSuffix) {
		return f, err
	}
	return meteredFile{f, d}, nil
}

type meteredFile struct {
	vfs.File
	disk *meteredDisk
}

func (f meteredFile) ReadAt(p []byte, off int64) (int, error) {
	f.disk.read += len(p)
	return f.File.ReadAt(p, off)
}

func TestBacklogIsVerifiedOnce(t *testing.T) {
	const total, fetch = 8 << 20, 1 << 20
	for _, size := range []int{16_000, 150_000, 1_000_000} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			disk := &meteredDisk{FS: vfstest.NewMem()}
			l := createLog(t, memDirectory(t, disk.FS), "orders", LogOptions{SegmentBytes: 2 * total, IndexIntervalBytes: 4096})
			for range total / size {
				mustAppend(t, l, 0, simpleBatch(1, size))
			}
			noError(t, l.dir.Close(t.Context()))
			l = reopened(t, disk)
			read := func(from int64, maxBytes int) int64 {
				s, err := l.Read(from, l.End(), maxBytes, false)
				noError(t, err)
				s.Release()
				return s.Next
			}
			expect := func(what string, least, most int) {
				if disk.read < least || disk.read > most {
					t.Errorf("%s read %d bytes, want %d to %d", what, disk.read, least, most)
				}
				disk.read = 0
			}

			disk.read = 0
			read(2, size/2)
			expect("a fetch without room for a batch", 0, 8<<10)
			for a, b := int64(0), l.End()/2; b < l.End(); {
				a, b = read(a, fetch), read(b, fetch)
			}
			expect("two consumers of different halves", total*9/10, total*12/10)
			for from := int64(0); from < l.End(); {
				from = read(from, fetch)
			}
			expect("a later consumer", 0, total/20)
		})
	}
}

func TestOverlappingReadStopsAtCorruption(t *testing.T) {
	mem, size := twelveBatches(t)
	flip(t, mem, at(0, logSuffix), 2*size+80)
	l := reopened(t, mem)
	for batches, want := range []int64{2, 4, 4, 4} {
		s, err := l.Read(0, l.End(), (batches+1)*int(size), true)
		if s.Release(); err != nil || s.Next != want {
			t.Errorf("a read of %d batches ends at offset %d, want %d: %v", batches+1, s.Next, want, err)
		}
	}
	if err := l.Unreadable(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the log reports %v", err)
	}
}
