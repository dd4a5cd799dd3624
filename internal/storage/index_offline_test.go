package storage

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestAnOfflineDirectoryDoesNotReportInvalidIndexes(t *testing.T) {
	l := newCleanableOn(t, vfstest.NewMem(), LogOptions{}, CleanerOptions{})
	l.dir.failure = func() error { return vfs.ErrDetached }
	l.active().rejectIndex(vfs.ErrDetached)
	l.dir.failure = nil
	if l.checkpointing.brokenIndex.Load() {
		t.Error("a rebuild was scheduled")
	}
}
