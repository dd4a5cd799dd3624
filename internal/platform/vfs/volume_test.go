package vfs_test

import (
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

// A sync of the volume makes names and contents durable, also in directories that are not.
func TestVolumeSyncSurvivesCrashes(t *testing.T) {
	m := vfstest.NewMem()
	v := must(m.Volume("/"))(t)
	ok(t, m.MkdirAll("a/b"))
	save(t, m, "a/b/old", "moved")
	save(t, m, "gone", "removed")
	ok(t, m.Rename("a/b/old", "a/new"))
	ok(t, m.Remove("gone"))
	file := create(t, m, "a/b/file", "durable")
	defer file.Close()
	ok(t, v.Sync())
	_, err := file.WriteAt([]byte("and not"), 7)
	ok(t, err)
	for seed := range uint64(50) {
		after := m.CrashClone(rand.New(rand.NewPCG(seed, 0)))
		wantContent(t, after, "a/new", "moved")
		if got := content(t, after, "a/b/file"); got[:7] != "durable" {
			t.Errorf("seed %d: %q", seed, got)
		}
		if there, _ := vfs.Exists(after, "gone"); there {
			t.Errorf("seed %d: what was removed is back", seed)
		}
	}
	m.Crash(rand.New(rand.NewPCG(0, 0)))
	wantErr(t, v.Sync(), vfstest.ErrCrashed)
}

// A sync of the volume that fails does not tell which file it was; the file's own next sync does, once, and what
// it had to write is lost.
func TestVolumeSyncFailure(t *testing.T) {
	m := vfstest.NewMem()
	f := vfstest.NewFaults(m)
	v := must(f.Volume("."))(t)
	bad, good := create(t, f, "bad", "bad"), create(t, f, "good", "good")
	defer bad.Close()
	defer good.Close()
	rule := f.Inject(vfstest.Rule{Ops: vfstest.OpSync, Path: "bad", Err: syscall.EIO})
	wantErr(t, v.Sync(), syscall.EIO)
	rule.Heal()
	ok(t, good.Datasync())
	wantErr(t, bad.Datasync(), syscall.EIO)
	ok(t, bad.Datasync())
	ok(t, v.Sync())
	after := m.CrashClone(rand.New(rand.NewPCG(1, 0)))
	wantContent(t, after, "good", "good")
	if got := content(t, after, "bad"); got == "bad" {
		t.Error("what a failed sync had to write is durable")
	}
}
