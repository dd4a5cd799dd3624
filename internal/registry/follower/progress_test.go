package follower

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/mirror"
)

func TestAPromotionWaitsForAnOutdatedDenial(t *testing.T) {
	checked := time.Now()
	denied := &progress{skipped: "denied", notes: findings([]string{"denied"}), syncedAt: checked}
	unneeded := &progress{skipped: "no broker here has registry.listeners", syncedAt: checked}
	for _, c := range []struct {
		progress *progress
		age      time.Duration
		waits    bool
	}{
		{denied, pause, false},
		{denied, mirror.QuietPeriod, true},
		{unneeded, mirror.QuietPeriod, false},
	} {
		err := mirror.SchemasBehind(c.progress.status(checked.Add(c.age)))
		if (err != nil) != c.waits {
			t.Errorf("%q after %v: got %v, want waiting=%v", c.progress.skipped, c.age, err, c.waits)
		}
	}
}
