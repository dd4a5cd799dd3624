// Command endure measures how a cluster bears what lasts: flushes that take long, restarts on a busy machine, and full load.
//
//	make endure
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

type options struct {
	only     rig.Filter
	delays   string
	nodes    string
	duration time.Duration
	kafka    bool
	restarts int
	steady   time.Duration
	phase    rig.Filter
}

func main() {
	var o options
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	flag.Var(&o.only, "only", "run the measurement whose name contains this: restarts, disks, steady")
	flag.StringVar(&o.delays, "delays", "10ms,160ms,400ms,1s", "how long every flush takes, one run each")
	flag.StringVar(&o.nodes, "nodes", "1,3", "how many nodes a cluster has, one run each")
	flag.DurationVar(&o.duration, "duration", 2*time.Minute, "how long a run with slow flushes takes")
	flag.BoolVar(&o.kafka, "kafka", true, "measure Apache Kafka too")
	flag.IntVar(&o.restarts, "restarts", 1000, "how often a node is restarted")
	flag.DurationVar(&o.steady, "steady", 30*time.Minute, "how long three nodes are under full load; a tenth of that with hostile clients, and a third beside a build")
	flag.Var(&o.phase, "phase", "run the phases of full load whose names contain this: alone, hostile, build")
	write := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := run(ctx, *bin, o, *write); err != nil {
		fmt.Fprintln(os.Stderr, "endure:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, bin string, o options, page string) error {
	r, err := rig.New(ctx, bin)
	if err != nil {
		return err
	}
	defer r.Close()
	report := rig.NewReport("endure")
	for _, m := range []struct {
		name string
		run  func(context.Context, *rig.Rig, options, *rig.Report) error
	}{
		{"disks", slowDisks},
		{"restarts", restarts},
		{"steady", steady},
	} {
		if !o.only.Selects(m.name) {
			continue
		}
		if err := m.run(ctx, r, o, report); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	if err := o.only.Err(); err != nil {
		return err
	}
	return report.Finish(page)
}
