// Command keyed measures durable writes of keyed records to many partitions on three nodes, beside Apache
// Kafka and, optionally, an earlier release.
//
//	make bench-keyed
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const nodes = 3

type options struct {
	bin, baseline, page string
	kafka, journal      bool
	rounds              int
	duration, warmUp    time.Duration
	only                rig.Filter
}

type bench struct {
	*rig.Rig
	opts   *options
	report *rig.Report
	// baseline and kafka are nil unless they are measured.
	ours, baseline, kafka *rig.Broker
	java                  *javaClient // runs during the Java load
	ratios                []ratio
}

func main() {
	var o options
	flag.StringVar(&o.bin, "bin", "../../bin/chronik-server", "the binary to measure")
	flag.StringVar(&o.baseline, "baseline", "", "also measure this binary, of release 0.3.0")
	flag.BoolVar(&o.kafka, "kafka", true, "also measure Apache Kafka")
	flag.BoolVar(&o.journal, "journal", false, "store the data on a loop-mounted ext4 with a journal; needs root")
	flag.IntVar(&o.rounds, "rounds", 3, "rounds of every load")
	flag.DurationVar(&o.duration, "duration", 4*time.Second, "the duration of a load with a fixed rate")
	flag.DurationVar(&o.warmUp, "warm-up", 4*time.Minute, "how long Kafka runs before it is measured")
	flag.Var(&o.only, "only", `run the rows whose names contain this, such as "1 MB/s", "Neighbor" or "Slow disk"`)
	flag.StringVar(&o.page, "write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := run(ctx, &o); err != nil {
		fmt.Fprintln(os.Stderr, "keyed:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o *options) (err error) {
	if err := rig.OwnNetwork(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(o.rounds)*10*time.Minute)
	defer cancel()
	b := &bench{opts: o, report: rig.NewReport("bench-keyed")}
	if b.Rig, err = rig.New(ctx, o.bin); err != nil {
		return err
	}
	defer b.Close()
	if o.journal {
		b.report = rig.NewReport("bench-journal")
		if err := b.UseJournal(ctx); err != nil {
			return err
		}
	}
	defer func() {
		for _, broker := range b.brokers() {
			broker.Stop()
		}
	}()
	if err := b.measureAll(ctx); err != nil {
		return err
	}
	for _, r := range b.ratios {
		result := fmt.Sprintf("%.2f (%s/%s)", r.value/r.reference, rig.Significant(r.value), rig.Significant(r.reference))
		b.report.Limit(r.what, result, fmt.Sprintf("<= %.2f", r.limit), r.value/r.reference <= r.limit)
	}
	return b.report.Finish(o.page)
}

func (b *bench) measureAll(ctx context.Context) error {
	only := &b.opts.only
	if only.Selects("Slow disk") {
		if err := b.slowDisk(ctx); err != nil {
			return fmt.Errorf("slow disk: %w", err)
		}
	}
	if only.Selects("Neighbor") {
		if err := b.neighbor(ctx); err != nil {
			return fmt.Errorf("neighbor: %w", err)
		}
	}
	for _, l := range loads {
		if !only.Selects(l.String()) {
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
	return only.Err()
}

func (b *bench) start(ctx context.Context) (err error) {
	if b.ours, err = b.Cluster(ctx, nodes); err != nil {
		return err
	}
	b.ours.Name = "Chronik"
	if err := b.fillWAL(ctx, b.ours); err != nil {
		return err
	}
	if b.opts.baseline != "" {
		earlier, err := b.WithBinary(b.opts.baseline)
		if err != nil {
			return err
		}
		if b.baseline, err = earlier.Cluster(ctx, nodes); err != nil {
			return err
		}
		b.baseline.Name = "Baseline"
		if err := b.fillWAL(ctx, b.baseline); err != nil {
			return err
		}
	}
	if !b.opts.kafka {
		return nil
	}
	kafka, err := b.Kafka(ctx, nodes, 0)
	if err != nil {
		return err
	}
	b.kafka = kafka.Broker
	b.kafka.Name = "Kafka " + kafka.Version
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
