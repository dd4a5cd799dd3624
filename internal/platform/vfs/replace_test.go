package vfs_test

import (
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// TestReplaceFile: whenever power is lost, the file has its old content or the new one, and the new one after ReplaceFileDurable.
func TestReplaceFile(t *testing.T) {
	m := vfstest.NewMem()
	ok(t, vfs.ReplaceFileDurable(m, "points", []byte("old")))
	ok(t, vfs.ReplaceFile(m, "points", []byte("new")))
	seen := outcomes(m, func(m *vfstest.Mem) string {
		p, err := vfs.ReadFile(m, "points")
		if err != nil {
			return err.Error()
		}
		return string(p)
	})
	wantOutcomes(t, seen, "old", "new")
	ok(t, vfs.ReplaceFileDurable(m, "points", []byte("newest")))
	wantContent(t, m.CrashClone(rng(1)), "points", "newest")
}

func TestReplaceFileThatFails(t *testing.T) {
	for _, op := range []vfstest.Op{vfstest.OpCreate, vfstest.OpWrite, vfstest.OpSync, vfstest.OpClose, vfstest.OpRename} {
		f := vfstest.NewFaults(vfstest.NewMem())
		ok(t, vfs.ReplaceFile(f, "points", []byte("old")))
		f.Inject(vfstest.Rule{Ops: op, Err: syscall.ENOSPC, Times: 1})
		wantErr(t, vfs.ReplaceFile(f, "points", []byte("new")), syscall.ENOSPC)
		wantContent(t, f, "points", "old")
		if got := names(t, f, "."); len(got) != 1 {
			t.Errorf("op %b leaves %v", op, got)
		}
	}
}
