// Command txn measures transactions on three nodes beside Apache Kafka: broker CPU under a steady load, the
// latency of one-record transactions, and the cost of read_committed.
//
//	make bench-txn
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

type bench struct {
	ours, kafka *rig.Broker
	rounds      int
	warmUp      time.Duration
	only        rig.Filter
	report      *rig.Report
}

func main() {
	b := &bench{}
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	flag.IntVar(&b.rounds, "rounds", 3, "rounds of every scenario")
	flag.DurationVar(&b.warmUp, "warm-up", 45*time.Second, "how long Kafka runs each write scenario before it is measured")
	flag.Var(&b.only, "only", "run the scenarios whose names contain this: throughput, latency or consume")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := b.run(ctx, *bin, *page); err != nil {
		fmt.Fprintln(os.Stderr, "txn:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context, bin, page string) error {
	if err := rig.OwnNetwork(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(b.rounds)*10*time.Minute)
	defer cancel()
	r, err := rig.New(ctx, bin)
	if err != nil {
		return err
	}
	defer r.Close()
	b.report = rig.NewReport("bench-txn")
	if b.ours, err = r.Cluster(ctx, nodes); err != nil {
		return err
	}
	defer b.ours.Stop()
	kafka, err := r.Kafka(ctx, nodes, 0)
	if err != nil {
		return err
	}
	defer kafka.Stop()
	b.kafka = kafka.Broker

	for _, scenario := range []struct {
		name string
		run  func(context.Context) error
	}{{"latency", b.latency}, {"throughput", b.throughput}, {"consume", b.consume}} {
		if !b.only.Selects(scenario.name) {
			continue
		}
		if err := scenario.run(ctx); err != nil {
			return fmt.Errorf("%s: %w", scenario.name, err)
		}
	}
	if err := b.only.Err(); err != nil {
		return err
	}
	b.report.Caption("Kafka is version " + kafka.Version + ".")
	return b.report.Finish(page)
}

// interleave takes each measurement once per round and returns the medians. The order rotates between rounds.
func (b *bench) interleave(measurements ...func() (float64, error)) ([]float64, error) {
	values, err := rig.Interleave(b.rounds, measurements...)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(os.Stderr, "rounds: %.3f\n", values)
	medians := make([]float64, len(values))
	for i, v := range values {
		medians[i] = rig.Median(v)
	}
	return medians, nil
}

// ratio formats a quotient with its operands.
func ratio(a, b float64, unit string) string {
	return fmt.Sprintf("%.2f (%.3g / %.3g %s)", a/b, a, b, unit)
}
