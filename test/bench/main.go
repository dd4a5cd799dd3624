// Command bench runs the benchmarks of Chronik. Its working directory is test/bench.
//
//	make bench NAME=txn ARGS='-only latency -rounds 1'
//
// A benchmark reports its figures. It fails only on a wrong result, such as a lost record, or on a regression.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"text/tabwriter"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/kafka"
)

// top is the top of the repository.
const top = "../.."

func main() {
	if len(os.Args) < 2 || os.Args[1] == "list" {
		list(os.Stdout)
		return
	}
	name, args := os.Args[1], os.Args[2:]
	helper, isHelper := helpers[name]
	index := slices.IndexFunc(benchmarks, func(b benchmark) bool { return b.name == name })
	var err error
	switch {
	case isHelper:
		err = helper(args)
	case index >= 0:
		err = benchmarks[index].run(args)
	default:
		fmt.Fprintf(os.Stderr, "bench: unknown benchmark %q\n\n", name)
		list(os.Stderr)
		os.Exit(2)
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		os.Exit(1)
	}
}

func list(w io.Writer) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tTAKES\tNEEDS\tMEASURES")
	for _, b := range benchmarks {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", b.name, b.takes, b.needs, b.measures)
	}
	table.Flush()
	fmt.Fprintln(w, "\nRun one with \"make bench NAME=...\". ARGS=-help lists its flags.")
}

// options are the flags that benchmarks share.
type options struct {
	bin, baseline string
	rounds        int
	only          rig.Filter
	write, accept bool
}

func (b *benchmark) flags(o *options) (*flag.FlagSet, rig.Benchmark) {
	flags := flag.NewFlagSet(b.name, flag.ExitOnError)
	flags.StringVar(&o.bin, "bin", filepath.Join(top, "bin", "chronik-server"), "the binary to measure")
	flags.StringVar(&o.baseline, "baseline", "", "another binary of Chronik to compare with (speed, keyed, journal, share and registry)")
	flags.BoolVar(&o.write, "write", false, "replace the recorded results, unless the run fails or has a baseline")
	flags.BoolVar(&o.accept, "accept", false, "report regressions without failing")
	if b.rounds > 0 {
		flags.IntVar(&o.rounds, "rounds", b.rounds, "rounds of every measurement")
	}
	if b.scenarios != "" {
		flags.Var(&o.only, "only", "run the scenarios whose names match this regular expression: "+b.scenarios)
	}
	return flags, b.define(flags)
}

func (b *benchmark) run(args []string) error {
	var o options
	flags, measure := b.flags(&o)
	_ = flags.Parse(args) // it exits on an error
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q; -help lists the flags", flags.Arg(0))
	}
	if b.rounds > 0 && o.rounds < 1 {
		return errors.New("-rounds must be at least 1")
	}
	for _, profile := range b.jars {
		_, err := kafka.Jars(profile)
		if err != nil {
			return err
		}
	}
	if b.isolate != nil {
		err := b.isolate()
		if err != nil {
			return err
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	r, err := rig.New(o.bin)
	if err != nil {
		return err
	}
	defer r.Close()
	run, err := b.newRun(r, &o, flags)
	if err != nil {
		return err
	}
	err = measure(ctx, run)
	if err != nil {
		return err
	}
	err = o.only.Err()
	if err != nil {
		return err
	}
	return run.Report.Finish(rig.Policy{Write: o.write && run.Baseline == nil, Accept: o.accept})
}

func (b *benchmark) newRun(r *rig.Rig, o *options, flags *flag.FlagSet) (*rig.Run, error) {
	run := &rig.Run{Rig: r, Rounds: o.rounds, Only: &o.only}
	origin, err := rig.NewOrigin(b.name, r.Bin, flags)
	if err != nil {
		return nil, err
	}
	run.Report, err = rig.NewReport(origin, b.page, os.Stdout)
	if err != nil || o.baseline == "" {
		return run, err
	}
	if !b.baseline {
		fmt.Fprintf(os.Stderr, "%s has no comparison with a baseline, and ignores it\n", b.name)
		return run, nil
	}
	run.Baseline, err = r.WithBinary(o.baseline)
	return run, err
}
