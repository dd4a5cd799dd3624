// Command accept measures startup, controller failover and idle memory, with and without TLS between nodes.
//
//	make accept
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// bench is the surroundings of a measurement.
type bench struct {
	*rig.Rig
	rounds int
	tls    bool // mutual TLS between the nodes
	report *rig.Report
}

// label returns the name of a row.
func (b *bench) label(what string) string {
	if b.tls {
		return what + ", mTLS"
	}
	return what
}

// times reports the median and the worst of repeated measurements.
func (b *bench) times(what string, d []time.Duration) {
	b.report.Measure(b.label(what), fmt.Sprintf("%d ms (worst %d ms)", rig.Median(d).Milliseconds(), slices.Max(d).Milliseconds()))
}

func main() {
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	rounds := flag.Int("rounds", 5, "rounds of every measurement that is repeated")
	var only rig.Filter
	flag.Var(&only, "only", "run the measurements whose names contain this")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := run(ctx, *bin, *rounds, &only, *page); err != nil {
		fmt.Fprintln(os.Stderr, "accept:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, bin string, rounds int, only *rig.Filter, page string) error {
	if err := rig.OwnNetwork(); err != nil {
		return err
	}
	r, err := rig.New(ctx, bin)
	if err != nil {
		return err
	}
	defer r.Close()
	b := &bench{Rig: r, rounds: rounds, report: rig.NewReport("accept")}
	for _, m := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"demo", b.demo},
		{"formation", b.formation},
		{"failover", b.failover},
		{"start-empty", b.startEmpty},
		{"start-full", b.startFull},
		{"memory", b.memory},
		{"tls-formation", b.withTLS(b.formation)},
		{"tls-failover", b.withTLS(b.failover)},
		{"tls-memory", b.withTLS(b.memory)},
	} {
		if !only.Selects(m.name) {
			continue
		}
		if err := m.run(ctx); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	if err := only.Err(); err != nil {
		return err
	}
	return b.report.Finish(page)
}

// withTLS has a measurement made with mutual TLS between the nodes.
func (b *bench) withTLS(measure func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		b.tls = true
		defer func() { b.tls = false }()
		return measure(ctx)
	}
}
