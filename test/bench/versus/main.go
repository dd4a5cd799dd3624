// Command versus runs the same loads against this broker and Apache Kafka, in turns on the same machine, one node and three, and kills a leader of each.
// It prints a table, puts it into docs/BENCHMARKS.md if asked, and fails where this broker is not better.
//
//	make versus
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// bench is the surroundings of the measurements.
type bench struct {
	*rig.Rig
	rounds int
	only   rig.Filter
	table  strings.Builder
	worse  int // figures
}

func main() {
	b := &bench{}
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	flag.IntVar(&b.rounds, "rounds", 5, "rounds of every row")
	flag.Var(&b.only, "only", "run the rows whose names contain this, as in 1/produce-16k, 3/fetch or 3/kill")
	page := flag.String("write", "", "put the table between the marks in this file")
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
	b.say("Before: %s.\n", rig.Machine())
	b.say("| nodes | load | CPU-s a GB | Kafka | ratio | p99, ms | Kafka | ratio | resident MB | Kafka | ratio | load of the machine | |")
	b.say("|---|---|---|---|---|---|---|---|---|---|---|---|---|")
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
	b.say("\nAfter: %s.", rig.Machine())
	if err := b.only.Err(); err != nil {
		return err
	}
	if page != "" {
		if err := rig.WriteTable(page, "versus", b.table.String()); err != nil {
			return err
		}
	}
	if b.worse > 0 {
		return fmt.Errorf("%d figures are not better than Kafka's", b.worse)
	}
	return nil
}

func (b *bench) say(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	fmt.Println(line)
	b.table.WriteString(line + "\n")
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
	return ours, kafka, nil
}
