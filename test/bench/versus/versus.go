// Package versus runs the same loads against this broker and Apache Kafka, in turns on the same machine, one node and three, and kills a leader of each.
package versus

import (
	"context"
	"flag"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

type bench struct {
	*rig.Run
	captioned bool
}

// Define returns the benchmark of one node, which adds no flags.
func Define(*flag.FlagSet) rig.Benchmark {
	return func(ctx context.Context, run *rig.Run) error {
		b := &bench{Run: run}
		return b.compare(ctx, 1)
	}
}

// DefineCluster returns the benchmark of three nodes, which also kills a leader.
func DefineCluster(*flag.FlagSet) rig.Benchmark {
	return func(ctx context.Context, run *rig.Run) error {
		b := &bench{Run: run}
		if err := b.compare(ctx, 3); err != nil {
			return err
		}
		return b.Scenarios(ctx, rig.Scenario{Name: "3/kill", Run: b.kill})
	}
}

// both starts this broker and Kafka.
func (b *bench) both(ctx context.Context, nodes int) (ours *rig.Broker, kafka *rig.Kafka, err error) {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	if ours, err = b.Cluster(ctx, nodes); err != nil {
		return nil, nil, err
	}
	if kafka, err = b.Kafka(ctx, nodes, 0); err != nil {
		ours.Stop()
		return nil, nil, err
	}
	if !b.captioned {
		b.captioned = true
		b.Report.Caption("Pairs are Chronik / Kafka " + rig.KafkaVersion + ".")
	}
	return ours, kafka, nil
}
