package raftstore

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Others cannot read the metadata, nor what an earlier version has left readable.
func TestFilesAreTheirOwnersAlone(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files have no such rights here")
	}
	dir := filepath.Join(t.TempDir(), "__raft_metadata-0")
	old := filepath.Join(dir, "snapshots", "1-1-1")
	if err := os.MkdirAll(old, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(old, stateFile), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	s, err := OpenBolt(Options{FS: vfs.OS{}, Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	k, err := s.Snapshots.Create(snapshotVersion, 1, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := k.Close(); err != nil {
		t.Fatal(err)
	}
	files := 0
	if err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil && !d.IsDir() {
			files++
		}
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has the rights %v", path, info.Mode())
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if files < 4 {
		t.Errorf("%d files were looked at, want raft.db and those of two snapshots", files)
	}
}
