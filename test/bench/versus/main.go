// Command versus runs the same loads against this broker and Apache Kafka, in turns on the same machine, one node and three, and kills a leader of each.
// It fails where Chronik is not better.
//
//	make versus
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// bench is the surroundings of the measurements.
type bench struct {
	*rig.Rig
	rounds    int
	only      rig.Filter
	report    *rig.Report
	captioned bool
}

func main() {
	b := &bench{}
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	flag.IntVar(&b.rounds, "rounds", 5, "rounds of every row")
	flag.Var(&b.only, "only", "run the rows whose names contain this, as in 1/produce-16k, 3/fetch or 3/kill")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := b.run(ctx, *bin, *page); err != nil {
		fmt.Fprintln(os.Stderr, "versus:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context, bin, page string) (err error) {
	if err := rig.OwnNetwork(); err != nil {
		return err
	}
	if b.Rig, err = rig.New(ctx, bin); err != nil {
		return err
	}
	defer b.Close()
	b.report = rig.NewReport("versus")
	for _, nodes := range []int{1, 3} {
		if err := b.compare(ctx, nodes); err != nil {
			return fmt.Errorf("nodes: %d: %w", nodes, err)
		}
	}
	if b.only.Selects("3/kill") {
		if err := b.kill(ctx); err != nil {
			return fmt.Errorf("kill -9: %w", err)
		}
	}
	if err := b.only.Err(); err != nil {
		return err
	}
	return b.report.Finish(page)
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
		b.report.Caption("Pairs are Chronik / Kafka " + kafka.Version + ".")
	}
	return ours, kafka, nil
}
