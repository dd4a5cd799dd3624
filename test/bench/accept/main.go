// Command accept measures how fast nodes start and go on without one, and what an idle one takes. It prints a table with the bars, puts it into
// docs/BENCHMARKS.md if asked, and fails if one is missed. It asserts nothing about correctness; that is the tests' work.
//
//	make accept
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

// row is one measured figure.
type row struct {
	what, bar, got string
	ok             bool
	note           string
}

// bench is the surroundings of a measurement.
type bench struct {
	*rig.Rig
	rounds int
	tls    bool // mutual TLS between the nodes
	rows   []row
}

func (b *bench) add(what, bar, got string, ok bool, note string) {
	if b.tls {
		what += ", TLS between nodes"
	}
	b.rows = append(b.rows, row{what, bar, got, ok, note})
	verdict := "ok"
	if !ok {
		verdict = "MISSED"
	}
	fmt.Printf("%-82s %-12s %-14s %s  %s\n", what, bar, got, verdict, note)
}

func main() {
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	rounds := flag.Int("rounds", 5, "rounds of every measurement that is repeated")
	var only rig.Filter
	flag.Var(&only, "only", "run the measurements whose names contain this")
	page := flag.String("write", "", "put the table between the marks in this file")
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
	b := &bench{Rig: r, rounds: rounds}
	before := rig.Machine()
	fmt.Printf("machine: %s\n", before)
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
		{"produce", b.produce},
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
	after := rig.Machine()
	fmt.Printf("machine: %s\n", after)
	if err := only.Err(); err != nil {
		return err
	}
	if page != "" {
		if err := rig.WriteTable(page, "accept", b.table(before, after)); err != nil {
			return err
		}
	}
	for _, r := range b.rows {
		if !r.ok {
			return fmt.Errorf("missed: %s: %s, bar %s", r.what, r.got, r.bar)
		}
	}
	return nil
}

// table is the rows as the page has them.
func (b *bench) table(before, after string) string {
	t := fmt.Sprintf("Before: %s.\n\n| what | bar | measured | |\n|---|---|---|---|\n", before)
	for _, r := range b.rows {
		if !r.ok {
			r.note = strings.TrimSpace("**missed** " + r.note)
		}
		t += fmt.Sprintf("| %s | %s | %s | %s |\n", r.what, r.bar, r.got, r.note)
	}
	return t + fmt.Sprintf("\nAfter: %s.\n", after)
}

// withTLS has a measurement made with mutual TLS between the nodes.
func (b *bench) withTLS(measure func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		b.tls = true
		defer func() { b.tls = false }()
		return measure(ctx)
	}
}
