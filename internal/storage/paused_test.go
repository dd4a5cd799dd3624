package storage

import (
	"math"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestReclaimAppliesARetentionSizeThatARestoreHasPaused(t *testing.T) {
	for name, c := range map[string]struct{ until, bytes, start int64 }{
		"restored":        {math.MaxInt64 - 1, 100_000, 7},
		"without a limit": {math.MaxInt64 - 1, -1, 0},
		"mirrored":        {math.MaxInt64, 100_000, 0},
	} {
		disk := vfstest.NewMem()
		disk.SetCapacity(1<<30, 0)
		d := memDirectory(t, disk)
		l := createLog(t, d, "t", LogOptions{SegmentBytes: 60_000, RetentionBytes: c.bytes, RetentionMillis: 1, RetainUntil: c.until})
		for range 10 {
			mustAppend(t, l, 0, makeBatch(batchSpec{valueSize: 40_000, timestamp: 1}))
		}
		mustFlush(t, d)
		l.SetRetentionBound(l.End())
		for _, step := range []struct{ want, start int64 }{{0, 0}, {1 << 30, c.start}} {
			d.reclaim(step.want)
			if l.Start() != step.start {
				t.Errorf("%s: with %d bytes wanted, the log starts at %d, want %d", name, step.want, l.Start(), step.start)
			}
		}
	}
}
