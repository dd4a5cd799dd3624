package exporter

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/share/sharelag"
)

func TestAPartlyUnknownShareLagIsNeverZero(t *testing.T) {
	keys := []sharestate.Key{{Partition: 0}, {Partition: 1}}
	for name, other := range map[string]sharelag.Progress{
		"no start offset": {StartOffset: -1, Lag: -1},
		"no leader":       {Lag: -1, Err: sharelag.ErrNoLeader},
		"unknown waits":   {Lag: 3, WaitsUnknown: true},
	} {
		for _, lag := range []int64{0, 5} {
			lags, _ := sumShareLags(keys, []sharelag.Progress{{Lag: lag}, other})
			if got, known := lags[groupTopic{}]; got != lag || known != (lag > 0) {
				t.Errorf("%s, beside a lag of %d: got %v", name, lag, lags)
			}
		}
	}
}
