//go:build unix

package vfs

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestKeepOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root writes files that become another user's")
	}
	const node = 12345
	dir := filepath.Join(t.TempDir(), "data") // data directories are often links
	if err := os.Symlink(t.TempDir(), dir); err != nil {
		t.Fatal(err)
	}
	write := func(name string) string {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	before, written := write("before"), []string{write("recovery-point"), write("orders-0/00000000000000000000.log")}
	yesterday := time.Now().Add(-24 * time.Hour)
	if err := os.Chtimes(before, yesterday, yesterday); err != nil {
		t.Fatal(err)
	}
	owner := func(path string) uint32 {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return info.Sys().(*syscall.Stat_t).Uid
	}
	for _, of := range []int{0, node} {
		if err := os.Chown(dir, of, of); err != nil {
			t.Fatal(err)
		}
		if err := KeepOwner(dir, time.Now().Add(-time.Hour)); err != nil {
			t.Fatal(err)
		}
		for _, path := range written {
			if owner(path) != uint32(of) {
				t.Errorf("%s belongs to %d, want %d", path, owner(path), of)
			}
		}
		if owner(before) != 0 {
			t.Errorf("what nobody has written now belongs to %d", owner(before))
		}
	}
}
