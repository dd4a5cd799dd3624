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
	duration            time.Duration
	only                rig.Filter
}

type bench struct {
	*rig.Rig
	opts   *options
	report *rig.Report
	// baseline and kafka are nil unless they are measured.
	ours, baseline, kafka *rig.Broker
	ratios                []ratio
}

func main() {
	var o options
	flag.StringVar(&o.bin, "bin", "../../bin/chronik-server", "the binary to measure")
	flag.StringVar(&o.baseline, "baseline", "", "also measure this binary, of a release without the write-ahead log")
	flag.BoolVar(&o.kafka, "kafka", true, "also measure Apache Kafka")
	flag.BoolVar(&o.journal, "journal", false, "store the data on a loop-mounted ext4 with a journal; needs root")
	flag.IntVar(&o.rounds, "rounds", 3, "rounds of every load")
	flag.DurationVar(&o.duration, "duration", 10*time.Second, "the duration of a load with a fixed rate")
	flag.Var(&o.only, "only", "run the loads whose names contain this: p12-paced, p100-paced, p100-full or p1000-paced")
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
	if err := b.start(ctx); err != nil {
		return err
	}
	for _, l := range loads {
		if !o.only.Selects(l.name()) {
			continue
		}
		if err := b.compare(ctx, l); err != nil {
			return fmt.Errorf("%s: %w", l.name(), err)
		}
	}
	if err := o.only.Err(); err != nil {
		return err
	}
	for _, r := range b.ratios {
		b.report.Limit(r.what, fmt.Sprintf("%.2f", r.value), fmt.Sprintf("<= %.2f", r.limit), r.value <= r.limit)
	}
	return b.report.Finish(o.page)
}

func (b *bench) start(ctx context.Context) (err error) {
	if b.ours, err = b.Cluster(ctx, nodes); err != nil {
		return err
	}
	b.ours.Name = "Chronik"
	if err := b.fillWAL(ctx); err != nil {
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
