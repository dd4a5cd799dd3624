// Package txn measures transactions on three nodes beside Apache Kafka: broker CPU under a steady load, the
// latency of one-record transactions, and the cost of read_committed.
package txn

import (
	"context"
	"flag"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const nodes = 3

type bench struct {
	*rig.Run
	ours, kafka *rig.Broker
	warmUp      time.Duration
}

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark {
	b := &bench{}
	flags.DurationVar(&b.warmUp, "warm-up", 45*time.Second, "how long Kafka runs each write scenario before it is measured")
	return b.run
}

func (b *bench) run(ctx context.Context, run *rig.Run) (err error) {
	b.Run = run
	ctx, cancel := context.WithTimeout(ctx, time.Duration(b.Rounds)*10*time.Minute)
	defer cancel()
	if b.ours, err = b.Cluster(ctx, nodes); err != nil {
		return err
	}
	defer b.ours.Stop()
	kafka, err := b.Kafka(ctx, nodes, 0)
	if err != nil {
		return err
	}
	defer kafka.Stop()
	b.kafka = kafka.Broker

	err = b.Scenarios(ctx,
		rig.Scenario{Name: "latency", Run: b.latency},
		rig.Scenario{Name: "throughput", Run: b.throughput},
		rig.Scenario{Name: "consume", Run: b.consume},
	)
	if err != nil {
		return err
	}
	b.Report.Caption("Kafka is version " + rig.KafkaVersion + ".")
	return nil
}
