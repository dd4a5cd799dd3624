package raftstore

import (
	"path/filepath"
	"syscall"
	"testing"
)

func TestSpaceIsAllocatedAheadOfTheFile(t *testing.T) {
	var stat syscall.Stat_t
	if err := syscall.Stat(filepath.Join(damageable(t, 300), boltFile), &stat); err != nil {
		t.Fatal(err)
	}
	if ahead := stat.Blocks*512 - stat.Size; ahead < minHeadroom {
		t.Errorf("%d bytes are allocated beyond the file, want at least %d", ahead, minHeadroom)
	}
}
