package mirror

import (
	"testing"

	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func TestLag(t *testing.T) {
	const now = 100_000
	for name, c := range map[string]struct {
		status          *mirrorv1.PartitionStatus
		records, millis int64
	}{
		"never reached": {&mirrorv1.PartitionStatus{SourceEnd: -1}, -1, -1},
		"first copy":    {&mirrorv1.PartitionStatus{SourceEnd: 9, HighWatermark: 4}, 5, -1},
		"behind":        {&mirrorv1.PartitionStatus{SourceEnd: 9, HighWatermark: 4, SyncedMs: now - 300}, 5, 300},
		"idle":          {&mirrorv1.PartitionStatus{SourceEnd: 9, HighWatermark: 9, SyncedMs: now - 700}, 0, 0},
		"unreachable":   {&mirrorv1.PartitionStatus{SourceEnd: 9, HighWatermark: 9, SyncedMs: now - 60_000}, 0, 60_000},
	} {
		if records, millis := Lag(c.status, now); records != c.records || millis != c.millis {
			t.Errorf("%s: %d records and %d ms, want %d and %d", name, records, millis, c.records, c.millis)
		}
	}
}

func TestProgressAdvancesBehindABusySource(t *testing.T) {
	p := ProgressOf(nil, 1)
	for step := int64(1); step <= 20; step++ {
		p.Commit(step*10 - 15)
		p.Observe(Observation{Offset: step * 10, Millis: step * 100}, 0)
		if step > 2 && (p.Synced.Offset > step*10-15 || p.Synced.Millis < (step-3)*100) {
			t.Fatalf("step %d: synced %+v", step, p.Synced)
		}
	}
	if got := p.CompleteMillis(p.Synced.Offset - 1); got != 1 {
		t.Errorf("a log that has lost records counts as complete at %d", got)
	}
}
