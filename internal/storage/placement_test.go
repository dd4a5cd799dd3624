package storage

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestASmallDiskDoesNotAttractLogs(t *testing.T) {
	set := NewDirectories(2, nil)
	for _, capacity := range []uint64{20 << 30, 500 << 30} {
		mem := vfstest.NewMem()
		mem.SetCapacity(capacity, 0)
		set.Add(memDirectory(t, mem, func(o *DirectoryOptions) { o.Set = set }))
	}
	small := 0
	for range 2000 {
		d, err := set.Place(LogID{}, func(*Directory) bool { return true })
		noError(t, err)
		if d == set.All()[0] {
			small++
		}
	}
	if small > 0 {
		t.Errorf("the disk with less room got %d of 2000 logs", small)
	}
}
