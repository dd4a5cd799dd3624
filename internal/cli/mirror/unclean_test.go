package mirror

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
)

func TestAFailoverNamesTheCopiesThatAnUncleanElectionHasCut(t *testing.T) {
	elected := time.UnixMilli(1e12)
	now, failedOver := elected.Add(time.Hour), elected.Add(time.Minute)
	for name, c := range map[string]struct {
		state, partition string
		lag              *int64
		want             int
	}{
		"refilled":                     {mirrors.Mirroring, "t-0", new(int64(60)), 0},
		"not refilled":                 {mirrors.Mirroring, "t-0", new(int64(3700)), 1},
		"unknown lag":                  {mirrors.Paused, "t-0", nil, 1},
		"another partition":            {mirrors.Paused, "t-1", nil, 0},
		"refilled before the failover": {mirrors.FailedOver, "t-0", new(int64(10)), 0},
		"cut in the failover":          {mirrors.FailedOver, "t-0", new(int64(70)), 1},
		"promoted":                     {mirrors.Promoted, "t-0", nil, 0},
	} {
		m := mirrors.Mirror{Topics: []mirrors.Topic{{
			Name: "t", State: c.state, Since: failedOver, Partitions: []mirrors.Partition{{MirrorLag: health.MirrorLag{Seconds: c.lag}}},
		}}}
		if lines := cutCopies(m, map[string]time.Time{c.partition: elected}, now); len(lines) != c.want {
			t.Errorf("%s: the warnings are %q, want %d", name, lines, c.want)
		}
	}
}
