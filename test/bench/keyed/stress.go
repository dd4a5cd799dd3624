package keyed

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// starter starts a cluster of either binary.
type starter func(context.Context, *rig.Rig) (*rig.Broker, error)

// stressScenarios compare tail latencies with the baseline's, under conditions that the tuning of the runtime could harm.
func (b *bench) stressScenarios() []rig.Scenario {
	withProcs := func(procs int) starter {
		return func(ctx context.Context, r *rig.Rig) (*rig.Broker, error) {
			return r.ClusterWithProcs(ctx, nodes, procs)
		}
	}
	return []rig.Scenario{
		b.constrained("Flushes of 20 ms", func(ctx context.Context, r *rig.Rig) (*rig.Broker, error) {
			return r.SlowCluster(ctx, nodes, 20*time.Millisecond)
		}),
		b.constrained("Half a core", func(ctx context.Context, r *rig.Rig) (*rig.Broker, error) {
			return r.ClusterWithQuota(ctx, nodes, 0.5)
		}),
		b.constrained("GOMAXPROCS=1", withProcs(1)),
		b.constrained("GOMAXPROCS=16", withProcs(16)),
		{Name: "Tailing consumers", Run: b.tailingConsumers},
	}
}

// constrained compares the p99 of the typical load.
func (b *bench) constrained(name string, start starter) rig.Scenario {
	return rig.Scenario{Name: name, Run: func(ctx context.Context) error {
		prepare := func(broker *rig.Broker) error { return b.fillWAL(ctx, broker) }
		return b.compareLatency(ctx, name, "p99 ms", start, prepare, func(broker *rig.Broker) (float64, error) {
			f, err := b.runTrial(ctx, trial{broker, typical})
			return f[p99], err
		})
	}}
}

// tailingConsumers compares the p90 of a light producer on one node, beside 1,000 consumers of another topic.
func (b *bench) tailingConsumers(ctx context.Context) error {
	const connecting = 3 * time.Second
	start := func(ctx context.Context, r *rig.Rig) (*rig.Broker, error) { return r.Chronik(ctx) }
	run := func(broker *rig.Broker, format string, args ...any) (rig.Result, error) {
		return b.Load(ctx, broker, strings.Fields(fmt.Sprintf(format, args...))...)
	}
	prepare := func(broker *rig.Broker) error {
		_, err := run(broker, "-topic light -count 100")
		return err
	}
	return b.compareLatency(ctx, "Beside 1,000 tailing consumers", "p90 ms", start, prepare, func(broker *rig.Broker) (float64, error) {
		tailed := make(chan error, 1)
		go func() {
			_, err := run(broker, "-topic tailed -mode both -consumers 1000 -rate 10 -duration %v", b.duration+connecting)
			tailed <- err
		}()
		res, err := run(broker, "-topic light -rate 200 -warmup %v -duration %v", connecting, b.duration)
		if err := errors.Join(err, <-tailed); err != nil {
			return 0, err
		}
		return res.Produce.Ack.P90, nil
	})
}

// compareLatency starts and prepares a cluster of each binary, and measures them in interleaved rounds.
func (b *bench) compareLatency(ctx context.Context, what, unit string, start starter,
	prepare func(*rig.Broker) error, measure func(*rig.Broker) (float64, error),
) error {
	var measurements []func() (float64, error)
	for _, r := range []*rig.Rig{b.Rig, b.Baseline} {
		broker, err := start(ctx, r)
		if err != nil {
			return err
		}
		defer broker.Stop()
		if err := prepare(broker); err != nil {
			return err
		}
		measurements = append(measurements, func() (float64, error) { return measure(broker) })
	}
	results, err := rig.Interleave(b.Rounds, measurements...)
	if err != nil {
		return err
	}
	b.againstBaseline = append(b.againstBaseline, namedRatio{what, rig.Ratio{Of: results[0], To: results[1], Unit: unit}})
	return nil
}
