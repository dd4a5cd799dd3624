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

func TestGapsAddUpUntilTheCopyHasFilledThem(t *testing.T) {
	p := ProgressOf(nil, 1)
	wantWhole := func(highWatermark, want int64) {
		t.Helper()
		if got := p.Whole(highWatermark); got != want {
			t.Fatalf("a log that ends at %d is whole below %d, want %d", highWatermark, got, want)
		}
	}
	p.Observe(Observation{Offset: 100}, 0)
	p.PassGap(10, 5)
	wantWhole(7, 7)
	p.Observe(Observation{Offset: 150}, 0)
	wantWhole(99, 10)
	wantWhole(100, 100)
	p.PassGap(60, 50)
	wantWhole(149, 10)
	p.Observe(Observation{Offset: 300}, 0)
	p.PassGap(160, 150)
	wantWhole(299, 160)
	p.Observe(Observation{Offset: 200}, 1) // the source has lost its tail
	wantWhole(200, 200)
}

func TestALogThatHasLostRecordsLagsAgain(t *testing.T) {
	p := Progress{Began: Observation{Millis: 100}, Synced: Observation{Offset: 20, Millis: 900}}
	for _, c := range []struct{ end, millis int64 }{{20, 900}, {19, 100}} {
		p.Open(c.end)
		if got := p.Proven().Millis; got != c.millis {
			t.Errorf("a log that ends at %d is complete as of %d, want %d", c.end, got, c.millis)
		}
	}
}

func TestOnlyALostLogMovesToTheSourcesStart(t *testing.T) {
	p := Progress{Synced: Observation{Offset: 1000, Millis: 9}, Began: Observation{Millis: 1}}
	p.Open(1000)
	if p.MayMove(1000, 1500) {
		t.Error("a complete copy may skip expired records")
	}
	p.Open(0)
	p.Open(0) // in the next leader epoch
	if !p.MayMove(0, 1500) {
		t.Error("a lost log may not restart")
	}
	if p.MayMove(1500, 2000) {
		t.Error("the restarted copy may skip expired records")
	}
}
