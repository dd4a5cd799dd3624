// Command tiered measures tiered storage on one node: cold reads beside Apache Kafka, cold reads from a slow store,
// and produce while the store hangs.
//
//	make bench-tiered
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

type bench struct {
	rig     *rig.Rig
	rounds  int
	records int
	only    rig.Filter
	report  *rig.Report

	gateway *rig.Gateway
	onS3    *rig.Broker // its store is the gateway
}

func main() {
	b := &bench{}
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	flag.IntVar(&b.rounds, "rounds", 3, "rounds of every scenario")
	flag.IntVar(&b.records, "records", 2_000_000, "records of 1 KiB in each round")
	flag.Var(&b.only, "only", "run the scenarios whose names contain this: read or produce")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := b.run(ctx, *bin, *page); err != nil {
		fmt.Fprintln(os.Stderr, "tiered:", err)
		os.Exit(1)
	}
}

// promptly makes both brokers upload and delete segments without delay.
var promptly = []string{"remote.log.manager.task.interval.ms=1000", "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=100"}

func (b *bench) run(ctx context.Context, bin, page string) (err error) {
	if err := rig.OwnNetwork(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(b.rounds)*5*time.Minute)
	defer cancel()
	if b.rig, err = rig.New(ctx, bin); err != nil {
		return err
	}
	defer b.rig.Close()
	b.report = rig.NewReport("bench-tiered")
	if b.gateway, err = rig.StartGateway(filepath.Join(b.rig.Dir, "s3")); err != nil {
		return err
	}
	defer b.gateway.Close()
	if b.onS3, err = b.rig.Chronik(ctx, append(b.gateway.Settings(), promptly...)...); err != nil {
		return err
	}
	defer b.onS3.Stop()
	for _, scenario := range []struct {
		name string
		run  func(context.Context) error
	}{{"read", b.read}, {"produce", b.produce}} {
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

// cost is the result of one load.
type cost struct{ mbPerS, cpuPerGB float64 }

// interleave takes each measurement once per round, and returns the medians.
func (b *bench) interleave(measurements ...func() (cost, error)) (medians []cost, err error) {
	values, err := rig.Interleave(b.rounds, measurements...)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(os.Stderr, "rounds: %.2f\n", values)
	for _, rounds := range values {
		var rates, cpus []float64
		for _, c := range rounds {
			rates, cpus = append(rates, c.mbPerS), append(cpus, c.cpuPerGB)
		}
		medians = append(medians, cost{rig.Median(rates), rig.Median(cpus)})
	}
	return medians, nil
}

func ratio(a, b float64, unit string) string {
	return fmt.Sprintf("%.2f (%s / %s %s)", a/b, rig.Significant(a), rig.Significant(b), unit)
}

// atLeast reports the ratio of two rates.
func (b *bench) atLeast(limit float64, what string, x, y cost) {
	b.report.Limit(what, ratio(x.mbPerS, y.mbPerS, "MB/s"), fmt.Sprint("at least ", limit), x.mbPerS >= limit*y.mbPerS)
}
