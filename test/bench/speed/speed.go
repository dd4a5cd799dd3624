// Package speed runs the same loads against one node of Chronik, the floor broker and franz-go's kfake in file
// mode, in interleaved rounds. With a baseline, that binary replaces the other brokers.
package speed

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// Define returns the benchmark, which has no flags of its own.
func Define(*flag.FlagSet) rig.Benchmark { return run }

func run(ctx context.Context, r *rig.Run) error {
	var scenarios []rig.Scenario
	for _, c := range slices.Concat(comparisons, overTLS()) {
		scenarios = append(scenarios, rig.Scenario{Name: c.name, Run: func(ctx context.Context) error { return c.report(ctx, r) }})
	}
	if r.Baseline == nil {
		for _, g := range growths {
			measure := func(ctx context.Context) error { return g.run(ctx, r.Rig, r.Rounds, r.Report) }
			scenarios = append(scenarios, rig.Scenario{Name: g.name, Run: measure})
		}
	}
	return r.Scenarios(ctx, scenarios...)
}

// figure is one number of a run.
type figure struct {
	name      string
	value     func(*rig.Result) float64
	direction rig.Direction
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
}

func (c *comparison) report(ctx context.Context, r *rig.Run) error {
	const toFloor = "Ratio to floor"
	values, err := c.measure(ctx, r)
	if err != nil {
		return err
	}
	for i, f := range c.figures {
		ratio := rig.Ratio{Of: values[0][i], To: values[1][i], Unit: f.name, Direction: f.direction}
		if r.Baseline != nil {
			r.Report.AgainstBaseline(c.what+": "+f.name, ratio)
			continue
		}
		medians := make([]string, 3) // kfake's cell is empty unless it ran
		for broker := range values {
			medians[broker] = rig.Significant(rig.Median(values[broker][i]))
		}
		r.Report.Row([]string{"Workload", "Metric", "Chronik", "Floor", "kfake", toFloor},
			c.what, f.name, medians[0], medians[1], medians[2], fmt.Sprintf("%.2f", ratio.Value()))
		r.Report.Compare(fmt.Sprintf("%s: %s relative to the floor", c.what, f.name), ratio, r.Report.Recorded(toFloor, c.what, f.name))
	}
	return nil
}

// measure returns the values by broker, figure and round. The brokers are Chronik, the floor or the baseline, and
// possibly kfake.
func (c *comparison) measure(ctx context.Context, r *rig.Run) ([][][]float64, error) {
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
	if r.Baseline != nil {
		floor, flags = r.Baseline.Chronik, c.options
		if c.tls {
			floor = r.Baseline.Secure
		}
	}
	start := []func() (*rig.Broker, error){
		func() (*rig.Broker, error) { return own(ctx, c.options...) },
		func() (*rig.Broker, error) { return floor(ctx, flags...) },
	}
	if c.kfake && r.Baseline == nil {
		start = append(start, func() (*rig.Broker, error) { return r.Kfake(ctx) })
	}
	for _, f := range start {
		b, err := f()
		if err != nil {
			return nil, err
		}
		brokers = append(brokers, b)
	}
	values := make([][][]float64, len(brokers))
	for i := range values {
		values[i] = make([][]float64, len(c.figures))
	}
	for round := range r.Rounds + 1 {
		means, err := c.round(ctx, r.Rig, brokers)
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
	return values, nil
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
