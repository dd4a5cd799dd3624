package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// tolerance is how much worse than the baseline a figure may be.
const tolerance = 0.15

// regressions runs the comparisons against another binary of Chronik.
func regressions(ctx context.Context, r *rig.Rig, bin string, rounds int, only *rig.Filter, report *rig.Report) error {
	baseline, err := r.WithBinary(bin)
	if err != nil {
		return err
	}
	columns := []string{"Workload", "Metric", "Chronik", "Baseline", "Ratio", "Limit"}
	for _, c := range slices.Concat(comparisons, overTLS()) {
		if !only.Selects(c.name) {
			continue
		}
		c.baseline, c.kfake = baseline, false
		outcomes, err := c.run(ctx, r, rounds)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		for _, o := range outcomes {
			f := *o.figure
			if f.limit = 1 + tolerance; f.more {
				f.limit = 1 - tolerance
			}
			ratio := report.Check(fmt.Sprintf("%.2f", o.ratio), !f.better(f.limit, o.ratio))
			report.Row(columns, c.what, f.name, o.chronik, o.floor, ratio, f.bound())
		}
	}
	return only.Err()
}
