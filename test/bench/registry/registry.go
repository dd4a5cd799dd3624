// Package registry measures what schema validation costs on one node. With a baseline, it also compares the
// CPU, startup time and idle memory of nodes that have no registry.
package registry

import (
	"context"
	"flag"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

type bench struct {
	*rig.Run
	records int
	idle    time.Duration
}

type measurement = func() (float64, error)

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark {
	b := &bench{}
	flags.IntVar(&b.records, "records", 1_000_000, "records of 1 KiB in each round")
	flags.DurationVar(&b.idle, "idle", 10*time.Second, "how long nodes are idle before their memory is read")
	return b.run
}

func (b *bench) run(ctx context.Context, run *rig.Run) error {
	b.Run = run
	ctx, cancel := context.WithTimeout(ctx, time.Duration(b.Rounds)*5*time.Minute)
	defer cancel()
	err := b.Scenarios(ctx, rig.Scenario{Name: "validation", Run: b.validation})
	if err != nil || b.Baseline == nil {
		return err
	}
	return b.Scenarios(ctx,
		rig.Scenario{Name: "produce", Run: b.produce},
		rig.Scenario{Name: "startup", Run: b.startup},
		rig.Scenario{Name: "memory", Run: b.memory},
	)
}
