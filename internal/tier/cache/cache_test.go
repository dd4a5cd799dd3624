package cache

import (
	"context"
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func oneByte(_ context.Context, w io.Writer) error {
	_, err := w.Write([]byte{1})
	return err
}

// withFiles runs a test on a cache with room for two ranges. get requests one, and returns nil if it must wait.
func withFiles(t *testing.T, test func(t *testing.T, c *Files, get func(key string) *File)) {
	synctest.Test(t, func(t *testing.T) {
		c, err := OpenFiles(Options{FS: vfstest.NewMem(), Dir: "/cache", Capacity: 2 * droppedCapacity, Downloads: func() int { return 4 }})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		test(t, c, func(key string) *File {
			if f, err := c.Get(named(key), oneByte, nil); err == nil {
				return f
			}
			synctest.Wait()
			return c.Peek(named(key))
		})
	})
}

func named(key string) Range { return Range{Key: key, Size: droppedCapacity} }

func readable(f *File) bool {
	_, err := f.Data().ReadAt(make([]byte, 1), 0)
	return err == nil
}

func TestPinsProtectFilesUntilTheirClientsAreStuck(t *testing.T) {
	withFiles(t, func(t *testing.T, _ *Files, get func(string) *File) {
		a, b := get("a"), get("b")
		time.Sleep(abandonedAfter - time.Second)
		if get("c") != nil || !readable(a) || !readable(b) {
			t.Fatal("a pinned file was evicted")
		}
		time.Sleep(2 * time.Second)
		if get("c") == nil || readable(a) == readable(b) {
			t.Fatal("exactly one stuck client should have lost its file")
		}
	})
}

func TestPrefetchEvictsOnlyConsumedFiles(t *testing.T) {
	withFiles(t, func(t *testing.T, c *Files, get func(string) *File) {
		get("a").Release()
		get("b").Release()
		time.Sleep(holdFor)
		if c.Prefetch(named("c"), oneByte) {
			t.Fatal("read-ahead took the space of a reader")
		}
		b := get("b")
		b.Consume()
		b.Release()
		if !c.Prefetch(named("c"), oneByte) || c.Peek(named("a")) == nil {
			t.Fatal("read-ahead should have replaced the consumed file")
		}
	})
}

func TestDropKeepsTheCacheSmallForAWhile(t *testing.T) {
	withFiles(t, func(t *testing.T, c *Files, get func(string) *File) {
		get("a").Release()
		time.Sleep(holdFor)
		b := get("b")
		c.Drop()
		if files, _ := c.o.FS.ReadDir(c.o.Dir); len(files) != 1 || !readable(b) || c.Prefetch(named("c"), oneByte) {
			t.Fatalf("files %v, %d bytes", files, c.Size())
		}
		time.Sleep(droppedFor)
		if !c.Prefetch(named("c"), oneByte) {
			t.Fatal("the capacity has not returned")
		}
	})
}

func TestAFullDiskDelaysADownloadByOneAttempt(t *testing.T) {
	withFiles(t, func(t *testing.T, c *Files, get func(string) *File) {
		c.o.FS.(*vfstest.Mem).SetCapacity(1, 0)
		twoBytes := func(_ context.Context, w io.Writer) error {
			_, err := w.Write([]byte{1, 2})
			return err
		}
		for range 2 {
			_, _ = c.Get(named("a"), twoBytes, nil)
			time.Sleep(retryAfter + time.Millisecond)
		}
		a, got := c.Peek(named("a")), make([]byte, 1)
		if a == nil {
			t.Fatal("the second attempt has failed too")
		}
		if _, err := a.Data().ReadAt(got, 1); err != nil || got[0] != 2 {
			t.Fatal(got, err)
		}
		if get("b") != nil {
			t.Fatal("the cache exceeds its capacity in memory")
		}
		time.Sleep(abandonedAfter + time.Second)
		if get("b") == nil || readable(a) {
			t.Fatal("a stuck client has kept its memory")
		}
	})
}

func TestDiscardedAndOldFilesAreDownloadedAgain(t *testing.T) {
	withFiles(t, func(t *testing.T, c *Files, get func(string) *File) {
		first := get("a")
		first.Discard()
		first.Release()
		second := get("a")
		time.Sleep(maxAge)
		c.Expire()
		if third := get("a"); second == first || third == second || readable(first) || !readable(second) {
			t.Fatal("a file was reused, leaked, or deleted while pinned")
		}
	})
}

func TestOpenRemovesLeftovers(t *testing.T) {
	withFiles(t, func(t *testing.T, crashed *Files, get func(string) *File) {
		get("a")
		c, err := OpenFiles(crashed.o)
		if files, _ := crashed.o.FS.ReadDir(crashed.o.Dir); err != nil || len(files) > 0 {
			t.Fatal(files, err)
		}
		c.Close()
	})
}

func TestValuesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewValues(100_000)
		defer c.Close()
		loads := 0
		for i := range 100 {
			for _, key := range []int{-1, i} {
				got, err := c.Wait(t.Context(), key, func(context.Context) (any, int64, error) { loads++; return key, 10_000, nil })
				if got != key || c.Size() > 100_000 {
					t.Fatalf("key %d: %v, %v, with %d bytes", key, got, err, c.Size())
				}
			}
		}
		if loads != 101 {
			t.Errorf("%d loads: the hot value was evicted", loads)
		}
		hang := func(ctx context.Context) (any, int64, error) { <-ctx.Done(); return nil, 0, ctx.Err() }
		for i := range maxLoads + 1 {
			if _, err := c.Get(100+i, hang, nil); errors.Is(err, ErrBusy) != (i == maxLoads) {
				t.Fatalf("load %d: %v", i, err)
			}
		}
	})
}

// mounted is a file system whose directories are mount points.
type mounted struct{ vfs.FS }

func (mounted) Remove(string) error { return syscall.EBUSY }

func TestAMountedDiskIsNotEmptied(t *testing.T) {
	fsys := mounted{vfstest.NewMem()}
	if err := fsys.MkdirAll("/cache/other"); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenFiles(Options{FS: fsys, Dir: "/cache"}); err == nil || !strings.Contains(err.Error(), "unmount") {
		t.Errorf("got %v, want the advice to unmount", err)
	}
	if _, err := fsys.Stat("/cache/other"); err != nil {
		t.Error(err)
	}
}
