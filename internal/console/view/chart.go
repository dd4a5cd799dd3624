package view

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/console/series"
)

// Charts are drawn in a square of this size, which CSS stretches.
const canvas = 120

// chart is a series as SVG paths.
type chart struct {
	Line, Area string
	Values     []string // labels from top to bottom
	Times      []string // labels from left to right
	Tips       []tip
}

// tip is the text for a slice of a chart under the pointer.
type tip struct {
	X    int
	Text string
}

// newChart returns nil until the series has two points. The time axis grows with the series.
func newChart(s series.Series) *chart {
	if len(s) < 2 {
		return nil
	}
	window := series.Window
	for _, minutes := range []time.Duration{30, 10, 4, 2, 1} {
		if s.Span() <= minutes*time.Minute {
			window = minutes * time.Minute
		}
	}
	top := ceiling(s)
	c := &chart{
		Values: []string{short(top), short(top / 2), "0"},
		Times:  []string{Seconds(window.Seconds()) + " ago", Seconds(window.Seconds()/2) + " ago", "now"},
	}
	var left float64
	c.Line, left = trace(s, window, top)
	c.Area = fmt.Sprintf("%sV%dH%.1fZ", c.Line, canvas, left)
	for x := canvas - 2; float64(x) >= left-1; x -= 2 {
		at := s[len(s)-1].At - window.Milliseconds()*int64(canvas-x-1)/canvas
		c.Tips = append(c.Tips, tip{x, rounded(s.At(at)) + time.UnixMilli(at).UTC().Format(" at 15:04:05 UTC")})
	}
	return c
}

// sparkline returns the path of a small chart without axes, or "" if the series is all zero.
func sparkline(s series.Series) string {
	if len(s) < 2 || peak(s) <= 0 {
		return ""
	}
	d, _ := trace(s, min(s.Span(), series.Window), peak(s))
	return d
}

// trace returns the path of the last window of a series, and where it starts.
func trace(s series.Series, window time.Duration, top float64) (d string, left float64) {
	x := func(p series.Point) float64 {
		return canvas * max(0, 1-float64(s[len(s)-1].At-p.At)/float64(window.Milliseconds()))
	}
	b := []byte("M")
	for _, p := range s {
		b = fmt.Appendf(b, "%.1f,%.1f ", x(p), canvas*(1-p.Value/top))
	}
	return string(b), x(s[0])
}

func peak(s series.Series) float64 {
	return slices.MaxFunc(s, func(a, b series.Point) int { return cmp.Compare(a.Value, b.Value) }).Value
}

// ceiling returns a round number above the series, whose half is round too.
func ceiling(s series.Series) float64 {
	highest := max(peak(s), 1)
	magnitude := math.Pow10(int(math.Log10(highest)))
	step := 2 * magnitude
	if highest >= 10 && highest < 3*magnitude {
		step /= 5
	}
	return (math.Floor(highest/step) + 1) * step
}
