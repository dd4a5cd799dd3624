package rig

import (
	"fmt"
	"os"
	"slices"
	"time"
)

// Interleave takes each measurement once per round, and returns the results by measurement. The order rotates
// between rounds. It logs all results, so that the user can see their spread.
func Interleave[T any](rounds int, measurements ...func() (T, error)) ([][]T, error) {
	values := make([][]T, len(measurements))
	for round := range rounds {
		for turn := range measurements {
			i := (round + turn) % len(measurements)
			v, err := measurements[i]()
			if err != nil {
				return nil, err
			}
			values[i] = append(values[i], v)
		}
	}
	fmt.Fprintf(os.Stderr, "rounds: %+.4v\n", values)
	return values, nil
}

// Each returns one figure of every round.
func Each[T any](rounds []T, figure func(T) float64) []float64 {
	values := make([]float64, len(rounds))
	for i, round := range rounds {
		values[i] = figure(round)
	}
	return values
}

// Median returns the median of a series that is not empty, or the larger of two middle values.
func Median[T int | float64 | time.Duration](series []T) T {
	return slices.Sorted(slices.Values(series))[len(series)/2]
}
