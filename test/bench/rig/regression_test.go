package rig

import (
	"math"
	"testing"
)

func TestRegressed(t *testing.T) {
	const reference, tolerance = 10, 1.5
	for _, c := range []struct {
		name      string
		rounds    []float64
		direction Direction
		want      bool
	}{
		{"better", []float64{1, 2, 3}, LowerIsBetter, false},
		{"worse within the tolerance", []float64{14, 15, 15}, LowerIsBetter, false},
		{"worse in all rounds", []float64{16, 11, 16}, LowerIsBetter, true},
		{"one disturbed round", []float64{11, 90, 12}, LowerIsBetter, false},
		{"one round as good as the reference", []float64{90, 10, 90}, LowerIsBetter, false},
		{"a single sample within twice the reference", []float64{19}, LowerIsBetter, false},
		{"a single sample beyond it", []float64{21}, LowerIsBetter, true},
		{"a higher rate", []float64{30, 30, 30}, HigherIsBetter, false},
		{"a slightly lower rate", []float64{7, 7, 7}, HigherIsBetter, false},
		{"a much lower rate", []float64{6, 6, 9}, HigherIsBetter, true},
		{"no throughput", []float64{0, 0, 0}, HigherIsBetter, true},
		{"a round too short to measure", []float64{math.NaN(), 90, 90}, LowerIsBetter, false},
	} {
		got := regressed(c.rounds, reference, c.direction, tolerance)
		if got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestRatioCancelsNoiseThatHitsBothSides(t *testing.T) {
	ratio := Ratio{Of: []float64{1.2, 12, 6}, To: []float64{1, 10, 5}}
	if !regressed(ratio.rounds(), 1, LowerIsBetter, baselineTolerance) {
		t.Error("a cost that is 20% higher in every round is no regression")
	}
}
