// Command cluster measures what replication costs: three nodes with three replicas of each partition beside a single node with one, under the same
// load in interleaved rounds. It also measures idle partitions, catching up and reassignment.
//
//	make bench-cluster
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
	rounds  int
	only    rig.Filter
	options []string
	report  *rig.Report
}

func main() {
	b := &bench{}
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	flag.IntVar(&b.rounds, "rounds", 5, "rounds of every comparison")
	flag.Var(&b.only, "only", "run the measurements whose names contain this")
	options := flag.String("o", "", "further options of every node, as of -o, with commas")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	b.options = strings.FieldsFunc(*options, func(r rune) bool { return r == ',' })
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := b.run(ctx, *bin, *page); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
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
	b.report = rig.NewReport("bench-cluster")
	for _, m := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"cost", b.costs}, // its loads have names too
		{"partitions", b.partitions},
		{"away", b.away},
		{"raise", b.raise},
	} {
		if m.name != "cost" && !b.only.Selects(m.name) {
			continue
		}
		if err := m.run(ctx); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	if err := b.only.Err(); err != nil {
		return err
	}
	return b.report.Finish(page)
}

// start starts a cluster with the options of the command line.
func (b *bench) start(ctx context.Context, nodes int) (*rig.Broker, error) {
	return b.Cluster(ctx, nodes, b.options...)
}
