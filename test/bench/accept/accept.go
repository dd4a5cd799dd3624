// Package accept measures startup, controller failover and idle memory, with and without TLS between nodes.
package accept

import (
	"context"
	"flag"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

type bench struct {
	*rig.Run
	tls bool // mutual TLS between the nodes
}

// label returns the name of a row.
func (b *bench) label(what string) string {
	if b.tls {
		return what + ", mTLS"
	}
	return what
}

// Define returns the benchmark, which has no flags of its own.
func Define(*flag.FlagSet) rig.Benchmark { return new(bench).run }

func (b *bench) run(ctx context.Context, run *rig.Run) error {
	b.Run = run
	return b.Scenarios(ctx,
		rig.Scenario{Name: "demo", Run: b.demo},
		rig.Scenario{Name: "formation", Run: b.formation},
		rig.Scenario{Name: "failover", Run: b.failover},
		rig.Scenario{Name: "start-empty", Run: b.startEmpty},
		rig.Scenario{Name: "start-full", Run: b.startFull},
		rig.Scenario{Name: "memory", Run: b.memory},
		rig.Scenario{Name: "tls-formation", Run: b.withTLS(b.formation)},
		rig.Scenario{Name: "tls-failover", Run: b.withTLS(b.failover)},
		rig.Scenario{Name: "tls-memory", Run: b.withTLS(b.memory)},
	)
}

// withTLS has a measurement made with mutual TLS between the nodes.
func (b *bench) withTLS(measure func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		b.tls = true
		defer func() { b.tls = false }()
		return measure(ctx)
	}
}
