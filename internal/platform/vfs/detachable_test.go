package vfs_test

import (
	"errors"
	"io/fs"
	"testing"
	"testing/synctest"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestDetachAbandonsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem()
		faults := vfstest.NewFaults(mem)
		d := vfs.NewDetachable(faults)
		f, err := d.Create("file")
		_, locked := d.Lock("lock")
		if err := errors.Join(err, locked); err != nil {
			t.Fatal(err)
		}
		stall := faults.Inject(vfstest.Rule{Ops: vfstest.OpWrite, Stall: true})
		faults.Inject(vfstest.Rule{Ops: vfstest.OpClose, Lost: true}) // an open descriptor outlives Close during a call
		buffer, result := []byte("first"), make(chan error)
		go func() {
			_, err := f.WriteAt(buffer, 0)
			result <- err
		}()
		synctest.Wait()
		d.Detach(fs.ErrNotExist)
		if err := <-result; !errors.Is(err, vfs.ErrDetached) || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the stalled write returned %v", err)
		}
		synctest.Wait()
		if _, err := mem.Lock("lock"); err != nil || d.Idle() {
			t.Errorf("during the stall, the lock returns %v, and Idle %t", err, d.Idle())
		}
		copy(buffer, "other")
		stall.Heal()
		synctest.Wait()
		if got, _ := vfs.ReadFile(mem, "file"); string(got) == "other" || !d.Idle() {
			t.Errorf("after the stall, the file has %q, and Idle returns %t", got, d.Idle())
		}
	})
}

func TestAnEmptyMountPointDetaches(t *testing.T) {
	for name, call := range map[string]func(vfs.FS) error{
		"create":  func(f vfs.FS) error { _, err := f.Create("/mnt/new"); return err },
		"mkdir":   func(f vfs.FS) error { return f.Mkdir("/mnt/new") },
		"open":    func(f vfs.FS) error { _, err := f.Open("/mnt/file"); return err },
		"remove":  func(f vfs.FS) error { return f.Remove("/mnt/file") },
		"list":    func(f vfs.FS) error { _, err := f.ReadDir("/mnt"); return err },
		"syncdir": func(f vfs.FS) error { return f.SyncDir("/mnt") },
		"usage":   func(f vfs.FS) error { _, _, err := f.Usage("/mnt"); return err },
	} {
		root := vfstest.NewMem()
		mounts := vfstest.NewMounts(root)
		mounts.Mount("/mnt", vfstest.NewMem())
		if err := errors.Join(root.Mkdir("/mnt"), vfs.ReplaceFile(mounts, "/mnt/marker", nil), vfs.ReplaceFile(mounts, "/mnt/file", nil)); err != nil {
			t.Fatal(err)
		}
		d := vfs.NewDetachable(mounts)
		marker, err := vfs.NewMarker(d, "/mnt/marker")
		if err != nil {
			t.Fatal(err)
		}
		d.Require(marker)
		if err := call(d); err != nil {
			t.Errorf("%s on the mounted disk: %v", name, err)
		}
		mounts.Unmount("/mnt")
		if err := call(d); !errors.Is(err, vfs.ErrDetached) {
			t.Errorf("%s on the mount point: %v", name, err)
		}
		if files, _ := root.ReadDir("/mnt"); len(files) > 0 {
			t.Errorf("%s has created %v", name, files)
		}
	}
}
