// Command registry measures what schema validation costs on one node, and compares a node without a registry with the last
// release that had none.
//
//	make bench-registry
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
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// baselineCommit is release 0.3.0.
const baselineCommit = "ba93b65c"

type bench struct {
	latest, baseline *rig.Rig
	rounds, records  int
	idle             time.Duration
	only             rig.Filter
	report           *rig.Report
}

func main() {
	b := &bench{}
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	baseline := flag.String("baseline", "", "the binary of 0.3.0; by default it is built from the git history")
	flag.IntVar(&b.rounds, "rounds", 3, "rounds of every scenario")
	flag.IntVar(&b.records, "records", 1_000_000, "records of 1 KiB in each round")
	flag.DurationVar(&b.idle, "idle", 10*time.Second, "how long nodes are idle before their memory is read")
	flag.Var(&b.only, "only", "run the scenarios whose names contain this: validation, produce, startup or memory")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := b.run(ctx, *bin, *baseline, *page); err != nil {
		fmt.Fprintln(os.Stderr, "registry:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context, bin, baseline, page string) (err error) {
	if baseline == "" { // first, because the build may download modules
		if baseline, err = proctest.BinaryAt(baselineCommit); err != nil {
			return err
		}
	}
	if err := rig.OwnNetwork(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(b.rounds)*5*time.Minute)
	defer cancel()
	if b.latest, err = rig.New(ctx, bin); err != nil {
		return err
	}
	defer b.latest.Close()
	if b.baseline, err = b.latest.WithBinary(baseline); err != nil {
		return err
	}
	b.report = rig.NewReport("bench-registry")
	for _, scenario := range []struct {
		name string
		run  func(context.Context) error
	}{{"validation", b.validation}, {"produce", b.produce}, {"startup", b.startup}, {"memory", b.memory}} {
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

type measurement = func() (float64, error)

// medians takes each measurement once per round.
func medians(rounds int, measurements ...measurement) (all []float64, err error) {
	values, err := rig.Interleave(rounds, measurements...)
	fmt.Fprintf(os.Stderr, "rounds: %.2f\n", values)
	for _, v := range values {
		all = append(all, rig.Median(v))
	}
	return all, err
}

func ratio(x, y float64, unit string) string {
	return fmt.Sprintf("%.2f (%s / %s %s)", x/y, rig.Significant(x), rig.Significant(y), unit)
}

func (b *bench) atMost(limit float64, what string, x, y float64, unit string) {
	b.report.Limit(what, ratio(x, y, unit), fmt.Sprint("at most ", limit), x <= limit*y)
}
