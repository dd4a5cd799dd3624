package health

import (
	"testing"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestBackupOf(t *testing.T) {
	const now = 10_000_000
	aged := func(seconds int64) *adminv1.RestorePoint {
		return &adminv1.RestorePoint{Id: 7, Time: now - 1000*seconds}
	}
	for _, tt := range []struct {
		enabled  bool
		complete *adminv1.RestorePoint
		overdue  bool
		line     string
	}{
		{true, nil, true, "no complete restore point"},
		{true, aged(210), false, "the newest complete restore point is 3m30s old (ID 7)"},
		{true, aged(211), true, "the newest complete restore point is 3m31s old (ID 7)"},
		{true, aged(-5), false, "the newest complete restore point is 0s old (ID 7)"}, // the coordinator's clock is ahead
		{false, aged(3600), false, "the newest complete restore point is 1h0m0s old (ID 7); backup.enable is false"},
	} {
		partial := &adminv1.RestorePoint{Id: 9, Time: now, Partial: true} // it does not count
		b := BackupOf(&adminv1.BackupStatusResponse{Enabled: tt.enabled, IntervalMs: 60_000, Now: now, Newest: partial, NewestComplete: tt.complete})
		if b.Overdue != tt.overdue || b.String() != tt.line {
			t.Errorf("got %q, overdue %v; want %q, overdue %v", b, b.Overdue, tt.line, tt.overdue)
		}
	}
}
