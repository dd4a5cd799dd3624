// Package endure measures how a cluster bears what lasts: flushes that take long, restarts on a busy machine, and full load.
package endure

import (
	"context"
	"flag"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

type bench struct {
	*rig.Run
	delays       string
	nodes        string
	duration     time.Duration
	kafka        bool
	restartCount int
	steadyFor    time.Duration
	phase        rig.Filter
}

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark {
	b := &bench{}
	flags.StringVar(&b.delays, "delays", "10ms,160ms,400ms,1s", "how long every flush takes, one run each")
	flags.StringVar(&b.nodes, "nodes", "1,3", "how many nodes a cluster has, one run each")
	flags.DurationVar(&b.duration, "duration", 2*time.Minute, "how long a run with slow flushes takes")
	flags.BoolVar(&b.kafka, "kafka", true, "measure Apache Kafka too")
	flags.IntVar(&b.restartCount, "restarts", 1000, "how often a node is restarted")
	flags.DurationVar(&b.steadyFor, "steady", 30*time.Minute,
		"how long three nodes are under full load; a tenth of that with hostile clients, and a third beside a build")
	flags.Var(&b.phase, "phase", "run the phases of full load whose names match this regular expression: alone, hostile, build")
	return b.run
}

func (b *bench) run(ctx context.Context, run *rig.Run) error {
	b.Run = run
	return b.Scenarios(ctx,
		rig.Scenario{Name: "disks", Run: b.slowDisks},
		rig.Scenario{Name: "restarts", Run: b.restarts},
		rig.Scenario{Name: "steady", Run: b.steady},
	)
}
