// Package cluster measures what replication costs: three nodes with three replicas of each partition beside a single node with one, under the same
// load in interleaved rounds. It also measures idle partitions, catching up and reassignment.
package cluster

import (
	"context"
	"flag"
	"strings"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

type bench struct {
	*rig.Run
	options string
}

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark {
	b := &bench{}
	flags.StringVar(&b.options, "o", "", "further options of every node, as of -o, with commas")
	return b.run
}

func (b *bench) run(ctx context.Context, run *rig.Run) error {
	b.Run = run
	err := b.costs(ctx)
	if err != nil {
		return err
	}
	return b.Scenarios(ctx,
		rig.Scenario{Name: "partitions", Run: b.partitions},
		rig.Scenario{Name: "away", Run: b.away},
		rig.Scenario{Name: "raise", Run: b.raise},
	)
}

// start starts a cluster with the options of the command line.
func (b *bench) start(ctx context.Context, nodes int) (*rig.Broker, error) {
	options := strings.FieldsFunc(b.options, func(r rune) bool { return r == ',' })
	return b.Cluster(ctx, nodes, options...)
}
