package keyed

import (
	"context"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// slowDisk checks that a cluster sustains the typical load if every flush takes 1 ms longer. Latency counts from
// the scheduled send time, so a growing queue makes it proportional to the duration of the load.
func (b *bench) slowDisk(ctx context.Context) error {
	broker, err := b.SlowCluster(ctx, nodes, time.Millisecond)
	if err != nil {
		return err
	}
	defer broker.Stop()
	if err := b.prepare(ctx, trial{broker, typical}); err != nil {
		return err
	}
	latencyOver := func(duration time.Duration) func() (float64, error) {
		return func() (float64, error) {
			res, err := b.Load(ctx, broker, typical.args(duration)...)
			if err != nil {
				return 0, err
			}
			return res.E2E.P50, nil
		}
	}
	results, err := rig.Interleave(b.Rounds, latencyOver(2*b.duration), latencyOver(b.duration/2))
	if err != nil {
		return err
	}
	const what = "Slow disk: p50 relative to a load a quarter as long"
	b.ratios = append(b.ratios, namedRatio{what, rig.Ratio{Of: results[0], To: results[1], Unit: "ms"}})
	return nil
}
