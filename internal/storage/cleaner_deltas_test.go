package storage

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
)

func TestTheCleanerKeepsUnmergedShareUpdates(t *testing.T) {
	l := newCleanable(t, LogOptions{SegmentBytes: 1 << 20, Deltas: compaction.ShareUpdates}, CleanerOptions{})
	l.put("\x00\x01k=merged", "\x00\x00k=snapshot", "\x00\x01k=needed", "\x00\x01k=needed")
	l.clean()
	p, err := vfs.ReadFile(l.mem, l.file(offsetName(0, logSuffix)))
	if err != nil || strings.Contains(string(p), "merged") || strings.Count(string(p), "needed") != 2 {
		t.Errorf("the segment has %q, error %v", p, err)
	}
}
