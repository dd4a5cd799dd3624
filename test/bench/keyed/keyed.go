// Package keyed measures durable writes of keyed records to many partitions on three nodes, beside Apache
// Kafka and, optionally, another binary of Chronik.
package keyed

import (
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const nodes = 3

type bench struct {
	*rig.Run
	withKafka, journal bool
	duration, warmUp   time.Duration

	// baseline and kafka are nil unless they are measured.
	ours, baseline, kafka *rig.Broker
	java                  *javaClient // runs during the Java load
	// These rows follow the table of the loads.
	ratios, againstBaseline []namedRatio
}

type namedRatio struct {
	what string
	rig.Ratio
}

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark { return define(flags, &bench{}) }

// DefineJournal is Define for data on a loop-mounted ext4 with a journal.
func DefineJournal(flags *flag.FlagSet) rig.Benchmark { return define(flags, &bench{journal: true}) }

func define(flags *flag.FlagSet, b *bench) rig.Benchmark {
	flags.BoolVar(&b.withKafka, "kafka", true, "also measure Apache Kafka")
	flags.DurationVar(&b.duration, "duration", 4*time.Second, "the duration of a load with a fixed rate")
	flags.DurationVar(&b.warmUp, "warm-up", 4*time.Minute, "the shortest warm-up of Kafka; it continues until p50 and CPU stop falling")
	return b.run
}

func (b *bench) run(ctx context.Context, run *rig.Run) error {
	b.Run = run
	ctx, cancel := context.WithTimeout(ctx, time.Duration(b.Rounds)*10*time.Minute)
	defer cancel()
	if b.journal {
		err := b.UseJournal(ctx)
		if err != nil {
			return err
		}
	}
	defer func() {
		for _, broker := range b.brokers() {
			broker.Stop()
		}
	}()
	err := b.measureAll(ctx)
	if err != nil {
		return err
	}
	b.reportRatios()
	return nil
}

func (b *bench) reportRatios() {
	for _, r := range b.ratios {
		b.Report.Ratio(r.what, r.Ratio)
	}
	for _, r := range b.againstBaseline {
		b.Report.AgainstBaseline(r.what+": "+r.Unit, r.Ratio)
	}
}

func (b *bench) measureAll(ctx context.Context) error {
	scenarios := []rig.Scenario{{Name: "Slow disk", Run: b.slowDisk}, {Name: "Neighbor", Run: b.neighbor}}
	if b.Baseline != nil {
		scenarios = append(scenarios, b.stressScenarios()...)
	}
	err := b.Scenarios(ctx, scenarios...)
	if err != nil {
		return err
	}
	for _, l := range loads {
		if !b.Only.Selects(l.String()) {
			continue
		}
		if b.ours == nil {
			if err := b.start(ctx); err != nil {
				return err
			}
		}
		if err := b.compare(ctx, l); err != nil {
			return fmt.Errorf("%v: %w", l, err)
		}
	}
	return nil
}

func (b *bench) start(ctx context.Context) (err error) {
	if b.ours, err = b.ClusterWithSCRAM(ctx, nodes); err != nil {
		return err
	}
	b.ours.Name = "Chronik"
	if err := b.fillWAL(ctx, b.ours); err != nil {
		return err
	}
	if b.Baseline != nil {
		if b.baseline, err = b.Baseline.ClusterWithSCRAM(ctx, nodes); err != nil {
			return err
		}
		b.baseline.Name = "Baseline"
		if err := b.fillWAL(ctx, b.baseline); err != nil {
			return err
		}
	}
	if !b.withKafka {
		return nil
	}
	if b.kafka, err = b.KafkaWithSCRAM(ctx, nodes); err != nil {
		return err
	}
	b.kafka.Name = "Kafka " + rig.KafkaVersion
	return b.warmUpKafka(ctx)
}

// brokers returns the running clusters: ours, then the baseline, then Kafka.
func (b *bench) brokers() (running []*rig.Broker) {
	for _, broker := range []*rig.Broker{b.ours, b.baseline, b.kafka} {
		if broker != nil {
			running = append(running, broker)
		}
	}
	return running
}
