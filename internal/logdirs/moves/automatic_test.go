package moves

import (
	"strings"
	"testing"
)

func TestADrainNamesItsObstacle(t *testing.T) {
	for want, to := range map[string]disk{
		"uploads":  {total: 100, free: 90, held: 60, accepts: true},
		"too full": {total: 100, free: 30, held: 10, accepts: true},
		"":         {total: 100, free: 90, accepts: true, paused: true},
		"cordoned": {total: 100, free: 90, held: 60},
	} {
		disks := []disk{{total: 100, free: 60, drained: true, logs: []int64{40}}, to}
		if got := drainObstacle(disks, 0); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
