// Command speed runs the same load against this broker and the floor broker (and against franz-go's kfake in
// file mode), in interleaved rounds, and writes what came out into docs/development/measurements.md.
//
//	make bench
package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

func main() {
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	baseline := flag.String("baseline", "", "compare with this binary of Chronik instead of the floor broker and kfake")
	rounds := flag.Int("rounds", 5, "rounds of every comparison")
	var only rig.Filter
	flag.Var(&only, "only", "run the comparisons whose names contain this")
	page := flag.String("write", "", "write the report between its markers in this file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := run(ctx, *bin, *baseline, *rounds, &only, *page); err != nil {
		fmt.Fprintln(os.Stderr, "speed:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, bin, baseline string, rounds int, only *rig.Filter, page string) error {
	if err := rig.OwnNetwork(); err != nil {
		return err
	}
	r, err := rig.New(ctx, bin)
	if err != nil {
		return err
	}
	defer r.Close()
	report := rig.NewReport("bench")
	if baseline != "" {
		if err := regressions(ctx, r, baseline, rounds, only, report); err != nil {
			return err
		}
		return report.Finish("")
	}
	columns := []string{"Workload", "Metric", "Chronik", "Floor", "kfake", "Ratio to floor", "Limit"}
	for _, c := range slices.Concat(comparisons, overTLS()) {
		if !only.Selects(c.name) {
			continue
		}
		got, err := c.run(ctx, r, rounds)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		for _, g := range got {
			report.Row(columns, c.what, g.figure.name, g.chronik, g.floor, report.Check(g.kfake, !g.kfakeWins),
				report.Check(fmt.Sprintf("%.2f", g.ratio), !g.figure.better(g.figure.limit, g.ratio)), g.figure.bound())
		}
	}
	for _, g := range growths {
		if !only.Selects(g.name) {
			continue
		}
		if err := g.run(ctx, r, rounds, report); err != nil {
			return fmt.Errorf("%s: %w", g.name, err)
		}
	}
	if err := only.Err(); err != nil {
		return err
	}
	return report.Finish(page)
}

// figure is one number of a run.
type figure struct {
	name   string
	format string
	value  func(*rig.Result) float64
	limit  float64 // of the ratio to the floor; at least it where more is better
	more   bool
}

func (f *figure) bound() string {
	if f.more {
		return fmt.Sprintf(">= %.2f", f.limit)
	}
	return fmt.Sprintf("<= %.2f", f.limit)
}

func (f *figure) median(v []float64) string { return fmt.Sprintf(f.format, rig.Median(v)) }

// better reports whether a beats b.
func (f *figure) better(a, b float64) bool {
	if f.more {
		return a > b
	}
	return a < b
}

// outcome is a figure of all rounds.
type outcome struct {
	figure                *figure
	ratio                 float64
	chronik, floor, kfake string
	kfakeWins             bool
}

// comparison is one load on the brokers.
type comparison struct {
	name, what string
	options    []string // of chronik
	floor      []string // flags of the floor broker
	kfake      bool     // compare with kfake too
	tls        bool     // this broker and the floor have TLS
	prepare    []string // a load before each round, unmeasured
	load       []string
	times      int // loads a round on this broker and the floor, in turns; 0 is 1
	figures    []figure
	baseline   *rig.Rig // if set, its binary replaces the floor broker
}

func (c *comparison) run(ctx context.Context, r *rig.Rig, rounds int) ([]outcome, error) {
	var brokers []*rig.Broker
	defer func() {
		for _, b := range brokers {
			b.Stop()
		}
	}()
	own, floor := r.Chronik, r.Floor
	if c.tls {
		own, floor = r.Secure, r.SecureFloor
	}
	flags := c.floor
	if c.baseline != nil {
		floor, flags = c.baseline.Chronik, c.options
		if c.tls {
			floor = c.baseline.Secure
		}
	}
	start := []func() (*rig.Broker, error){
		func() (*rig.Broker, error) { return own(ctx, c.options...) },
		func() (*rig.Broker, error) { return floor(ctx, flags...) },
	}
	if c.kfake {
		start = append(start, func() (*rig.Broker, error) { return r.Kfake(ctx) })
	}
	for _, f := range start {
		b, err := f()
		if err != nil {
			return nil, err
		}
		brokers = append(brokers, b)
	}
	values := make([][][]float64, len(brokers)) // broker, figure, round
	for i := range values {
		values[i] = make([][]float64, len(c.figures))
	}
	for round := range rounds + 1 {
		means, err := c.round(ctx, r, brokers)
		if err != nil {
			return nil, err
		}
		if round == 0 { // warms page cache and heap
			continue
		}
		for i := range brokers {
			for j := range c.figures {
				values[i][j] = append(values[i][j], means[i][j])
			}
		}
	}
	var out []outcome
	for j := range c.figures {
		f := &c.figures[j]
		o := outcome{figure: f, chronik: f.median(values[0][j]), floor: f.median(values[1][j])}
		var ratios []float64
		for k, v := range values[0][j] {
			ratios = append(ratios, v/values[1][j][k])
		}
		o.ratio = rig.Median(ratios)
		if c.kfake {
			o.kfake = f.median(values[2][j])
			o.kfakeWins = !f.better(rig.Median(values[0][j]), rig.Median(values[2][j]))
		}
		out = append(out, o)
	}
	return out, nil
}

// round returns the mean of each figure, by broker.
func (c *comparison) round(ctx context.Context, r *rig.Rig, brokers []*rig.Broker) ([][]float64, error) {
	if c.prepare != nil {
		for _, b := range brokers {
			if _, err := r.Load(ctx, b, c.prepare...); err != nil {
				return nil, err
			}
		}
	}
	means, loads := make([][]float64, len(brokers)), make([]float64, len(brokers))
	for i := range means {
		means[i] = make([]float64, len(c.figures))
	}
	for turn := range max(c.times, 1) {
		for _, i := range rand.Perm(len(brokers)) {
			if turn > 0 && i > 1 {
				continue // kfake takes a multiple of the time, and no ratio is made of it
			}
			res, err := r.Load(ctx, brokers[i], c.load...)
			if err != nil {
				return nil, err
			}
			loads[i]++
			for j := range c.figures {
				means[i][j] += (c.figures[j].value(&res) - means[i][j]) / loads[i]
			}
		}
	}
	return means, nil
}
