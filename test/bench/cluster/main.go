// Command cluster measures what replication costs: three nodes with three replicas of each partition beside a single node with one, under the same
// load in interleaved rounds. It prints a table with the bars, puts it into docs/BENCHMARKS.md if asked, and fails if one is missed.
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
	table   strings.Builder
	missed  int
}

func main() {
	b := &bench{}
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	flag.IntVar(&b.rounds, "rounds", 5, "rounds of every comparison")
	flag.Var(&b.only, "only", "run the measurements whose names contain this")
	options := flag.String("o", "", "further options of every node, as of -o, with commas")
	page := flag.String("write", "", "put the table between the marks in this file")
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
	b.say("Before: %s.\n", rig.Machine())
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
	b.say("\nAfter: %s.", rig.Machine())
	if err := b.only.Err(); err != nil {
		return err
	}
	if page != "" {
		if err := rig.WriteTable(page, "bench-cluster", b.table.String()); err != nil {
			return err
		}
	}
	if b.missed > 0 {
		return fmt.Errorf("%d figures missed their bars", b.missed)
	}
	return nil
}

func (b *bench) say(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	fmt.Println(line)
	b.table.WriteString(line + "\n")
}

// row adds a figure to a table of four columns.
func (b *bench) row(what, bar, got string, ok bool, note string) {
	if !ok {
		b.missed++
		note = strings.TrimSpace("**missed** " + note)
	}
	b.say("| %s | %s | %s | %s |", what, bar, got, note)
}

// start starts a cluster with the options of the command line.
func (b *bench) start(ctx context.Context, nodes int) (*rig.Broker, error) {
	return b.Cluster(ctx, nodes, b.options...)
}
