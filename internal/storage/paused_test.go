package storage

import (
	"math"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestOnlyARunningPauseOfARestoreIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		until int64
		want  bool
	}{
		"restored": {math.MaxInt64 - 1, true},
		"ended":    {1, false},
		"mirrored": {math.MaxInt64, false},
	} {
		d := memDirectory(t, vfstest.NewMem())
		createLog(t, d, "t", LogOptions{RetainUntil: c.until})
		if got := d.RetentionPaused(); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
