package rig

import (
	"context"
	"fmt"
)

// Benchmark takes measurements and adds them to the report of the run.
type Benchmark func(context.Context, *Run) error

// Run is one execution of a benchmark.
type Run struct {
	*Rig
	// Baseline runs another binary of Chronik. It is nil unless the user has named one.
	Baseline *Rig
	Rounds   int
	Only     *Filter
	Report   *Report
}

// Scenario is a part of a benchmark that can run alone.
type Scenario struct {
	Name string
	Run  func(context.Context) error
}

// Scenarios runs the selected scenarios in order, until one fails.
func (r *Run) Scenarios(ctx context.Context, scenarios ...Scenario) error {
	for _, s := range scenarios {
		if !r.Only.Selects(s.Name) {
			continue
		}
		err := s.Run(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	return nil
}
