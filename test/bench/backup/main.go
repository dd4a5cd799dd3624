// Command backup measures what continuous backup costs three nodes: produce latency, CPU, uploaded bytes and store
// requests.
//
//	make bench-backup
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

type bench struct {
	rig    *rig.Rig
	report *rig.Report

	rounds   int
	interval time.Duration // between points
	only     rig.Filter
}

func main() {
	b := &bench{}
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	flag.IntVar(&b.rounds, "rounds", 3, "rounds of every scenario")
	flag.DurationVar(&b.interval, "interval", 10*time.Second, "time between points; a round lasts two or three intervals")
	flag.Var(&b.only, "only", "run the scenarios whose names contain this: overhead or requests")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := b.run(ctx, *bin, *page); err != nil {
		fmt.Fprintln(os.Stderr, "backup:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context, bin, page string) (err error) {
	if err := rig.OwnNetwork(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute+time.Duration(20*b.rounds)*b.interval)
	defer cancel()
	if b.rig, err = rig.New(ctx, bin); err != nil {
		return err
	}
	defer b.rig.Close()
	b.report = rig.NewReport("bench-backup")
	for _, scenario := range []struct {
		name string
		run  func(context.Context) error
	}{{"overhead", b.overhead}, {"requests", b.requests}} {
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
	return b.report.Finish(page)
}

// overhead compares clusters with and without backup. Each partition receives 150 MB, so its packed ranges are
// rewritten at least once.
func (b *bench) overhead(ctx context.Context) error {
	with, without, err := b.compare(ctx, 3, setup{partitions: 3, backup: true}, setup{partitions: 3})
	if err != nil {
		return err
	}
	p99 := func(c cost) float64 { return c.p99 }
	cpu := func(c cost) float64 { return c.cpuPerGB }
	b.atMost(1.25, "p99 produce latency, with / without backup", median(with, p99), median(without, p99), "ms")
	b.atMost(1.25, "Broker CPU, with / without backup", median(with, cpu), median(without, cpu), "s/GB")
	var uploaded, produced float64
	for _, c := range with {
		uploaded, produced = uploaded+c.uploaded, produced+c.produced
	}
	b.atMost(2.2, "Uploaded / produced bytes", uploaded/1e6, produced/1e6, "MB")
	return nil
}

func (b *bench) requests(ctx context.Context) error {
	many, few, err := b.compare(ctx, 2, setup{partitions: 1000, backup: true}, setup{partitions: 10, backup: true})
	if err != nil {
		return err
	}
	perPoint := func(c cost) float64 { return c.requests / c.points }
	b.atMost(2, "Store requests, 1,000 / 10 partitions", median(many, perPoint), median(few, perPoint), "per point")
	return nil
}

func median(rounds []cost, of func(cost) float64) float64 {
	var values []float64
	for _, c := range rounds {
		values = append(values, of(c))
	}
	return rig.Median(values)
}

// atMost reports the ratio of two results.
func (b *bench) atMost(limit float64, what string, x, y float64, unit string) {
	result := fmt.Sprintf("%.2f (%s / %s %s)", x/y, rig.Significant(x), rig.Significant(y), unit)
	b.report.Limit(what, result, fmt.Sprint("at most ", limit), x <= limit*y)
}
