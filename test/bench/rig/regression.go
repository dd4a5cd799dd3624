package rig

import (
	"fmt"
	"slices"
	"strconv"
)

// A figure may be worse than its reference by these factors.
const (
	// baselineTolerance applies to another binary in the same interleaved run.
	baselineTolerance = 1.15
	// recordedTolerance applies to the recorded run, which had another day's noise.
	recordedTolerance = 1.5
	// sampleTolerance applies with fewer than minRounds, where one disturbed round can decide the median.
	sampleTolerance = 2.0
	minRounds       = 3
)

// Direction tells which way a figure improves.
type Direction bool

// The directions.
const (
	LowerIsBetter  Direction = false
	HigherIsBetter Direction = true
)

// regressed reports whether the median of the rounds is worse than the reference by more than the tolerance, and
// no round is as good as the reference. Noise slows some rounds, but a regression slows all.
func regressed(rounds []float64, reference float64, direction Direction, tolerance float64) bool {
	if len(rounds) < minRounds {
		tolerance = sampleTolerance
	}
	worse := Each(rounds, func(value float64) float64 {
		if direction == HigherIsBetter {
			return reference / value
		}
		return value / reference
	})
	return Median(worse) > tolerance && slices.Min(worse) > 1
}

// Ratio is a figure of two subjects, with one value for each interleaved round.
type Ratio struct {
	Of, To    []float64
	Unit      string
	Direction Direction
}

// Value returns the ratio of the medians.
func (r Ratio) Value() float64 { return Median(r.Of) / Median(r.To) }

func (r Ratio) rounds() []float64 {
	ratios := make([]float64, len(r.Of))
	for i := range ratios {
		ratios[i] = r.Of[i] / r.To[i]
	}
	return ratios
}

// String formats the ratio and the medians.
func (r Ratio) String() string {
	digits := 2
	if r.Value() < 0.1 {
		digits = 3
	}
	return fmt.Sprintf("%.*f (%s / %s %s)", digits, r.Value(), Significant(Median(r.Of)), Significant(Median(r.To)), r.Unit)
}

// Significant formats a number with at least three digits.
func Significant(v float64) string {
	digits := 0
	for w := v; w < 100 && digits < 3; w *= 10 {
		digits++
	}
	return strconv.FormatFloat(v, 'f', digits, 64)
}
